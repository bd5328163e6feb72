/* Charge, refund and reset in one limiter. Rules have a period of 100 s, and the tests begin at the start of one. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>

#include <cmocka.h>

#include "limiter/adjust/adjust.h"
#include "limiter/limiter_state.h"
#include "tests/lib/limiter_fixture.h"

#define ANN "user=ann"

static struct fixture fixture;

/* Ten for each user, and twenty for all together. */
static void open_with(enum hr_algorithm algorithm)
{
    const struct fixture_limit limits[] = {{.name = "own", .key = "user", .rule = any_rule(algorithm, 10)},
                                           {.name = "all", .rule = quota(20, HR_YEAR, NULL)}};
    fixture_open_ample(&fixture);
    fixture_load(&fixture, limits, COUNT(limits));
}

static enum hr_err adjust_own(enum hr_adjust_kind kind, uint64_t cost, int64_t age_ns)
{
    struct fixture_request asked;
    fixture_request(ANN, cost, &asked);
    const struct hr_span name = HR_SPAN("own");
    asked.request.limits = &name;
    asked.request.limit_count = 1;
    asked.request.age_ms = (uint64_t)(age_ns / HR_NS_PER_MS);
    return hr_limiter_adjust(fixture.limiter, &asked.request, (struct hr_adjustment){.kind = kind}, fixture.now);
}

static uint64_t own_remaining(void)
{
    return fixture_remaining(&fixture, ANN, "own");
}

static void a_charge_goes_into_debt_and_then_even_cost_zero_is_denied(void **state)
{
    (void)state;
    for (enum hr_algorithm algorithm = 0; algorithm < HR_CONCURRENCY; algorithm++) {
        open_with(algorithm);
        assert_true(fixture_take(&fixture, ANN, 9));
        assert_int_equal(adjust_own(HR_ADJUST_CHARGE, 1, 0), HR_OK);
        assert_true(fixture_take(&fixture, ANN, 0));
        assert_int_equal(adjust_own(HR_ADJUST_CHARGE, 3, 0), HR_OK);
        assert_false(fixture_take(&fixture, ANN, 0));
        fixture_pass(&fixture, MS(fixture.decision.retry_after_ms - 1));
        assert_false(fixture_take(&fixture, ANN, 0));
        fixture_pass(&fixture, MS(1));
        assert_true(fixture_take(&fixture, ANN, 0));
        assert_int_equal(fixture_remaining(&fixture, ANN, "all"), 11);
        fixture_close(&fixture);
    }
}

static void slots_are_not_charged(void **state)
{
    (void)state;
    open_with(HR_CONCURRENCY);
    assert_int_equal(adjust_own(HR_ADJUST_CHARGE, 3, 0), HR_E_NOT_FOUND);
    assert_int_equal(own_remaining(), 10);
    fixture_close(&fixture);
}

static void a_reset_clears_one_key_of_one_limit(void **state)
{
    (void)state;
    for (enum hr_algorithm algorithm = 0; algorithm <= HR_CONCURRENCY; algorithm++) {
        open_with(algorithm);
        assert_true(fixture_take(&fixture, ANN, 10) && fixture_take(&fixture, "user=bob", 4));
        assert_int_equal(adjust_own(HR_ADJUST_CHARGE, 500, 0), algorithm == HR_CONCURRENCY ? HR_E_NOT_FOUND : HR_OK);
        assert_int_equal(adjust_own(HR_ADJUST_RESET, 1, 0), HR_OK);
        assert_int_equal(adjust_own(HR_ADJUST_RESET, 1, 0), HR_E_NOT_FOUND);
        assert_int_equal(own_remaining(), 10);
        assert_int_equal(fixture_remaining(&fixture, "user=bob", "own"), 6);
        assert_int_equal(fixture_remaining(&fixture, ANN, "all"), 6);
        fixture_close(&fixture);
    }
}

