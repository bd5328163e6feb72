/* Loose caps: how usage is shared, lost, recovered and reset. */
#include <stdio.h>

#include "limiter/hot/outstanding.h"
#include "tests/unit/region/global/loose/world.h"

static void every_algorithm_is_whole_in_one_region_and_then_spent_in_all(void **state)
{
    (void)state;
    for (int algorithm = 0; algorithm < ALGORITHM_COUNT; algorithm++) {
        start(slow(algorithm, 100));
        assert_int_equal(take(A, 80), 80);
        run_ms(100);
        assert_remaining(20);
        assert_int_equal(take(B, 30), 20);
        run_ms(100);
        assert_remaining(0);
        run_ms(12000);
        assert_int_equal(world.sent_count, 4); /* nothing is reported back, or while idle */
        finish();
    }
}

static void small_usage_waits_until_little_remains_or_five_seconds(void **state)
{
    (void)state;
    start(slow(HR_QUOTA, 100));
    take(A, 3);
    run_ms(1000);
    assert_int_equal(world.sent_count, 0);
    run_ms(4000);
    assert_remaining(97);
    take(A, 2);
    take(B, 95);
    run_ms(200);
    assert_remaining(0);
    finish();
}

static void lost_doubled_and_reordered_reports_change_nothing(void **state)
{
    (void)state;
    for (int seed = 0; seed < 4 * HR_CONCURRENCY; seed++) {
        start(slow(seed % HR_CONCURRENCY, 1000));
        world.rng.state = (uint64_t)seed;
        uint64_t spent = take(A, 300);
        run_ms(100);
        world.loss_percent = 30;
        for (int step = 0; step < 60; step++) {
            spent += take((uint32_t)hr_rng_below(&world.rng, REGIONS), hr_rng_below(&world.rng, 20));
            spent -= refund((uint32_t)hr_rng_below(&world.rng, REGIONS), 1);
            assert_int_equal(deliver(&world.sent[hr_rng_below(&world.rng, world.sent_count) % COUNT(world.sent)]),
                             HR_USAGE_ACCEPTED);
            run_ms(100);
        }
        world.loss_percent = 0;
        run_ms(5000);
        assert_remaining(1000 - spent);
        finish();
    }
}

static void a_counter_that_was_refunded_in_full_counts_on(void **state)
{
    (void)state;
    for (int algorithm = 0; algorithm < HR_CONCURRENCY; algorithm++) {
        start(slow(algorithm, 100));
        take(A, 50);
        run_ms(100);
        assert_true(refund(B, 70));
        run_ms(300);
        assert_remaining(100);
        take(A, 20);
        run_ms(100);
        assert_remaining(80);
        finish();
    }
}

static void a_refund_that_a_region_has_forgotten_does_not_pay_for_later_usage(void **state)
{
    (void)state;
    for (int algorithm = 0; algorithm < HR_CONCURRENCY; algorithm++) {
        for (uint32_t i = 0; i < 6; i++) {
            const uint32_t later = 10 * (1 + i / 2);
            const bool loses_first_report = i % 2 == 1;
            start(slow(algorithm, 100));
            take(A, 20);
            run_ms(5000);
            assert_true(refund(B, 20));
            run_ms(1000); /* only the region of the refund still keeps the empty counter */
            take(B, later);
            world.loss_percent = loses_first_report ? 100 : 0;
            run_ms(100);
            world.loss_percent = 0;
            run_ms(5000);
            assert_remaining(100 - later);
            finish();
        }
    }
}

static void a_bucket_repays_a_simultaneous_burst_and_a_window_does_not(void **state)
{
    (void)state;
    for (int is_bucket = 0; is_bucket < 2; is_bucket++) {
        start(is_bucket ? bucket(HR_TOKEN_BUCKET, 10, SECONDS(1), 10) : window(HR_FIXED_WINDOW, 10, SECONDS(1)));
        assert_int_equal(take(A, 10) + take(B, 10) + take(C, 10), 30);
        run_ms(1900);
        assert_remaining(is_bucket ? 0 : 10);
        run_ms(1100);
        assert_remaining(10);
        finish();
    }
}

static void a_small_fast_bucket_serves_a_stream_below_its_rate_and_limits_one_above(void **state)
{
    (void)state;
    start(bucket(HR_TOKEN_BUCKET, 900, SECONDS(1), 10));
    assert_int_equal(offer(4, 10), 7500);
    assert_in_range(offer(1, 10), 8800, 9450);
    finish();
}

