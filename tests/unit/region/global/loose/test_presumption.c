/* Loose caps: what is presumed for silent regions, how it denies, and when it is given back. */
#include "limiter/fallback/late_charge.h"
#include "limiter/persist/merge.h"
#include "tests/lib/arrivals.h"
#include "tests/lib/chosen_defect.h"
#include "tests/unit/region/global/loose/world.h"

static void start_with(struct hr_rule rule, enum hr_on_partition on_partition)
{
    start(rule);
    world.limit.on_partition = on_partition;
    reload();
}

static void spend_before_the_cut(uint64_t in_a, uint64_t in_b, uint64_t in_c)
{
    assert_int_equal(take(A, in_a) + take(B, in_b) + take(C, in_c), in_a + in_b + in_c);
    run_ms(5000);
    cut();
}

/* The regions that a region reaches, itself included. All have weight 1. */
static void set_side(uint32_t r, uint8_t regions)
{
    uint64_t weight = (uint64_t)__builtin_popcount(regions);
    pool(r)->side = (struct hr_usage_side){regions, weight, REGIONS - weight, (uint8_t)(7 & ~regions)};
}

static void hand_over_a(void)
{
    struct fixture next;
    struct hr_usage_side side = pool(A)->side;
    open_region(&next, three(A));
    copy_through_segment(&world.regions[A], &next, 0);
    hr_usage_pool_of(next.limiter)->side = side;
    replace_owner_of_a(&next);
}

static bool is_presumed(uint32_t r)
{
    return hr_decision_is_presumed(&world.regions[r].decision);
}

/* What a side admits of a bucket at this level before it presumes. */
static uint64_t undivided(uint64_t level)
{
    const struct hr_rule *rule = &world.limit.rule;
    const bool is_exempt = world.limit.on_partition == HR_PARTITION_OBSERVED && hr_algorithm_is_bucket(rule->algorithm);
    return is_exempt ? rule->capacity * 85 / 100 - level : 0;
}

/* What it admits in all, if its share is so many twelfths. */
static uint64_t admissible(uint64_t level, uint64_t twelfths)
{
    return undivided(level) + ((world.limit.rule.capacity - level - undivided(level)) * twelfths + 11) / 12;
}

static void observed_gives_a_customer_of_one_region_all_that_is_left(void **state)
{
    (void)state;
    for (int i = 0; i < 2 * ALGORITHM_COUNT; i++) {
        uint64_t before = i % 2 == 0 ? 0 : 30;
        start_with(slow(i / 2, 120), HR_PARTITION_OBSERVED);
        spend_before_the_cut(before, 0, 0);
        assert_int_equal(take(A, 200), 120 - before);
        assert_false(is_presumed(A));
        /* A new key is whole on each side. */
        assert_int_equal(take(B, 200), before == 0 ? 120 : i / 2 == HR_CONCURRENCY ? 80 : admissible(30, 8));
        heal();
        assert_remaining(0);
        finish();
    }
}

static void observed_holds_a_customer_of_all_regions_to_the_limit(void **state)
{
    (void)state;
    for (int algorithm = 0; algorithm < ALGORITHM_COUNT; algorithm++) {
        start_with(slow(algorithm, 120), HR_PARTITION_OBSERVED);
        spend_before_the_cut(10, 10, 10);
        assert_in_range(take(A, 200), admissible(30, 4), admissible(30, 4) + (algorithm == HR_CONCURRENCY));
        assert_in_range(take(B, 200), admissible(30, 8), admissible(30, 8) + (algorithm == HR_CONCURRENCY));
        finish();
    }
}

static void observed_keeps_the_fraction_from_before_the_cut_even_at_a_new_owner(void **state)
{
    (void)state;
    for (int algorithm = 0; algorithm < HR_CONCURRENCY; algorithm++) {
        start_with(slow(algorithm, 200), HR_PARTITION_OBSERVED);
        spend_before_the_cut(30, 10, 0);
        assert_int_equal(take(A, 60), 60);
        hand_over_a();
        assert_int_equal(take(A, 200), undivided(40) + (160 - undivided(40)) * 3 / 4 - 60);
        assert_int_equal(take(B, 200), admissible(40, 8)); /* its weight is more than its fraction */
        finish();
    }
}

