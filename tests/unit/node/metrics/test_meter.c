/* The meter, and the stats that it keeps, over a real limiter. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdlib.h>

#include <cmocka.h>

#include "limiter/limiter_state.h"
#include "node/metrics/meter.h"
#include "tests/lib/limiter_fixture.h"

struct metered {
    struct fixture fixture;
    struct hr_observers observers;
    struct hr_meter meter;
    struct hr_params params;
};

static int open_meter(void **state)
{
    struct metered *m = *state = calloc(1, sizeof(*m));
    assert_non_null(m);
    fixture_open_ample(&m->fixture);
    hr_meter_init(&m->meter, &(struct hr_meter_config){.is_on = true}, &(struct hr_bump){0});
    hr_meter_start(&m->meter, &m->observers, m->fixture.limiter);
    hr_meter_tick(&m->meter, m->fixture.now.steady);
    return 0;
}

static int close_meter(void **state)
{
    struct metered *m = *state;
    fixture_close(&m->fixture);
    free(m);
    return 0;
}

/* The stats of the only limit. */
static const struct hr_limit_stats *load(struct metered *m, const char *name, struct hr_rule rule)
{
    fixture_load(&m->fixture, &(struct fixture_limit){.name = name, .key = "user", .rule = rule}, 1);
    hr_observers_load(&m->observers, m->fixture.limiter->set);
    return hr_limiter_stats(m->fixture.limiter, 0);
}

static void ask(struct metered *m, const char *attributes, uint32_t times)
{
    for (uint32_t i = 0; i < times; i++) {
        (void)fixture_take(&m->fixture, attributes, 1);
        const struct hr_final_decision decided = {
            .params = &m->params, .decision = &m->fixture.decision, .draw = hr_observers_draw(&m->observers)};
        hr_observers_use_draw(&m->observers);
        hr_observers_report(&m->observers, &decided, m->fixture.now);
    }
}

static void beyond_its_budget_it_estimates_and_then_is_exact_again(void **state)
{
    enum { FLOOD = 10 * HR_METER_BUDGET_MAX };
    struct metered *m = *state;
    const struct hr_limit_stats *stats = load(m, "rate", bucket(HR_TOKEN_BUCKET, 1, DAYS(1), 1));
    ask(m, "user=flood", 1 + HR_METER_BUDGET_MAX);
    assert_int_equal(stats->denials, HR_METER_BUDGET_MAX);
    ask(m, "user=flood", FLOOD);
    uint64_t estimate = stats->denials - HR_METER_BUDGET_MAX;
    assert_int_equal(estimate % HR_METER_SAMPLE, 0);
    assert_in_range(estimate, FLOOD - FLOOD / 10, FLOOD + FLOOD / 10);

    ask(m, "user=honest", 1); /* admissions have a budget of their own */
    assert_int_equal(stats->near_misses, 2);

    fixture_pass(&m->fixture, SECONDS(HR_METER_BUDGET_MAX / HR_METER_BUDGET_PER_S));
    hr_meter_tick(&m->meter, m->fixture.now.steady);
    ask(m, "user=flood", 7);
    assert_int_equal(stats->denials, HR_METER_BUDGET_MAX + estimate + 7);
}

static void stats_last_through_a_change_of_numbers_and_not_into_another_limit(void **state)
{
    struct metered *m = *state;
    load(m, "first", quota(1, HR_DAY, NULL));
    ask(m, "user=ann", 3);
    assert_int_equal(load(m, "first", quota(5, HR_DAY, NULL))->exhausted, 2);
    fixture_pass(&m->fixture, DAYS(1));
    fixture_sweep(&m->fixture);
    assert_int_equal(load(m, "second", quota(5, HR_DAY, NULL))->exhausted, 0);
}

static void the_census_of_a_quota_begins_afresh_with_its_period(void **state)
{
    struct metered *m = *state;
    const struct hr_limit_stats *stats = load(m, "daily", quota(4, HR_DAY, NULL));
    ask(m, "user=ann", 5);
    ask(m, "user=bob", 1);
    fixture_sweep(&m->fixture);
    fixture_sweep(&m->fixture);
    const struct hr_quota_census expected = {.keys = 2, .exhausted = 1, .used = 5, .remaining = 3};
    assert_memory_equal(&stats->quota, &expected, sizeof(expected));
    fixture_pass(&m->fixture, DAYS(1));
    fixture_sweep(&m->fixture);
    fixture_sweep(&m->fixture);
    assert_int_equal(stats->quota.keys, 0);
}

static void slots_are_active_until_they_are_released_or_expire(void **state)
{
    struct metered *m = *state;
    const struct hr_limit_stats *stats = load(m, "jobs", slots(5, SECONDS(10)));
    ask(m, "user=ann", 3);
    assert_true(hr_limiter_release(m->fixture.limiter, m->fixture.decision.rows[0].lease, m->fixture.now));
    hr_limiter_count_slots(m->fixture.limiter, m->fixture.now);
    assert_int_equal(stats->slots, 2);
    fixture_pass(&m->fixture, SECONDS(10));
    hr_limiter_count_slots(m->fixture.limiter, m->fixture.now);
    assert_int_equal(stats->slots, 0);
}

#define METERED(test) cmocka_unit_test_setup_teardown(test, open_meter, close_meter)

int main(void)
{
    const struct CMUnitTest tests[] = {
        METERED(beyond_its_budget_it_estimates_and_then_is_exact_again),
        METERED(stats_last_through_a_change_of_numbers_and_not_into_another_limit),
        METERED(the_census_of_a_quota_begins_afresh_with_its_period),
        METERED(slots_are_active_until_they_are_released_or_expire),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
