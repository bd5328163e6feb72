/* Loose caps forget nothing across regions: lost stores, second groups, removed regions, refunds and releases. */
#include "tests/lib/arrivals.h"
#include "tests/lib/chosen_defect.h"
#include "tests/lib/marks_table.h"
#include "tests/unit/region/global/loose/world.h"

#define ALL_REGIONS 7U

static void resync(uint32_t r, uint32_t regions)
{
    scan(r, (struct hr_usage_scan){.resync = (uint8_t)(regions & ~(1U << r))});
}

static void resync_with(uint32_t r)
{
    for (uint32_t each = 0; each < REGIONS; each++) {
        resync(each, each == r ? ALL_REGIONS : 1U << r);
    }
}

/* Starts a region's owner again with this list of regions, and with its store or without. */
static void restart(uint32_t r, struct hr_usage_regions regions, bool has_store)
{
    struct fixture next;
    open_region(&next, regions);
    next.now = world.regions[r].now;
    if (has_store) {
        copy_through_segment(&world.regions[r], &next, 0);
    }
    fixture_close(&world.regions[r]);
    world.regions[r] = next;
}

static void replay_all(void)
{
    for (uint32_t i = 0, count = world.sent_count; i < count && i < COUNT(world.sent); i++) {
        assert_int_equal(deliver(&world.sent[i]), HR_USAGE_ACCEPTED);
    }
}

static void a_region_without_its_store_adds_what_it_relearns_to_what_it_admitted(void **state)
{
    (void)state;
    for (int i = 0; i < 4 * HR_CONCURRENCY; i++) {
        bool reports_first = i % 2 == 0;
        uint64_t elsewhere = i % 4 < 2 ? 0 : 30;
        start(slow(i / 4, 1000));
        uint64_t spent = take(A, 100) + take(B, elsewhere) + take(C, elsewhere);
        run_ms(5000);
        for (uint32_t round = 0; round < 6; round++) {
            uint32_t r = round / 2;
            restart(r, three(r), false);
            spent += take(r, 50 + round);
            run_ms(reports_first ? 100 : 0);
            resync_with(r);
            run_ms(5000);
            assert_remaining(1000 - spent);
        }
        finish();
    }
}

/* B's resync reaches C before A's report does. C has A's lost usage already, and lacks only what A spent since. */
static void a_resync_does_not_pass_off_the_usage_of_a_third_region_as_orphans(void **state)
{
    (void)state;
    for (int i = 0; i < 3 * HR_CONCURRENCY; i++) {
        start(slow(i / 3, 1000));
        uint64_t spent = take(A, 100);
        run_ms(5000);
        restart(A, three(A), false);
        resync_with(A);
        run_ms(200);
        spent += take(A, i % 3 == 0 ? 0 : 10); /* C knows A's first generation, or its second */
        run_ms(5000);
        world.is_c_down = true;
        if (i % 3 == 2) {
            restart(A, three(A), false);
            resync_with(A);
            run_ms(200);
        }
        spent += take(A, 30);
        run_ms(5000);
        world.is_c_down = false;
        resync(B, 1U << C);
        run_ms(200);
        resync(A, 0);
        run_ms(5000);
        assert_remaining(1000 - spent);
        finish();
    }
}

static void a_region_relearns_its_usage_while_a_third_whose_usage_has_drained_is_down(void **state)
{
    (void)state;
    start(window(HR_SLIDING_LOG, 100, SECONDS(20)));
    take(C, 50);
    run_ms(15000);
    take(A, 30);
    run_ms(12000);
    world.is_c_down = true;
    restart(A, three(A), false);
    take(A, 5);
    resync_with(A);
    run_ms(200);
    assert_int_equal(fixture_remaining(&world.regions[A], ANN, "l"), 65);
    finish();
}