static void a_refund_for_an_earlier_period_frees_nothing(void **state)
{
    (void)state;
    for (enum hr_algorithm algorithm = 0; algorithm < HR_CONCURRENCY; algorithm++) {
        int64_t age_ns = algorithm == HR_QUOTA ? DAYS(1) : SECONDS(200);
        open_with(algorithm);
        assert_true(fixture_take(&fixture, ANN, 10));
        fixture_pass(&fixture, age_ns);
        assert_true(fixture_take(&fixture, ANN, 10));
        assert_int_equal(adjust_own(HR_ADJUST_REFUND, 10, age_ns), HR_E_NOT_FOUND);
        assert_int_equal(own_remaining(), 0);
        fixture_close(&fixture);
    }
}

static void a_refund_within_the_period_is_whole(void **state)
{
    (void)state;
    for (enum hr_algorithm algorithm = 0; algorithm < HR_CONCURRENCY; algorithm++) {
        open_with(algorithm);
        assert_true(fixture_take(&fixture, ANN, 10));
        fixture_pass(&fixture, SECONDS(30));
        uint64_t before = own_remaining();
        assert_int_equal(adjust_own(HR_ADJUST_REFUND, 2, SECONDS(30)), HR_OK);
        assert_int_equal(own_remaining(), before + 2);
        fixture_close(&fixture);
    }
}

static void a_sliding_window_credits_the_window_of_the_charge(void **state)
{
    (void)state;
    open_with(HR_SLIDING_WINDOW);
    assert_true(fixture_take(&fixture, ANN, 10));
    fixture_pass(&fixture, SECONDS(150));
    assert_true(fixture_take(&fixture, ANN, 5));
    assert_int_equal(adjust_own(HR_ADJUST_REFUND, 4, SECONDS(150)), HR_OK);
    assert_int_equal(own_remaining(), 2); /* the previous window counts by half */
    fixture_close(&fixture);
}

/* Leaves the only counter as a hand-over does from a clock that is past the next edge. */
static void make_early(enum hr_algorithm algorithm)
{
    struct hr_table_walk walk;
    const struct hr_table *table = &fixture.limiter->table;
    union hr_state *counter = &hr_table_walk(table, (struct hr_table_range){0, UINT64_MAX}, &walk)->state;
    if (algorithm == HR_FIXED_WINDOW) {
        counter->fixed_window = (struct hr_fixed_window){.index = counter->fixed_window.index + 1};
    } else {
        counter->sliding_window = (struct hr_sliding_window){.index = counter->sliding_window.index + 1,
                                                             .previous = counter->sliding_window.current};
    }
}

static void an_early_window_credits_charges_from_both_sides_of_the_hand_over(void **state)
{
    (void)state;
    const enum hr_algorithm algorithms[] = {HR_FIXED_WINDOW, HR_SLIDING_WINDOW};
    for (size_t i = 0; i < COUNT(algorithms); i++) {
        open_with(algorithms[i]);
        fixture_pass(&fixture, SECONDS(50));
        assert_int_equal(adjust_own(HR_ADJUST_CHARGE, 2, 0), HR_OK);
        fixture_pass(&fixture, SECONDS(48));
        make_early(algorithms[i]);
        assert_int_equal(adjust_own(HR_ADJUST_CHARGE, 5, 0), HR_OK);
        const uint64_t before = own_remaining();
        fixture_pass(&fixture, SECONDS(1));
        assert_int_equal(adjust_own(HR_ADJUST_REFUND, 5, SECONDS(1)), HR_OK);
        assert_int_equal(own_remaining(), before + 5);
        (void)adjust_own(HR_ADJUST_REFUND, 2, SECONDS(49));
        assert_int_equal(own_remaining(), 10);
        fixture_close(&fixture);
    }
}

static void a_log_credits_the_entry_of_the_charge(void **state)
{
    (void)state;
    open_with(HR_SLIDING_LOG);
    assert_true(fixture_take(&fixture, ANN, 4));
    fixture_pass(&fixture, MS(5));
    assert_true(fixture_take(&fixture, ANN, 1));
    fixture_pass(&fixture, SECONDS(60));
    assert_true(fixture_take(&fixture, ANN, 5));
    assert_int_equal(adjust_own(HR_ADJUST_REFUND, 4, SECONDS(60)), HR_OK); /* the age is 5 ms off */
    assert_int_equal(own_remaining(), 4);
    fixture_pass(&fixture, SECONDS(40));
    assert_int_equal(own_remaining(), 5);
    fixture_close(&fixture);
}

