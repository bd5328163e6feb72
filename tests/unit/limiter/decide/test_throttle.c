/* Throttle: how counters are named, how many rates there can be, and what is saved. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdio.h>

#include <cmocka.h>

#include "limiter/decide/part.h"
#include "limiter/decide/throttle_key.h"
#include "limiter/persist/range.h"
#include "limiter/persist/save.h"
#include "tests/lib/arrivals.h"
#include "tests/lib/limiter_fixture.h"

static const struct hr_limiter_sizes node_sizes = {
    .counters_max = 200000, .log_blocks_max = 16, .limits_max = HR_LIMITS_MAX, .saves = true};

static enum hr_err try_throttle(struct fixture *fixture, const char *key, struct hr_rule rule)
{
    const struct hr_limit limit = {.name = HR_SPAN("throttle"), .rule = rule};
    const struct hr_request request = {.cost = 1};
    return hr_limiter_throttle_key(fixture->limiter, &limit, (struct hr_throttle_key){.text = hr_span_of(key)},
                                   &request, fixture->now, &fixture->decision);
}

static bool throttle(struct fixture *fixture, const char *key, struct hr_rule rule)
{
    assert_int_equal(try_throttle(fixture, key, rule), HR_OK);
    return fixture->decision.allowed;
}

static struct hr_rule daily(uint64_t n)
{
    return bucket(HR_TOKEN_BUCKET, n, DAYS(1), n);
}

static void period_and_algorithm_are_part_of_the_name(void **state)
{
    (void)state;
    struct fixture fixture;
    uint32_t passed = 0;
    fixture_open_ample(&fixture);
    for (int round = 0; round < 12; round++) {
        passed += throttle(&fixture, "k", bucket(HR_TOKEN_BUCKET, 3, SECONDS(3600), 3));
        assert_true(throttle(&fixture, "k", bucket(HR_TOKEN_BUCKET, 10, SECONDS(1), 10)));
        assert_true(throttle(&fixture, "k", window(HR_FIXED_WINDOW, 12, SECONDS(3600))));
        fixture_pass(&fixture, MS(300));
    }
    assert_int_equal(passed, 3);
    assert_false(throttle(&fixture, "k", bucket(HR_GCRA, 3, SECONDS(3600), 3)));
    assert_int_equal(fixture.decision.rows[0].counter.hi >> 52,
                     hr_limiter_inline_counter(fixture.limiter, HR_SPAN("k")).hi >> 52);
    fixture_close(&fixture);
}

/* Uses new rates until one is refused, and returns how many worked. */
static uint32_t use_rates(struct fixture *fixture, uint64_t first, uint64_t spent)
{
    for (uint32_t i = 0;; i++) {
        char key[16];
        (void)snprintf(key, sizeof(key), "k%u", i);
        enum hr_err err = try_throttle(fixture, key, daily(first + i));
        if (err != HR_OK) {
            assert_int_equal(err, HR_E_TOO_MANY);
            return i;
        }
        assert_int_equal(fixture->decision.rows[0].remaining, first + i - spent);
    }
}

static void fifty_thousand_rates_work_and_idle_ones_are_reused(void **state)
{
    (void)state;
    struct fixture fixture;
    fixture_open(&fixture, node_sizes);
    uint32_t count = use_rates(&fixture, 100, 1);
    assert_true(count >= 57000);
    for (uint64_t n = 1; n <= 3; n++) {
        const struct fixture_limit limit = {.name = "users", .key = "user", .rule = daily(n)};
        fixture_load(&fixture, &limit, 1);
        assert_true(fixture_take(&fixture, "user=ann", 1));
        fixture_sweep(&fixture);
    }
    assert_int_equal(use_rates(&fixture, 100, 2), count);
    fixture_pass(&fixture, DAYS(1));
    for (int pass = 0; pass < 3; pass++) {
        fixture_sweep(&fixture);
    }
    assert_int_equal(use_rates(&fixture, 100000, 1), count);
    fixture_close(&fixture);
}

static void a_counter_survives_a_restart(void **state)
{
    (void)state;
    for (enum hr_algorithm algorithm = HR_TOKEN_BUCKET; algorithm <= HR_SLIDING_LOG; algorithm++) {
        struct fixture before, after;
        struct hr_counter_snapshot snapshot;
        fixture_open(&before, node_sizes);
        fixture_open(&after, node_sizes);
        assert_true(throttle(&before, "k", any_rule(algorithm, 1)));
        assert_true(hr_limiter_next_changed(before.limiter, before.now, &snapshot));
        assert_int_equal(receive_counter(after.limiter, HR_FROM_STORE, &snapshot, 0, after.now), HR_OK);
        assert_false(throttle(&after, "k", any_rule(algorithm, 1)));
        fixture_close(&before);
        fixture_close(&after);
    }
}

static void a_counter_from_an_older_node_still_counts(void **state)
{
    (void)state;
    struct fixture fixture;
    struct hr_counter_snapshot snapshot;
    fixture_open(&fixture, node_sizes);
    assert_true(throttle(&fixture, "other", daily(1)));
    assert_true(hr_limiter_next_changed(fixture.limiter, fixture.now, &snapshot));
    snapshot.id = hr_limiter_inline_counter(fixture.limiter, HR_SPAN("k"));
    assert_int_equal(receive_counter(fixture.limiter, HR_FROM_HANDOVER, &snapshot, 0, fixture.now), HR_OK);
    assert_true(throttle(&fixture, "k", any_rule(HR_TOKEN_BUCKET, 1)));
    assert_false(throttle(&fixture, "k", daily(1)));
    fixture_close(&fixture);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(period_and_algorithm_are_part_of_the_name),
        cmocka_unit_test(fifty_thousand_rates_work_and_idle_ones_are_reused),
        cmocka_unit_test(a_counter_survives_a_restart),
        cmocka_unit_test(a_counter_from_an_older_node_still_counts),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