static void reports_of_a_lost_generation_of_a_period_count_once(void **state)
{
    (void)state;
    for (uint64_t seed = 0; seed < 40; seed++) {
        start(slow(seed % 2 == 0 ? HR_QUOTA : HR_FIXED_WINDOW, 10000));
        world.rng.state = seed;
        uint64_t spent = 0;
        for (int round = 0; round < 4; round++) {
            uint32_t r = (uint32_t)hr_rng_below(&world.rng, REGIONS);
            restart(r, three(r), false);
            resync_with(r);
            world.loss_percent = 40;
            for (int step = 0; step < 10; step++) {
                spent += take(step == 0 ? r : (uint32_t)hr_rng_below(&world.rng, REGIONS), 20);
                run_ms(100);
            }
            world.loss_percent = 0;
            run_ms(5000);
            replay_all();
            run_ms(300);
            assert_remaining(10000 - spent);
        }
        finish();
    }
}

static void a_steady_customer_is_not_denied_after_relearning(void **state)
{
    (void)state;
    const struct hr_rule rules[] = {bucket(HR_TOKEN_BUCKET, 100, SECONDS(10), 100),
                                    window(HR_SLIDING_WINDOW, 100, SECONDS(10)),
                                    window(HR_SLIDING_LOG, 100, SECONDS(10))};
    for (size_t i = 0; i < COUNT(rules); i++) {
        start(rules[i]);
        for (int step = 0; step < 400; step++) { /* at 80 % of the rate */
            if (step == 170) {
                restart(A, three(A), false);
            } else if (step == 172) {
                resync_with(A);
            } else if (step == 175) {
                assert_in_range(fixture_remaining(&world.regions[A], ANN, "l"), 15, i == 0 ? 100 : 25);
            }
            assert_int_equal(take(A, 1), 1);
            run_ms(125);
        }
        finish();
    }
}

static void the_usage_of_two_groups_in_a_region_adds_up_once(void **state)
{
    (void)state;
    for (int i = 0; i < 2 * HR_CONCURRENCY; i++) {
        struct fixture stray;
        struct hr_range_cursor cursor;
        struct hr_counter_snapshot snapshot;
        struct hr_lease_snapshot lease;
        start(slow(i / 2, 1000));
        world.limit.durability = HR_PERIODIC;
        struct hr_limiter_sizes sizes = world.regions[A].sizes;
        sizes.saves = true;
        sizes.reserves_max = 4;
        fixture_open(&stray, sizes);
        fixture_load(&stray, &world.limit, 1);
        fixture_pass(&stray, i % 2 == 0 ? MS(1) : SECONDS(2));
        assert_true(fixture_take(&stray, ANN, 300));
        run_ms(1000);
        assert_int_equal(take(A, 200) + take(B, 100), 300);
        run_ms(2000);
        hr_range_cursor_init(&cursor, ALL_IDS);
        assert_int_equal(hr_limiter_range_next(stray.limiter, &cursor, HR_RANGE_MERGE, stray.now, &snapshot, &lease),
                         HR_RANGE_COUNTER);
        for (uint64_t round = 0; round < 2; round++) {
            assert_int_equal(receive_returned(world.regions[A].limiter, &snapshot, 0, false, world.regions[A].now),
                             HR_OK);
            take(A, 10);
            run_ms(5000);
            assert_remaining(390 - 10 * round);
        }
        fixture_close(&stray);
        finish();
    }
}

static void a_new_region_learns_the_usage_of_a_removed_one_and_that_counts_once_if_it_returns(void **state)
{
    (void)state;
    for (int i = 0; i < 4 * HR_CONCURRENCY; i++) {
        bool returns = i % 2 == 0;
        start(slow(i / 4, 1000));
        uint64_t spent = take(C, 300) + take(A, i % 4 < 2 ? 0 : 100);
        run_ms(100);
        for (uint32_t r = 0; r < C; r++) {
            restart(r, (struct hr_usage_regions){2, r, {11, 22}, false}, true);
        }
        for (uint32_t r = 0; r < REGIONS; r++) {
            restart(r, (struct hr_usage_regions){3, r, {11, 22, returns ? 33 : 44}, false}, r != C || returns);
        }
        run_ms(2000);
        spent += take(C, returns ? 0 : 50);
        for (uint32_t r = 0; r < REGIONS; r++) {
            resync(r, ALL_REGIONS);
        }
        run_ms(5000);
        assert_remaining(1000 - spent);
        assert_true(refund(B, 200));
        run_ms(100);
        assert_remaining(1200 - spent);
        finish();
    }
}