/* The periods in which the others were last heard are over before the cut is noticed. */
static void observed_holds_the_rate_of_short_periods_through_a_long_cut(void **state)
{
    (void)state;
    for (int algorithm = 0; algorithm <= HR_SLIDING_LOG; algorithm++) {
        start_with(hr_algorithm_is_bucket((enum hr_algorithm)algorithm)
                       ? bucket((enum hr_algorithm)algorithm, 180, SECONDS(1), 180)
                       : window((enum hr_algorithm)algorithm, 180, SECONDS(1)),
                   HR_PARTITION_OBSERVED);
        (void)offer(5, 40);
        world.is_cut = true;
        (void)offer(5, 2);
        cut();
        (void)offer(5, 2);
        run_ms(3000);
        if (hr_algorithm_is_bucket((enum hr_algorithm)algorithm)) {
            (void)offer(5, 8); /* A is offered 20 a second too many, so it reaches 85 % after this time */
        }
        assert_in_range(offer(5, 20), 3300, 4200); /* the limit is 3,600; `whole` admits twice that */
        finish();
    }
}

static void a_denial_by_presumed_usage_is_marked_and_waits_seconds(void **state)
{
    (void)state;
    for (int i = 0; i < 2 * ALGORITHM_COUNT; i++) {
        start_with(slow(i / 2, 120), i % 2 == 0 ? HR_PARTITION_SHARE : HR_PARTITION_OBSERVED);
        spend_before_the_cut(10, 10, 10);
        const uint64_t admitted = admissible(30, 4), left = 90 - admitted;
        assert_in_range(take(A, admitted + 10), admitted, admitted + 1);
        for (uint64_t cost = 1; cost < left; cost += left - 2) {
            assert_false(fixture_peek(&world.regions[A], ANN, cost));
            assert_true(is_presumed(A));
            assert_int_equal(world.regions[A].decision.retry_after_ms, 2000);
            assert_int_equal(world.regions[A].decision.rows[0].reset_after_ms, 2000);
        }
        assert_false(fixture_take(&world.regions[A], ANN, left + 1)); /* known usage alone denies this */
        assert_false(is_presumed(A));
        assert_true(world.regions[A].decision.retry_after_ms > 2000);
        finish();
    }
}

static void no_denial_below_the_rate_looks_real_while_presumed_usage_expires(void **state)
{
    (void)state;
    for (int run = 0; run < 12 * (HR_SLIDING_LOG + 1); run++) {
        int algorithm = run / 12, cut_s = 4 + run % 12;
        uint64_t denied = 0;
        start(hr_algorithm_is_bucket((enum hr_algorithm)algorithm)
                  ? bucket((enum hr_algorithm)algorithm, 10, SECONDS(1), 20)
                  : window((enum hr_algorithm)algorithm, 50, SECONDS(5)));
        cut();
        for (int i = 0; i < 8 * 30; i++) { /* 80 % of the rate */
            if (i == 8 * 2) {
                hand_over_a();
            } else if (i == 8 * cut_s) {
                heal();
            }
            bool is_admitted = take(A, 1) == 1;
            assert_true(is_admitted || is_presumed(A));
            denied += !is_admitted;
            run_ms(125);
        }
        assert_true(denied > 0);
        finish();
    }
}

static void b_returns_to_a(void)
{
    world.is_cut = false;
    world.silence_ns = SECONDS(3);
    for (int step = 0; step < 2; step++) {
        scan(A, (struct hr_usage_scan){.is_healed = step == 1});
        scan(B, (struct hr_usage_scan){.is_healed = step == 1});
        run_ms(100); /* reports arrive before the sides change */
        set_side(A, 1 << A | 1 << B);
        set_side(B, 1 << A | 1 << B);
    }
}

static void a_region_that_returns_is_settled_while_a_third_stays_down(void **state)
{
    (void)state;
    for (int i = 0; i < 2 * ALGORITHM_COUNT; i++) {
        start(slow(i / 2, 300));
        world.is_c_down = true;
        set_side(A, 1 << A | 1 << B);
        set_side(B, 1 << A | 1 << B);
        assert_int_equal(take(A, 40), 40);
        run_ms(5000);
        world.is_cut = true;
        set_side(A, 1 << A);
        set_side(B, 1 << B);
        assert_int_equal(take(A, 10) + take(B, 50), 60);
        if (i % 2 == 1) {
            hand_over_a();
        }
        b_returns_to_a();
        assert_int_equal(fixture_remaining(&world.regions[A], ANN, "l"), 300 - 100 * 3 / 2);
        assert_int_equal(fixture_remaining(&world.regions[B], ANN, "l"), 300 - 100 * 3 / 2);
        world.is_c_down = false;
        world.cut_at = world.regions[A].now.steady - SECONDS(6);
        heal();
        assert_remaining(200);
        finish();
    }
}

