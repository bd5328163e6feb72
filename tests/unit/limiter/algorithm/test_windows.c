/* Fixed and sliding windows: against their definitions in random runs, at their boundaries, and at the bounds of
 * numbers. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>

#include <cmocka.h>

#include "base/rng.h"
#include "limiter/algorithm/algorithm.h"
#include "tests/lib/history.h"
#include "tests/lib/limiter_fixture.h"

#define AT(instant) (&(struct hr_context){.now.steady = (instant)})

static const struct {
    uint64_t n;
    hr_ns period_ns, step_ns;
} windows[] = {
    {1, SECONDS(1), MS(200)},
    {10, SECONDS(1), MS(50)},
    {100, SECONDS(60), MS(300)},
    {3, 7, 1},
    {1000, 1, 1},
    {5, DAYS(366), DAYS(40)},
    {60, SECONDS(3600), SECONDS(100)},
    {17, 1000003, 30000},
    {HR_COST_MAX, SECONDS(1), 1000},
};

static void run_windows(enum hr_algorithm algorithm, uint64_t seed)
{
    struct hr_rng rng = {seed};
    print_message("seed %llu\n", (unsigned long long)seed);
    for (size_t i = 0; i < 30 * COUNT(windows); i++) {
        size_t row = i % COUNT(windows);
        uint64_t costs = windows[row].n < 12 ? windows[row].n : windows[row].n / 3;
        struct history_run run = {
            .rule = window(algorithm, windows[row].n, windows[row].period_ns),
            .start = i % 3 == 0 ? 0 : SECONDS(FIXTURE_START_S) + (hr_ns)hr_rng_below(&rng, 1000000007),
            .step_ns = windows[row].step_ns,
            .cost_max = 1 + hr_rng_below(&rng, costs),
            .steps = 256,
            .seed = hr_rng_next(&rng),
        };
        history_run(&run);
    }
}

static void a_fixed_window_follows_from_its_definition(void **state)
{
    (void)state;
    run_windows(HR_FIXED_WINDOW, 1);
}

static void a_sliding_window_follows_from_its_definition(void **state)
{
    (void)state;
    run_windows(HR_SLIDING_WINDOW, 2);
}

static void fixed_windows_begin_at_multiples_of_the_period_in_unix_time(void **state)
{
    (void)state;
    struct hr_rule rule = window(HR_FIXED_WINDOW, 1, SECONDS(60));
    hr_ns boundary = SECONDS(1700000040); /* 60 x 28333334 */
    union hr_state counter = {.fixed_window = {.index = 0}};
    static const struct {
        hr_ns from_boundary;
        bool fits;
    } asks[] = {{-SECONDS(60), true}, {-SECONDS(30), false}, {-1, false}, {0, true}, {1, false}, {SECONDS(60), true}};
    for (size_t i = 0; i < COUNT(asks); i++) {
        hr_state_advance(&counter, &rule, AT(boundary + asks[i].from_boundary));
        bool fits = hr_state_fits(&counter, &rule, 1, AT(0));
        if (fits != asks[i].fits) {
            fail_msg("ask %zu", i);
        }
        if (fits) {
            hr_state_take(&counter, &rule, 1, (struct hr_grant){.is_saved = false}, AT(0));
        }
    }
}

/* N = 10 and all of it spent in the window before: a fraction f into the next, floor(10 f) are free. */
static void the_window_before_weighs_less_as_this_one_goes_on(void **state)
{
    (void)state;
    struct hr_rule rule = window(HR_SLIDING_WINDOW, 10, 1000);
    for (hr_ns elapsed = 0; elapsed <= 1000; elapsed++) {
        union hr_state counter = {.sliding_window = {.index = 0}};
        hr_state_advance(&counter, &rule, AT(500));
        hr_state_take(&counter, &rule, 10, (struct hr_grant){.is_saved = false}, AT(0));
        hr_state_advance(&counter, &rule, AT(1000 + elapsed));
        assert_int_equal(hr_state_remaining(&counter, &rule, AT(1000 + elapsed)), elapsed / 100);
    }
}