static void windows_of_a_second_hold_their_rate(void **state)
{
    (void)state;
    for (int algorithm = HR_FIXED_WINDOW; algorithm <= HR_SLIDING_LOG; algorithm++) {
        start(window((enum hr_algorithm)algorithm, 180, SECONDS(1)));
        assert_int_equal(offer(20, 10), 1500);
        assert_in_range(offer(10, 10), 1600, 1800 + 10 * 20); /* a tick of the two others in each window */
        finish();
    }
}

static void each_side_of_a_partition_gets_its_share_of_what_was_left(void **state)
{
    (void)state;
    for (int algorithm = 0; algorithm < HR_CONCURRENCY; algorithm++) {
        start(slow(algorithm, 120));
        take(A, 30);
        run_ms(100);
        cut();
        assert_int_equal(take(A, 100), 30);
        assert_int_equal(take(B, 20), 20);
        run_ms(100);
        assert_int_equal(take(C, 100), 40);
        heal();
        assert_remaining(0);
        finish();
    }
}

static void healing_replaces_presumed_usage_by_real_usage(void **state)
{
    (void)state;
    for (int algorithm = 0; algorithm < ALGORITHM_COUNT; algorithm++) {
        start(slow(algorithm, 90));
        cut();
        assert_int_equal(take(A, 90), 30);
        assert_int_equal(take(B, 10), 10);
        run_ms(1000);
        heal();
        assert_remaining(50);
        finish();
    }
}

static void healing_does_not_give_back_presumed_usage_that_has_expired(void **state)
{
    (void)state;
    for (int algorithm = HR_SLIDING_WINDOW; algorithm <= HR_SLIDING_LOG; algorithm++) {
        start(window((enum hr_algorithm)algorithm, 300, SECONDS(10)));
        cut();
        assert_int_equal(offer(200, 35), 525);
        heal();
        for (uint32_t r = 0; r < REGIONS; r++) {
            assert_in_range(fixture_remaining(&world.regions[r], ANN, "l"), 140,
                            algorithm == HR_SLIDING_LOG ? 205 : 160); /* a log skips the other side's last 5 s */
        }
        finish();
    }
}

static void healing_keeps_the_usage_of_a_current_window_rather_than_of_the_previous(void **state)
{
    (void)state;
    for (uint64_t late = 1; late <= 30; late++) {
        start(window(HR_SLIDING_WINDOW, 100, SECONDS(100)));
        world.limit.on_partition = HR_PARTITION_WHOLE;
        reload();
        assert_int_equal(take(A, 100), 100);
        const int window_left_ms = (int)world.regions[A].decision.rows[0].reset_after_ms - 100000;
        run_ms(window_left_ms + 30000);
        cut();
        assert_int_equal(take(A, 30), 30);
        assert_int_equal(take(B, late), late);
        run_ms(700);
        heal();
        assert_int_equal(fixture_remaining(&world.regions[A], ANN, "l"), 0);
        assert_true(fixture_take(&world.regions[A], ANN, 0)); /* there is no debt */
        run_ms(69100);
        assert_int_equal(fixture_remaining(&world.regions[A], ANN, "l"), 100 - 30 - late);
        finish();
    }
}

static void a_first_request_passes_in_a_partition_and_its_refund_is_whole(void **state)
{
    (void)state;
    start(slow(HR_QUOTA, 90));
    cut();
    assert_true(fixture_take(&world.regions[A], ANN, 90));
    assert_true(refund(A, 90));
    assert_remaining(90);
    finish();
}

static void with_whole_each_side_has_all_and_no_debt_afterwards(void **state)
{
    (void)state;
    start(bucket(HR_TOKEN_BUCKET, 100, SECONDS(1), 100));
    world.limit.on_partition = HR_PARTITION_WHOLE;
    reload();
    cut();
    assert_in_range(offer(5, 20), 4150, 4250);
    heal();
    run_ms(1000);
    assert_remaining(100);
    finish();
}

static void a_hand_over_neither_loses_nor_doubles(void **state)
{
    (void)state;
    for (int algorithm = 0; algorithm < ALGORITHM_COUNT; algorithm++) {
        struct fixture between, next;
        start(slow(algorithm, 100));
        take(A, 20);
        take(B, 30);
        run_ms(100);
        take(A, 7);                                                                     /* not reported yet */
        open_region(&between, (struct hr_usage_regions){4, 1, {5, 11, 22, 33}, false}); /* with other numbers */
        open_region(&next, three(A));
        between.now = world.regions[A].now;
        copy_through_segment(&world.regions[A], &between, 0);
        copy_through_segment(&between, &next, 0);
        fixture_close(&between);
        replace_owner_of_a(&next);
        assert_remaining(43);
        finish();
    }
}