static uint64_t throttle(const struct hr_limit *limit, const char *key, uint64_t cost)
{
    const struct hr_request request = {.cost = cost};
    assert_int_equal(hr_limiter_throttle_key(fixture.limiter, limit, (struct hr_throttle_key){.text = hr_span_of(key)},
                                             &request, fixture.now, &fixture.decision),
                     HR_OK);
    return fixture.decision.rows[0].remaining;
}

static void a_throttle_key_is_refunded_under_one_rate_and_reset_under_all(void **state)
{
    (void)state;
    const struct hr_limit limits[] = {{.rule = bucket(HR_GCRA, 10, DAYS(1), 10)},
                                      {.rule = window(HR_FIXED_WINDOW, 10, SECONDS(100))},
                                      {.rule = window(HR_SLIDING_LOG, 10, SECONDS(50))}};
    fixture_open_ample(&fixture);
    for (size_t i = 0; i < COUNT(limits); i++) {
        assert_int_equal(throttle(&limits[i], "ann", 7), 3);
        assert_int_equal(throttle(&limits[i], "bob", 7), 3);
        assert_int_equal(hr_limiter_refund_key(fixture.limiter, &limits[i],
                                               (struct hr_throttle_key){HR_SPAN("ann"), false},
                                               &(struct hr_request){.cost = 2}, fixture.now),
                         HR_OK);
        assert_int_equal(throttle(&limits[i], "ann", 0), 5);
    }
    assert_int_equal(hr_limiter_reset_key(fixture.limiter, HR_SPAN("ann"), fixture.now), HR_OK);
    assert_int_equal(hr_limiter_reset_key(fixture.limiter, HR_SPAN("ann"), fixture.now), HR_E_NOT_FOUND);
    for (size_t i = 0; i < COUNT(limits); i++) {
        assert_int_equal(throttle(&limits[i], "ann", 0), 10);
        assert_int_equal(throttle(&limits[i], "bob", 0), 3);
    }
    fixture_close(&fixture);
}

static void a_key_of_any_period_keeps_what_it_has_spent(void **state)
{
    (void)state;
    const struct hr_limit daily = {.rule = bucket(HR_GCRA, 10, DAYS(1), 10)},
                          weekly = {.rule = bucket(HR_GCRA, 20, DAYS(7), 20)};
    const struct hr_throttle_key key = {HR_SPAN("ann"), true};
    const struct hr_request three = {.cost = 3};
    fixture_open_ample(&fixture);
    assert_int_equal(hr_limiter_throttle_key(fixture.limiter, &daily, key, &three, fixture.now, &fixture.decision),
                     HR_OK);
    assert_int_equal(throttle(&daily, "ann", 1), 6);
    assert_int_equal(hr_limiter_throttle_key(fixture.limiter, &weekly, key, &three, fixture.now, &fixture.decision),
                     HR_OK);
    assert_int_equal(fixture.decision.rows[0].remaining, 13);
    assert_int_equal(hr_limiter_reset_key(fixture.limiter, key.text, fixture.now), HR_OK);
    assert_int_equal(throttle(&weekly, "ann", 0), 20);
    fixture_close(&fixture);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_charge_goes_into_debt_and_then_even_cost_zero_is_denied),
        cmocka_unit_test(slots_are_not_charged),
        cmocka_unit_test(a_reset_clears_one_key_of_one_limit),
        cmocka_unit_test(a_refund_for_an_earlier_period_frees_nothing),
        cmocka_unit_test(a_refund_within_the_period_is_whole),
        cmocka_unit_test(a_sliding_window_credits_the_window_of_the_charge),
        cmocka_unit_test(an_early_window_credits_charges_from_both_sides_of_the_hand_over),
        cmocka_unit_test(a_log_credits_the_entry_of_the_charge),
        cmocka_unit_test(a_throttle_key_is_refunded_under_one_rate_and_reset_under_all),
        cmocka_unit_test(a_key_of_any_period_keeps_what_it_has_spent),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