static void no_window_overflows_at_the_bounds_of_every_number(void **state)
{
    (void)state;
    static const hr_ns periods[] = {1, 3, HR_PERIOD_NS_MAX}, instants[] = {0, HR_TIME_NS_MAX};
    for (size_t i = 0; i < 2 * COUNT(periods); i++) {
        struct hr_rule rule = window(HR_SLIDING_WINDOW, HR_COST_MAX, periods[i / 2]);
        hr_ns now = instants[i % 2];
        union hr_state sliding = {.sliding_window = {.index = now / periods[i / 2], .previous = HR_COST_MAX}};
        hr_state_advance(&sliding, &rule, AT(now));
        uint64_t room = hr_state_remaining(&sliding, &rule, AT(now));
        assert_true(hr_state_fits(&sliding, &rule, room, AT(now)));
        assert_false(hr_state_fits(&sliding, &rule, room + 1, AT(now)));
        if (room > 0) {
            hr_state_take(&sliding, &rule, room, (struct hr_grant){.is_saved = false}, AT(0));
        }
        assert_true(hr_state_retry_ms(&sliding, &rule, HR_COST_MAX, AT(now)) > 0);
        assert_true(hr_state_reset_ms(&sliding, &rule, AT(now)) > 0);
        rule.algorithm = HR_FIXED_WINDOW;
        union hr_state fixed = {.fixed_window = {.index = 0}};
        hr_state_advance(&fixed, &rule, AT(now));
        hr_state_take(&fixed, &rule, HR_COST_MAX, (struct hr_grant){.is_saved = false}, AT(0));
        assert_false(hr_state_fits(&fixed, &rule, 1, AT(0)));
        assert_true(hr_state_reset_ms(&fixed, &rule, AT(now)) > 0);
    }
}

/* N was lowered below what is spent: nothing is left, nothing wraps around, and the wait is a true one. */
static void a_window_that_is_overspent_waits_as_long_as_it_must(void **state)
{
    (void)state;
    struct hr_rule lowered = window(HR_SLIDING_WINDOW, 10, 1000 * HR_NS_PER_MS);
    hr_ns now = SECONDS(FIXTURE_START_S) + MS(250);
    union hr_state counter = {.sliding_window = {.index = FIXTURE_START_S, .previous = 40, .current = 25}};
    assert_int_equal(hr_state_remaining(&counter, &lowered, AT(now)), 0);
    for (uint64_t cost = 1; cost <= 10; cost++) {
        int64_t retry_ms = hr_state_retry_ms(&counter, &lowered, cost, AT(now));
        hr_ns after = now + MS(retry_ms), before = after - MS(1);
        union hr_state then = counter, sooner = counter;
        hr_state_advance(&then, &lowered, AT(after));
        hr_state_advance(&sooner, &lowered, AT(before));
        assert_true(hr_state_fits(&then, &lowered, cost, AT(after)));
        assert_false(hr_state_fits(&sooner, &lowered, cost, AT(before)));
    }
}

/* A counter of 10 a minute with 4 spent at `saved_at`, which arrives at once where the clock shows `now`. */
static union hr_state moved(const struct hr_rule *rule, hr_ns saved_at, hr_ns now)
{
    const struct hr_algorithm_ops *ops = hr_algorithm(rule->algorithm);
    union hr_state counter = {.sliding_window = {0}};
    struct hr_counter_snapshot snapshot = {0};
    hr_state_advance(&counter, rule, AT(saved_at));
    ops->take(&counter, rule, 4, (struct hr_grant){0}, AT(saved_at));
    ops->save(&counter, rule, AT(saved_at), &snapshot);
    ops->restore(&counter, rule, &(struct hr_restoring){&snapshot, *rule, now, saved_at}, AT(now));
    return counter;
}

static uint64_t spent_at(union hr_state counter, const struct hr_rule *rule, hr_ns now)
{
    hr_state_advance(&counter, rule, AT(now));
    return hr_state_spent(&counter, rule, AT(now));
}