static void a_stale_or_empty_owner_learns_all_totals_from_the_others(void **state)
{
    (void)state;
    for (int i = 0; i < 3 * HR_CONCURRENCY; i++) {
        struct fixture next;
        bool has_copy = i % 3 > 0, is_reserved = i % 3 == 2;
        start(slow(i / 3, 100));
        open_region(&next, three(A));
        take(A, 10);
        if (has_copy) {
            copy_through_segment(&world.regions[A], &next, is_reserved ? 12 : 0);
        }
        take(A, 10);
        take(B, 30);
        take(C, 5);
        run_ms(100);
        replace_owner_of_a(&next);
        take(A, 15);
        run_ms(100);
        assert_remaining(is_reserved ? 28 : 30);
        finish();
    }
}

static void slots_are_freed_everywhere_by_release_and_by_expiry(void **state)
{
    (void)state;
    start(slots(10, SECONDS(2)));
    take(A, 4);
    run_ms(1000);
    take(A, 3);
    struct hr_id128 lease = world.regions[A].decision.rows[0].lease;
    run_ms(100);
    assert_true(hr_limiter_release(world.regions[A].limiter, lease, world.regions[A].now));
    run_ms(100);
    assert_remaining(4);
    run_ms(900);
    assert_remaining(8);
    world.is_cut = true;
    run_ms(1000);
    assert_remaining(10);
    finish();
}

static void a_report_from_the_next_period_waits_for_it(void **state)
{
    (void)state;
    start(window(HR_FIXED_WINDOW, 100, SECONDS(10)));
    fixture_pass(&world.regions[B], MS(500));
    run_ms(9500);
    take(B, 40);
    take(A, 25);
    run_ms(300);
    assert_int_equal(fixture_remaining(&world.regions[A], ANN, "l"), 75);
    run_ms(300);
    assert_remaining(60);
    finish();
}

static void a_regional_limit_that_becomes_loose_adds_up_its_regions(void **state)
{
    (void)state;
    for (int algorithm = 0; algorithm < ALGORITHM_COUNT; algorithm++) {
        start(slow(algorithm, 100));
        const struct fixture_limit loose = world.limit;
        world.limit.scope = HR_SCOPE_REGION;
        world.limit.cap = HR_CAP_STRICT;
        reload();
        take(A, 20);
        take(B, 30);
        world.limit = loose;
        reload();
        run_ms(100);
        assert_remaining(50);
        finish();
    }
}

/* A rate does not report B's 40 units. Together the regions still admit no more than one of them had left. */
static void a_limit_that_is_loose_again_is_shared_from_then_on(void **state)
{
    (void)state;
    for (int algorithm = 0; algorithm < ALGORITHM_COUNT; algorithm++) {
        start(slow(algorithm, 100));
        const struct fixture_limit loose = world.limit;
        assert_int_equal(take(A, 20), 20);
        run_ms(200);
        world.limit.scope = HR_SCOPE_REGION;
        world.limit.cap = HR_CAP_STRICT;
        reload();
        assert_int_equal(take(B, 40), 40);
        world.limit = loose;
        reload();
        uint64_t admitted = 0;
        for (uint32_t turn = 0; turn < 30; turn++) {
            run_ms(200);
            admitted += take(turn % REGIONS, 20);
        }
        assert_in_range(admitted, 40, 80);
        finish();
    }
}

static void the_largest_costs_overflow_nothing(void **state)
{
    (void)state;
    start(bucket(HR_TOKEN_BUCKET, HR_COST_MAX, SECONDS(10), HR_COST_MAX));
    for (int round = 0; round < 4; round++) {
        assert_true(fixture_take(&world.regions[A], ANN, round == 0 ? HR_COST_MAX : HR_COST_MAX / 2));
        run_ms(100);
        assert_in_range(fixture_remaining(&world.regions[B], ANN, "l"), 0, HR_COST_MAX / 10);
        run_ms(5000);
    }
    finish();
}

static void reset(uint32_t r)
{
    struct fixture_request asked;
    const struct hr_span name = HR_SPAN("l");
    fixture_request(ANN, 1, &asked);
    asked.request.limits = &name;
    asked.request.limit_count = 1;
    assert_int_equal(hr_limiter_adjust(world.regions[r].limiter, &asked.request,
                                       (struct hr_adjustment){.kind = HR_ADJUST_RESET}, world.regions[r].now),
                     HR_OK);
}

static void a_reset_clears_usage_that_was_not_reported(void **state)
{
    (void)state;
    for (int algorithm = 0; algorithm < HR_CONCURRENCY; algorithm++) {
        start(slow(algorithm, 100));
        take(A, 2);
        reset(B);
        take(B, 1);
        run_ms(5000);
        assert_remaining(99);
        finish();
    }
}