static void a_region_that_fell_silent_later_does_not_inherit_what_was_presumed(void **state)
{
    (void)state;
    for (int algorithm = 0; algorithm < HR_CONCURRENCY; algorithm++) {
        start(slow(algorithm, 300));
        world.is_cut = true;
        set_side(A, 1 << A | 1 << C);
        assert_int_equal(take(A, 100), 100);
        world.is_c_down = true;
        set_side(A, 1 << A);
        assert_int_equal(take(A, 10), 10);
        b_returns_to_a();
        assert_int_equal(fixture_remaining(&world.regions[A], ANN, "l"), 300 - 110 - 10 / 2);
        finish();
    }
}

static void a_log_gives_back_no_real_unit_for_what_was_presumed_anew(void **state)
{
    (void)state;
    struct hr_rule rule = slow(HR_SLIDING_LOG, 300);
    rule.period_ns = SECONDS(20);
    start(rule);
    world.is_cut = world.is_c_down = true;
    set_side(A, 1 << A);
    assert_int_equal(take(A, 2), 2);
    run_ms(1000);
    b_returns_to_a();
    run_ms(10000);
    assert_int_equal(take(A, 1), 1);
    world.is_c_down = false;
    heal();
    assert_int_equal(fixture_remaining(&world.regions[A], ANN, "l"), 300 - 3);
    run_ms(12000);
    assert_int_equal(fixture_remaining(&world.regions[A], ANN, "l"), 300 - 1);
    finish();
}

static void a_returning_owner_brings_no_presumed_usage_back(void **state)
{
    (void)state;
    for (int algorithm = 0; algorithm < HR_CONCURRENCY; algorithm++) {
        struct fixture *a = &world.regions[A];
        struct hr_range_cursor cursor;
        struct hr_counter_snapshot snapshot;
        struct hr_lease_snapshot lease;
        start(slow(algorithm, 300));
        cut();
        assert_int_equal(take(A, 10), 10);
        hr_range_cursor_init(&cursor, ALL_IDS);
        assert_int_equal(hr_limiter_range_next(a->limiter, &cursor, HR_RANGE_EXACT, a->now, &snapshot, &lease),
                         HR_RANGE_COUNTER);
        heal();
        for (int round = 0; round < 2; round++) {
            assert_int_equal(receive_returned(a->limiter, &snapshot, 0, false, a->now), HR_OK);
            run_ms(5000);
            assert_int_equal(fixture_remaining(a, ANN, "l"), 290);
            assert_int_equal(fixture_remaining(&world.regions[B], ANN, "l"), 290);
        }
        finish();
    }
}

/* The other regions are lost, and this one restarts alone before it has given back what it presumed for them. */
static void a_region_that_is_alone_takes_no_presumed_usage_in(void **state)
{
    (void)state;
    for (int algorithm = 0; algorithm < HR_CONCURRENCY; algorithm++) {
        struct fixture lone;
        start(slow(algorithm, 300));
        cut();
        assert_int_equal(take(A, 10), 10);
        open_region(&lone, (struct hr_usage_regions){1, 0, {11}, false});
        lone.now = world.regions[A].now;
        copy_through_segment(&world.regions[A], &lone, 0);
        assert_int_equal(fixture_remaining(&lone, ANN, "l"), 290);
        fixture_close(&lone);
        finish();
    }
}

/* Cuts A off, and books there 10 units of a log of 300 a minute that the fallback admitted 59 s ago. */
static void cut_and_charge_late(void)
{
    static struct hr_touches touches;
    struct fixture *a = &world.regions[A];
    struct fixture_request request;
    struct hr_rule rule = slow(HR_SLIDING_LOG, 300);
    rule.period_ns = SECONDS(60);
    start(rule);
    cut();
    fixture_request(ANN, 1, &request);
    assert_int_equal(hr_limiter_touches(a->limiter, &request.request, &touches), HR_OK);
    const struct hr_counter counter = hr_touch_counter(&touches.at[0]);
    const struct hr_late_charge charge = {.units = 10, .since = a->now.steady - SECONDS(59)};
    assert_int_equal(hr_limiter_book_charge(a->limiter, counter, (struct hr_id128){1, 1}, charge, a->now), HR_OK);
}

/* The charge has expired when the cut ends, and the later usage has not. */
static void a_late_charge_in_a_cut_gives_back_no_real_unit(void **state)
{
    (void)state;
    cut_and_charge_late();
    assert_int_equal(take(A, 30), 30);
    run_ms(2000);
    heal();
    assert_int_equal(fixture_remaining(&world.regions[A], ANN, "l"), 300 - 30);
    finish();
}