static void retired_regions_that_return_to_a_lone_one_count_once_with_what_they_had_not_reported(void **state)
{
    (void)state;
    for (int i = 0; i < 4 * HR_CONCURRENCY; i++) {
        const bool has_unreported = (i & 1) != 0, spends_alone = (i & 2) != 0;
        start(slow(i / 4, 1000));
        uint64_t spent = take(C, 300) + take(A, 100);
        run_ms(100);
        spent += take(C, has_unreported ? 20 : 0);
        for (int boot = 0; boot < 2; boot++) {
            restart(A, (struct hr_usage_regions){1, 0, {11}, false}, true);
            spent += take(A, spends_alone ? 50 : 0);
            spent -= spends_alone && refund(A, 10) ? 10 : 0;
        }
        for (uint32_t r = 0; r < REGIONS; r++) {
            restart(r, three(r), true);
        }
        for (uint32_t r = 0; r < REGIONS; r++) {
            resync(r, ALL_REGIONS);
        }
        run_ms(5000);
        assert_remaining(1000 - spent);
        finish();
    }
}

static void a_reset_in_a_lone_region_holds_for_one_that_returns(void **state)
{
    (void)state;
    for (int algorithm = 0; algorithm < HR_CONCURRENCY; algorithm++) {
        struct fixture_request request;
        start(slow(algorithm, 1000));
        take(C, 300);
        run_ms(100);
        restart(A, (struct hr_usage_regions){1, 0, {11}, false}, true);
        fixture_request(ANN, 1, &request);
        assert_int_equal(hr_limiter_adjust(world.regions[A].limiter, &request.request,
                                           (struct hr_adjustment){.kind = HR_ADJUST_RESET}, world.regions[A].now),
                         HR_OK);
        take(A, 7);
        restart(A, three(A), true);
        resync(A, ALL_REGIONS);
        run_ms(1000);
        assert_remaining(993);
        finish();
    }
}

static void a_lone_region_keeps_the_count_but_no_totals_of_a_cap_that_becomes_strict(void **state)
{
    (void)state;
    start(slow(HR_QUOTA, 1000));
    take(C, 300);
    run_ms(100);
    restart(A, (struct hr_usage_regions){1, 0, {11}, false}, true);
    assert_int_equal(pool(A)->used, 1);
    world.limit.cap = HR_CAP_STRICT;
    fixture_load(&world.regions[A], &world.limit, 1);
    assert_int_equal(take(A, 5), 5);
    assert_int_equal(fixture_remaining(&world.regions[A], ANN, "l"), 695);
    assert_int_equal(pool(A)->used, 0);
    finish();
}

static void a_lone_region_keeps_the_count_of_a_quota_that_becomes_regional(void **state)
{
    (void)state;
    start(slow(HR_QUOTA, 1000));
    take(C, 300);
    run_ms(100);
    restart(A, (struct hr_usage_regions){1, 0, {11}, false}, true);
    world.limit.scope = HR_SCOPE_REGION;
    fixture_load(&world.regions[A], &world.limit, 1);
    assert_int_equal(take(A, 5), 5);
    assert_int_equal(fixture_remaining(&world.regions[A], ANN, "l"), 695);
    assert_int_equal(new_mark(hr_limiter_estimates(world.regions[A].limiter)), HR_ACCURACY_EXACT);
    finish();
}

/* What happens to a counter while its region is alone. */
enum history { KEEPS_RECORD, NEVER_REPORTED, WAS_STRICT, IS_RESET, HISTORIES };

static void run_alone(enum history history)
{
    struct fixture_request request;
    restart(A, (struct hr_usage_regions){1, 0, {11}, false}, true);
    if (history >= WAS_STRICT) {
        struct fixture_limit strict = world.limit;
        strict.cap = HR_CAP_STRICT;
        fixture_load(&world.regions[A], &strict, 1);
        fixture_sweep(&world.regions[A]);
        fixture_load(&world.regions[A], &world.limit, 1);
    }
    if (history == IS_RESET) {
        fixture_request(ANN, 1, &request);
        assert_int_equal(hr_limiter_adjust(world.regions[A].limiter, &request.request,
                                           (struct hr_adjustment){.kind = HR_ADJUST_RESET}, world.regions[A].now),
                         HR_OK);
    }
    take(A, history == IS_RESET ? 0 : 50);
}