struct block {
    struct hr_outstanding_pool pool;
    alignas(64) uint8_t memory[4096];
    struct hr_outstanding *record;
    struct hr_unspent unspent;
};

/* Grants a hot block in A, of the counter that was reported first. */
static void grant_block(struct block *block, uint64_t units)
{
    struct fixture *region = &world.regions[A];
    const struct hr_counter counter = {.id = world.sent[0].report.id, .name = world.sent[0].report.rule.name};
    struct hr_outstanding_view view;
    memset(block, 0, sizeof(*block));
    hr_outstanding_pool_init(&block->pool, 1, &(struct hr_bump){.at = block->memory});
    hr_limiter_attach_outstanding(region->limiter, &block->pool);
    block->record = hr_outstanding_open(region->limiter, counter, hr_hot_digest(&world.limit.rule));
    assert_non_null(block->record);
    assert_true(hr_outstanding_view(region->limiter, block->record, 0, region->now, &view));
    assert_true(hr_outstanding_grant(region->limiter, block->record, units, region->now));
    block->record->holders = 1;
    block->unspent = (struct hr_unspent){.units = units, .window = view.window};
}

static void return_block(struct block *block)
{
    struct fixture *region = &world.regions[A];
    hr_outstanding_release(region->limiter, block->record, block->unspent.units, region->now);
    hr_outstanding_give_back(region->limiter, block->record, &block->unspent, region->now);
    hr_outstanding_close(region->limiter, block->record);
}

static void a_block_from_before_a_reset_elsewhere_frees_no_later_usage(void **state)
{
    (void)state;
    const int algorithms[] = {HR_QUOTA, HR_FIXED_WINDOW, HR_SLIDING_WINDOW};
    for (size_t i = 0; i < COUNT(algorithms); i++) {
        static struct block block;
        start(slow(algorithms[i], 100));
        take(A, 10);
        run_ms(5000);
        grant_block(&block, 20);
        reset(B);
        take(B, 30);
        run_ms(100);
        const bool was_recalled = block.record->is_recalled;
        return_block(&block);
        run_ms(5000);
        assert_remaining(70);
        assert_true(was_recalled);
        finish();
    }
}

static void a_block_that_was_refunded_elsewhere_is_not_refunded_again(void **state)
{
    (void)state;
    const int algorithms[] = {HR_QUOTA, HR_FIXED_WINDOW};
    for (size_t i = 0; i < COUNT(algorithms); i++) {
        static struct block block;
        start(slow(algorithms[i], 100));
        take(A, 10);
        run_ms(5000);
        grant_block(&block, 20);
        run_ms(5000);
        assert_true(refund(B, 25));
        run_ms(5000);
        return_block(&block);
        take(A, 40);
        run_ms(5000);
        assert_remaining(60);
        finish();
    }
}

static void resets_in_all_regions_free_once_despite_lost_and_replayed_reports(void **state)
{
    (void)state;
    for (int algorithm = 0; algorithm < HR_CONCURRENCY; algorithm++) {
        start(slow(algorithm, 100));
        take(A, 100);
        run_ms(100);
        world.loss_percent = 30;
        for (uint32_t r = 0; r < REGIONS; r++) {
            reset(r);
        }
        reset(B);
        run_ms(1000);
        world.loss_percent = 0;
        run_ms(5000);
        assert_remaining(100);
        assert_int_equal(take(A, 60), 60);
        run_ms(100);
        for (uint32_t i = 0; i < world.sent_count; i++) {
            assert_int_equal(deliver(&world.sent[i]), HR_USAGE_ACCEPTED);
        }
        run_ms(100);
        assert_remaining(40);
        finish();
    }
}

static void a_reset_outlasts_a_partition_and_a_hand_over(void **state)
{
    (void)state;
    for (int algorithm = 0; algorithm < HR_CONCURRENCY; algorithm++) {
        struct fixture next;
        start(slow(algorithm, 100));
        take(A, 50);
        run_ms(100);
        cut();
        reset(B);
        run_ms(20000);
        heal();
        assert_remaining(100);
        take(A, 30);
        open_region(&next, three(A));
        next.now = world.regions[A].now;
        copy_through_segment(&world.regions[A], &next, 0);
        replace_owner_of_a(&next);
        assert_remaining(70);
        finish();
    }
}