/* What was presumed for the charge is alone in its entry, which is 30 s older than that of the real units. */
static void a_late_charge_in_a_cut_makes_no_real_unit_expire_early(void **state)
{
    (void)state;
    cut_and_charge_late();
    run_ms(30000);
    assert_int_equal(take(A, 30), 30);
    heal();
    assert_int_equal(fixture_remaining(&world.regions[A], ANN, "l"), 300 - 30);
    run_ms(59000);
    assert_int_equal(fixture_remaining(&world.regions[A], ANN, "l"), 300 - 30);
    run_ms(1000);
    assert_int_equal(fixture_remaining(&world.regions[A], ANN, "l"), 300);
    finish();
}

static uint64_t left_in(uint32_t r)
{
    return fixture_remaining(&world.regions[r], ANN, "l");
}

static void observed_serves_a_customer_who_moves_and_divides_a_greedy_one(void **state)
{
    (void)state;
    start_with(bucket(HR_TOKEN_BUCKET, 1, SECONDS(1), 20), HR_PARTITION_OBSERVED);
    spend_before_the_cut(0, 15, 0);
    for (int i = 0; i < 60; i++) {
        assert_int_equal(take(A, 1), 1);
        run_ms(1250);
    }

    uint64_t admitted = 0;
    (void)take(A, 20);
    for (int second = 0; second < 60; second++) {
        run_ms(1000);
        admitted += take(A, 2);
    }
    assert_in_range(admitted, 19, 21);
    finish();
}

static void a_refund_returns_presumed_units_only_near_the_limit(void **state)
{
    (void)state;
    start_with(bucket(HR_TOKEN_BUCKET, 1, SECONDS(1), 100), HR_PARTITION_OBSERVED);
    spend_before_the_cut(0, 50, 0);
    (void)take(A, left_in(A) - 15 + 4); /* the last four count three times */
    assert_int_equal(left_in(A), 3);
    assert_true(refund(A, 1));
    assert_int_equal(left_in(A), 6);

    run_ms(30000); /* six presumed units remain */
    assert_int_equal(take(A, 2), 2);
    assert_true(refund(A, 2));
    assert_int_equal(left_in(A), 36);
    finish();
}

static void a_returning_region_adds_no_presumption_far_from_the_limit(void **state)
{
    (void)state;
    start_with(bucket(HR_TOKEN_BUCKET, 1, SECONDS(1), 100), HR_PARTITION_OBSERVED);
    spend_before_the_cut(0, 0, 50);
    world.is_c_down = true;
    set_side(B, 1 << B);
    (void)take(A, 100);
    run_ms(70000);
    assert_int_equal(take(B, 30), 30);
    const uint64_t before = left_in(A);
    b_returns_to_a();
    assert_in_range(left_in(A), before - 20, before - 19); /* ten of the 30 were presumed */
    finish();
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(observed_gives_a_customer_of_one_region_all_that_is_left),
        cmocka_unit_test(observed_holds_a_customer_of_all_regions_to_the_limit),
        cmocka_unit_test(observed_keeps_the_fraction_from_before_the_cut_even_at_a_new_owner),
        cmocka_unit_test(observed_holds_the_rate_of_short_periods_through_a_long_cut),
        cmocka_unit_test(a_denial_by_presumed_usage_is_marked_and_waits_seconds),
        cmocka_unit_test(no_denial_below_the_rate_looks_real_while_presumed_usage_expires),
        cmocka_unit_test(a_region_that_returns_is_settled_while_a_third_stays_down),
        cmocka_unit_test(a_region_that_fell_silent_later_does_not_inherit_what_was_presumed),
        cmocka_unit_test(a_log_gives_back_no_real_unit_for_what_was_presumed_anew),
        cmocka_unit_test(a_region_that_is_alone_takes_no_presumed_usage_in),
        cmocka_unit_test(a_returning_owner_brings_no_presumed_usage_back),
        cmocka_unit_test(a_late_charge_in_a_cut_gives_back_no_real_unit),
        cmocka_unit_test(a_late_charge_in_a_cut_makes_no_real_unit_expire_early),
        cmocka_unit_test(observed_serves_a_customer_who_moves_and_divides_a_greedy_one),
        cmocka_unit_test(a_refund_returns_presumed_units_only_near_the_limit),
        cmocka_unit_test(a_returning_region_adds_no_presumption_far_from_the_limit),
    };
    choose_defect();
    return cmocka_run_group_tests(tests, NULL, NULL);
}