/* A is alone now, and has first heard B so long ago. */
static void note_lone(struct hr_marks *marks, hr_ns met_ns)
{
    struct hr_estimates *estimates = hr_limiter_estimates(world.regions[A].limiter);
    estimates->marks = marks;
    estimates->wall = (struct hr_wall){world.regions[A].now.wall.ns - met_ns};
    hr_estimates_note_met(estimates, three(A).tags[B]);
    estimates->wall = world.regions[A].now.wall;
    hr_estimates_note_lone(estimates, estimates->region);
    hr_estimates_note_met(estimates, three(A).tags[B]);
}

/* The node that first hears B has a clock that is 2 s behind. C is not heard before its reports arrive. */
static void regions_that_a_lone_one_joins_add_their_usage_without_a_mark(void **state)
{
    (void)state;
    struct hr_marks marks;
    struct hr_bump bump = {0};
    hr_marks_init(&marks, &bump);
    for (int algorithm = 0; algorithm < HR_CONCURRENCY; algorithm++) {
        uint8_t *memory = calloc(1, bump.taken + 64);
        hr_marks_init(&marks, &(struct hr_bump){.at = memory + (64 - (uintptr_t)memory % 64)});
        start(slow(algorithm, 1000));
        world.is_cut = true;
        const uint64_t spent = take(B, 300) + take(C, 100) + 50;
        run_ms(5000);
        run_alone(KEEPS_RECORD);
        for (uint32_t r = 0; r < REGIONS; r++) {
            restart(r, three(r), true);
        }
        note_lone(&marks, SECONDS(2));
        world.is_cut = false;
        resync_with(A);
        run_ms(1000);
        assert_int_equal(new_mark(hr_limiter_estimates(world.regions[A].limiter)), HR_ACCURACY_EXACT);
        if (hr_algorithm_resets_each_period((enum hr_algorithm)algorithm)) {
            assert_remaining(1000 - spent);
        }
        finish();
        free(memory);
    }
}

static void a_return_marks_the_counters_whose_record_the_lone_region_has_dropped(void **state)
{
    (void)state;
    struct hr_marks marks;
    struct hr_bump bump = {0};
    hr_marks_init(&marks, &bump);
    for (int i = 0; i < 2 * HISTORIES * HR_CONCURRENCY; i++) {
        const enum history history = (enum history)(i / 2 % HISTORIES);
        const enum hr_algorithm algorithm = (enum hr_algorithm)(i / 2 / HISTORIES);
        uint8_t *memory = calloc(1, bump.taken + 64);
        hr_marks_init(&marks, &(struct hr_bump){.at = memory + (64 - (uintptr_t)memory % 64)});
        start(slow((int)algorithm, 1000));
        world.is_c_down = true;
        uint64_t spent = take(B, history == NEVER_REPORTED ? 0 : 300) + take(A, 100) + 50;
        run_ms(5000);
        spent += take(B, history == NEVER_REPORTED ? 20 : 0);
        world.is_cut = true;
        run_ms(2000);
        world.is_cut = false;
        run_alone(history);
        restart(A, three(A), true);
        struct hr_estimates *estimates = hr_limiter_estimates(world.regions[A].limiter);
        note_lone(&marks, SECONDS(7));
        for (uint32_t r = 0; r <= B; r++) { /* either side may report first */
            resync(i % 2 == 0 ? r : B - r, ALL_REGIONS);
            run_ms(100);
        }
        run_ms(1000);
        assert_int_equal(new_mark(estimates), history >= WAS_STRICT ? HR_ACCURACY_LOSS : HR_ACCURACY_EXACT);
        if (history < WAS_STRICT || (history == WAS_STRICT && hr_algorithm_resets_each_period(algorithm))) {
            assert_int_equal(fixture_remaining(&world.regions[A], ANN, "l"), 1000 - spent);
            assert_int_equal(fixture_remaining(&world.regions[B], ANN, "l"), 1000 - spent);
        }
        finish();
        free(memory);
    }
}