static void an_old_reset_does_not_clear_a_region_that_has_forgotten_it(void **state)
{
    (void)state;
    start(bucket(HR_TOKEN_BUCKET, 100, DAYS(300), 100));
    reset(A);
    run_ms(9000);
    world.is_cut = true;
    take(A, 10);
    run_ms(20000);
    assert_int_equal(pool(B)->used, 0);
    take(B, 30);
    heal();
    assert_int_equal(fixture_remaining(&world.regions[A], ANN, "l"), 60);
    assert_int_equal(fixture_remaining(&world.regions[B], ANN, "l"), 60);
    finish();
}

/* Counters that are created between the steps move the others in the table. */
static void a_scan_of_a_large_range_marks_every_counter_in_bounded_steps(void **state)
{
    (void)state;
    enum { USERS = 3 * HR_USAGE_SCAN_CELLS };
    const struct fixture_limit limit = {
        .name = "l", .key = "user", .rule = quota(100, HR_MONTH, NULL), .scope = HR_SCOPE_GLOBAL, .cap = HR_CAP_LOOSE};
    struct fixture node;
    struct hr_usage_cursor cursor = {.range = ALL_IDS};
    struct hr_usage_export export;
    char text[32];
    uint32_t users = 0, resynced = 0;
    fixture_open(&node, (struct hr_limiter_sizes){.counters_max = 4 * USERS, .limits_max = 1, .regions = three(A)});
    fixture_load(&node, &limit, 1);
    do {
        for (uint32_t end = users + (users == 0 ? USERS : 200); users < end; users++) {
            snprintf(text, sizeof(text), "user=u%u", users);
            assert_true(fixture_take(&node, text, users < USERS ? 1 : 2));
        }
        assert_true(hr_usage_scan(node.limiter, &cursor, (struct hr_usage_scan){.resync = 1U << B}, node.now) <=
                    HR_USAGE_SCAN_CELLS);
    } while (cursor.is_paused);
    while (hr_usage_export(node.limiter, node.now, &export)) {
        resynced += export.report.is_resync && export.report.totals.spent == 1;
    }
    assert_int_equal(resynced, USERS);
    fixture_close(&node);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_scan_of_a_large_range_marks_every_counter_in_bounded_steps),
        cmocka_unit_test(every_algorithm_is_whole_in_one_region_and_then_spent_in_all),
        cmocka_unit_test(small_usage_waits_until_little_remains_or_five_seconds),
        cmocka_unit_test(lost_doubled_and_reordered_reports_change_nothing),
        cmocka_unit_test(a_counter_that_was_refunded_in_full_counts_on),
        cmocka_unit_test(a_refund_that_a_region_has_forgotten_does_not_pay_for_later_usage),
        cmocka_unit_test(a_bucket_repays_a_simultaneous_burst_and_a_window_does_not),
        cmocka_unit_test(a_small_fast_bucket_serves_a_stream_below_its_rate_and_limits_one_above),
        cmocka_unit_test(windows_of_a_second_hold_their_rate),
        cmocka_unit_test(each_side_of_a_partition_gets_its_share_of_what_was_left),
        cmocka_unit_test(healing_replaces_presumed_usage_by_real_usage),
        cmocka_unit_test(healing_does_not_give_back_presumed_usage_that_has_expired),
        cmocka_unit_test(healing_keeps_the_usage_of_a_current_window_rather_than_of_the_previous),
        cmocka_unit_test(a_first_request_passes_in_a_partition_and_its_refund_is_whole),
        cmocka_unit_test(with_whole_each_side_has_all_and_no_debt_afterwards),
        cmocka_unit_test(a_hand_over_neither_loses_nor_doubles),
        cmocka_unit_test(a_stale_or_empty_owner_learns_all_totals_from_the_others),
        cmocka_unit_test(slots_are_freed_everywhere_by_release_and_by_expiry),
        cmocka_unit_test(a_report_from_the_next_period_waits_for_it),
        cmocka_unit_test(a_regional_limit_that_becomes_loose_adds_up_its_regions),
        cmocka_unit_test(a_limit_that_is_loose_again_is_shared_from_then_on),
        cmocka_unit_test(the_largest_costs_overflow_nothing),
        cmocka_unit_test(a_reset_clears_usage_that_was_not_reported),
        cmocka_unit_test(a_block_from_before_a_reset_elsewhere_frees_no_later_usage),
        cmocka_unit_test(a_block_that_was_refunded_elsewhere_is_not_refunded_again),
        cmocka_unit_test(resets_in_all_regions_free_once_despite_lost_and_replayed_reports),
        cmocka_unit_test(a_reset_outlasts_a_partition_and_a_hand_over),
        cmocka_unit_test(an_old_reset_does_not_clear_a_region_that_has_forgotten_it),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