static void a_window_keeps_its_number_under_a_clock_that_is_ahead(void **state)
{
    (void)state;
    const struct hr_rule fixed = window(HR_FIXED_WINDOW, 10, SECONDS(60));
    const struct hr_rule sliding = window(HR_SLIDING_WINDOW, 10, SECONDS(60));
    assert_int_equal(spent_at(moved(&fixed, SECONDS(599), SECONDS(601)), &fixed, SECONDS(601)), 0);
    assert_int_equal(spent_at(moved(&sliding, SECONDS(599), SECONDS(601)), &sliding, SECONDS(630)), 2);
}

static void a_window_keeps_its_number_under_a_clock_that_is_behind(void **state)
{
    (void)state;
    const struct hr_rule fixed = window(HR_FIXED_WINDOW, 10, SECONDS(60));
    const struct hr_rule sliding = window(HR_SLIDING_WINDOW, 10, SECONDS(60));
    union hr_state counter = moved(&fixed, SECONDS(601), SECONDS(599));
    assert_int_equal(spent_at(counter, &fixed, SECONDS(599)), 4);
    assert_int_equal(spent_at(counter, &fixed, SECONDS(659)), 4);
    assert_int_equal(spent_at(counter, &fixed, SECONDS(660)), 0);
    assert_int_equal(hr_state_retry_ms(&counter, &fixed, 8, AT(SECONDS(599))), 61000);
    counter = moved(&sliding, SECONDS(601), SECONDS(599));
    assert_int_equal(spent_at(counter, &sliding, SECONDS(599)), 4);
    assert_int_equal(spent_at(counter, &sliding, SECONDS(659)), 4);
    assert_int_equal(spent_at(counter, &sliding, SECONDS(690)), 2);
    assert_int_equal(hr_state_retry_ms(&counter, &sliding, 8, AT(SECONDS(599))), 91000);
    assert_int_equal(hr_state_reset_ms(&counter, &sliding, AT(SECONDS(599))), 121000);
}

static void an_early_window_keeps_a_late_charge_of_the_present_one(void **state)
{
    (void)state;
    const struct hr_rule sliding = window(HR_SLIDING_WINDOW, 10, SECONDS(60));
    union hr_state counter = moved(&sliding, SECONDS(601), SECONDS(599));
    hr_state_backdate(&counter, &sliding, 2, SECONDS(598), AT(SECONDS(599)));
    assert_int_equal(spent_at(counter, &sliding, SECONDS(630)), 4);
    hr_state_backdate(&counter, &sliding, 2, SECONDS(539), AT(SECONDS(599)));
    assert_int_equal(spent_at(counter, &sliding, SECONDS(630)), 3);
}

static void a_window_from_a_distant_clock_becomes_the_current_one(void **state)
{
    (void)state;
    const struct hr_rule fixed = window(HR_FIXED_WINDOW, 10, SECONDS(60));
    assert_int_equal(spent_at(moved(&fixed, SECONDS(599), SECONDS(659)), &fixed, SECONDS(659)), 4);
    assert_int_equal(spent_at(moved(&fixed, SECONDS(659), SECONDS(599)), &fixed, SECONDS(600)), 0);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_fixed_window_follows_from_its_definition),
        cmocka_unit_test(a_sliding_window_follows_from_its_definition),
        cmocka_unit_test(fixed_windows_begin_at_multiples_of_the_period_in_unix_time),
        cmocka_unit_test(the_window_before_weighs_less_as_this_one_goes_on),
        cmocka_unit_test(no_window_overflows_at_the_bounds_of_every_number),
        cmocka_unit_test(a_window_that_is_overspent_waits_as_long_as_it_must),
        cmocka_unit_test(a_window_keeps_its_number_under_a_clock_that_is_ahead),
        cmocka_unit_test(a_window_keeps_its_number_under_a_clock_that_is_behind),
        cmocka_unit_test(an_early_window_keeps_a_late_charge_of_the_present_one),
        cmocka_unit_test(a_window_from_a_distant_clock_becomes_the_current_one),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