/* A node below protocol level 4 keeps no totals when it is alone. */
static void a_region_of_weight_0_leaves_out_only_what_it_stored_beside_an_old_node(void **state)
{
    (void)state;
    for (int i = 0; i < 4; i++) {
        const bool is_old = (i & 1) != 0, has_weight = (i & 2) != 0;
        struct fixture next;
        struct hr_range_cursor cursor;
        struct hr_counter_snapshot counter;
        struct hr_lease_snapshot lease;
        start(slow(HR_QUOTA, 1000));
        take(A, 30);
        pool(A)->may_absorb = is_old;
        hr_range_cursor_init(&cursor, ALL_IDS);
        assert_int_equal(hr_limiter_range_next(world.regions[A].limiter, &cursor, HR_RANGE_EXACT, world.regions[A].now,
                                               &counter, &lease),
                         HR_RANGE_COUNTER);
        open_region(&next, (struct hr_usage_regions){2, A, {11, 22}, !has_weight});
        (void)receive_counter(next.limiter, HR_FROM_STORE, &counter, 0, next.now);
        assert_int_equal(fixture_remaining(&next, ANN, "l"), is_old && !has_weight ? 1000 : 970);
        fixture_close(&next);
        finish();
    }
}

/* --- refunds --- */

static void a_refund_of_unreported_usage_takes_effect_once_in_all_regions(void **state)
{
    (void)state;
    for (int seed = 0; seed < 4 * HR_CONCURRENCY; seed++) {
        start(slow(seed % HR_CONCURRENCY, 1000));
        world.rng.state = (uint64_t)seed;
        take(A, 10);
        take(C, 10);
        assert_true(refund(B, 7));
        world.loss_percent = seed < HR_CONCURRENCY ? 0 : 30;
        run_ms(seed < HR_CONCURRENCY ? 400 : 5000);
        assert_remaining(987);
        replay_all();
        run_ms(300);
        assert_remaining(987);
        finish();
    }
}

static void a_refund_counts_if_its_answer_overtakes_an_acknowledgement(void **state)
{
    (void)state;
    for (int algorithm = 0; algorithm < HR_CONCURRENCY; algorithm++) {
        struct hr_usage_export export;
        start(slow(algorithm, 1000));
        take(A, 10);
        assert_true(refund(B, 4));
        assert_true(hr_usage_export(world.regions[B].limiter, world.regions[B].now, &export));
        const struct hr_usage_receipt late = hr_usage_receipt_of(&export, C, 0);
        send_to(&export, B, A);
        exchange(A);
        hr_usage_note_outcome(pool(B), late, HR_USAGE_ACCEPTED);
        run_ms(300);
        assert_remaining(994);
        finish();
    }
}

static void a_stream_of_refunds_in_another_region_loses_none(void **state)
{
    (void)state;
    for (int i = 0; i < 2 * HR_CONCURRENCY; i++) {
        start(slow(i / 2, 1000));
        pool(B)->side.regions = ALL_REGIONS;
        for (int step = 0; step < 100; step++) {
            take(i % 2 == 0 || step % 3 == 0 ? A : C, 2);
            run_ms(13);
            assert_true(refund(B, 2));
        }
        run_ms(5000);
        assert_remaining(1000);
        finish();
    }
}

static void refunds_beyond_the_usage_do_not_pay_for_later_usage(void **state)
{
    (void)state;
    for (int i = 0; i < 3 * HR_CONCURRENCY; i++) {
        start(slow(i / 3, 1000));
        take(A, i % 3 == 0 ? 0 : 10);
        run_ms(i % 3 == 2 ? 5000 : 0);
        assert_true(refund(B, 500) && refund(C, 500));
        run_ms(500);
        assert_remaining(1000);
        take(A, 100);
        run_ms(200);
        assert_remaining(900);
        finish();
    }
}

static void the_remainders_of_earlier_refunds_do_not_pay_for_later_usage(void **state)
{
    (void)state;
    for (int i = 0; i < 4 * HR_CONCURRENCY; i++) {
        int every_ms = i % 2 == 0 ? 20 : 500;
        start(slow(i / 4, 1000));
        world.is_c_down = i % 4 >= 2;
        pool(B)->side.regions = world.is_c_down ? 1 << A | 1 << B : ALL_REGIONS;
        for (int ms = 0; ms < 10000; ms += every_ms) {
            run_ms(every_ms);
            assert_true(refund(B, (uint64_t)every_ms / 20));
        }
        take(A, 500);
        run_ms(1000);
        for (uint32_t r = A; r <= B; r++) { /* of 500 refunded units, those of the last two rounds may count */
            assert_in_range(fixture_remaining(&world.regions[r], ANN, "l"), 500, 525);
        }
        finish();
    }
}

static void refunds_of_several_rounds_wait_for_a_silent_region(void **state)
{
    (void)state;
    for (int algorithm = 0; algorithm < HR_CONCURRENCY; algorithm++) {
        start(slow(algorithm, 1000));
        cut();
        take(A, 100);
        for (int step = 0; step < 40; step++) {
            assert_true(refund(B, 2));
            run_ms(70);
        }
        heal();
        run_ms(500);
        assert_remaining(980);
        finish();
    }
}

static void a_refund_outlasts_a_partition_and_a_hand_over(void **state)
{
    (void)state;
    for (int i = 0; i < 4 * HR_CONCURRENCY; i++) {
        bool was_reported = i % 2 == 0;
        start(slow(i / 4, 1000));
        take(B, was_reported ? 100 : 0);
        run_ms(100);
        cut();
        take(B, was_reported ? 0 : 100);
        assert_true(refund(A, 100));
        run_ms(20000);
        if (i % 4 >= 2) {
            restart(A, three(A), true);
            resync_with(A);
            run_ms(20000);
            resync_with(A);
        }
        heal();
        run_ms(300);
        assert_remaining(1000);
        finish();
    }
}

static void a_region_that_learns_late_of_a_refund_in_a_third_counts_it_once(void **state)
{
    (void)state;
    for (int i = 0; i < 4 * HR_CONCURRENCY; i++) {
        uint32_t spends = i % 2 == 0 ? B : C, refunds = B + C - spends;
        bool loses_store = i % 4 >= 2;
        start(slow(i / 4, 1000));
        if (!loses_store) {
            cut();
        }
        take(spends, 50);
        run_ms(5000);
        assert_true(refund(refunds, 20));
        take(refunds, 60);
        run_ms(5000);
        if (loses_store) {
            restart(A, three(A), false);
            resync_with(A);
            run_ms(200);
        } else {
            heal();
        }
        assert_remaining(910);
        finish();
    }
}

static void a_refund_in_a_partition_reaches_the_other_side_from_a_new_owner(void **state)
{
    (void)state;
    for (int algorithm = 0; algorithm < HR_CONCURRENCY; algorithm++) {
        start(slow(algorithm, 1000));
        take(B, 50);
        run_ms(100);
        cut();
        assert_true(refund(C, 20));
        run_ms(300);
        restart(C, three(C), true);
        resync_with(C);
        heal();
        assert_remaining(970);
        finish();
    }
}

static void a_refund_to_the_previous_window_expires_with_it_in_all_regions(void **state)
{
    (void)state;
    struct fixture_request asked;
    start(window(HR_SLIDING_WINDOW, 1000, SECONDS(100)));
    take(A, 400);
    run_ms(124900);
    take(B, 100);
    fixture_request(ANN, 200, &asked);
    asked.request.age_ms = 124900;
    assert_int_equal(hr_limiter_adjust(world.regions[B].limiter, &asked.request,
                                       (struct hr_adjustment){.kind = HR_ADJUST_REFUND}, world.regions[B].now),
                     HR_OK);
    run_ms(100);
    assert_remaining(1000 - 100 - 200 * 3 / 4);
    run_ms(75000);
    assert_remaining(900);
    finish();
}

/* --- releases --- */

static bool release(uint32_t r, struct hr_id128 lease)
{
    return hr_limiter_release(world.regions[r].limiter, lease, world.regions[r].now);
}

static void a_release_in_another_region_frees_its_slot_once(void **state)
{
    (void)state;
    start(slots(10, DAYS(1)));
    take(A, 3);
    const struct hr_id128 lease = world.regions[A].decision.rows[0].lease;
    assert_false(release(B, (struct hr_id128){lease.hi, lease.lo ^ 1}));
    cut();
    assert_true(release(B, lease) && release(C, lease));
    run_ms(3000);
    heal();
    run_ms(1000);
    assert_remaining(8);
    assert_false(release(A, lease));
    uint32_t sent = world.sent_count;
    run_ms(2000);
    assert_int_equal(world.sent_count, sent);
    finish();
}

static void a_flood_of_releases_keeps_the_newest(void **state)
{
    (void)state;
    start(slots(10, DAYS(1)));
    take(A, 1);
    const struct hr_id128 lease = world.regions[A].decision.rows[0].lease;
    world.is_cut = true;
    for (uint64_t i = 1; i <= 3 * HR_USAGE_RELEASES_MAX; i++) {
        assert_true(release(B, (struct hr_id128){lease.hi ^ i, lease.lo}));
        run_ms(i % 1000 == 0 ? 100 : 0);
    }
    assert_true(release(B, lease));
    heal();
    run_ms(1000);
    assert_remaining(10);
    finish();
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_region_without_its_store_adds_what_it_relearns_to_what_it_admitted),
        cmocka_unit_test(a_resync_does_not_pass_off_the_usage_of_a_third_region_as_orphans),
        cmocka_unit_test(a_region_relearns_its_usage_while_a_third_whose_usage_has_drained_is_down),
        cmocka_unit_test(reports_of_a_lost_generation_of_a_period_count_once),
        cmocka_unit_test(a_steady_customer_is_not_denied_after_relearning),
        cmocka_unit_test(the_usage_of_two_groups_in_a_region_adds_up_once),
        cmocka_unit_test(a_new_region_learns_the_usage_of_a_removed_one_and_that_counts_once_if_it_returns),
        cmocka_unit_test(retired_regions_that_return_to_a_lone_one_count_once_with_what_they_had_not_reported),
        cmocka_unit_test(a_reset_in_a_lone_region_holds_for_one_that_returns),
        cmocka_unit_test(a_lone_region_keeps_the_count_but_no_totals_of_a_cap_that_becomes_strict),
        cmocka_unit_test(a_lone_region_keeps_the_count_of_a_quota_that_becomes_regional),
        cmocka_unit_test(regions_that_a_lone_one_joins_add_their_usage_without_a_mark),
        cmocka_unit_test(a_return_marks_the_counters_whose_record_the_lone_region_has_dropped),
        cmocka_unit_test(a_region_of_weight_0_leaves_out_only_what_it_stored_beside_an_old_node),
        cmocka_unit_test(a_refund_of_unreported_usage_takes_effect_once_in_all_regions),
        cmocka_unit_test(a_refund_counts_if_its_answer_overtakes_an_acknowledgement),
        cmocka_unit_test(a_stream_of_refunds_in_another_region_loses_none),
        cmocka_unit_test(refunds_beyond_the_usage_do_not_pay_for_later_usage),
        cmocka_unit_test(the_remainders_of_earlier_refunds_do_not_pay_for_later_usage),
        cmocka_unit_test(refunds_of_several_rounds_wait_for_a_silent_region),
        cmocka_unit_test(a_refund_outlasts_a_partition_and_a_hand_over),
        cmocka_unit_test(a_region_that_learns_late_of_a_refund_in_a_third_counts_it_once),
        cmocka_unit_test(a_refund_in_a_partition_reaches_the_other_side_from_a_new_owner),
        cmocka_unit_test(a_refund_to_the_previous_window_expires_with_it_in_all_regions),
        cmocka_unit_test(a_release_in_another_region_frees_its_slot_once),
        cmocka_unit_test(a_flood_of_releases_keeps_the_newest),
    };
    choose_defect();
    return cmocka_run_group_tests(tests, NULL, NULL);
}
