/* Reports of loose caps over links between regions that cannot carry them as fast as they arise. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "chaos/sim/sim.h"

#define LIMITS "limits: [{name: q, key: user, quota: 12/month, scope: global, cap: loose}]"

static struct hr_sim_counts run(const char *schedule_text)
{
    struct hr_problem problem;
    struct hr_schedule schedule = {0};
    struct hr_sim_outcome outcome;
    struct hr_limits_file *limits = hr_limits_file_parse(HR_SPAN(LIMITS), "limits", &problem);
    assert_non_null(limits);
    const struct hr_sim_options options = {.seed = 1,
                                           .shape = {2, 2},
                                           .lasts_ns = 40 * HR_NS_PER_S,
                                           .rps = 4000,
                                           .keys = 100000,
                                           .flush_interval_ns = 100 * HR_NS_PER_MS,
                                           .workers = 1,
                                           .has_right_clocks = true,
                                           .limits = limits};
    assert_true(hr_schedule_parse(&schedule, hr_span_of(schedule_text), "schedule", options.shape, &problem));
    assert_true(hr_sim_run(&options, &schedule, false, &outcome, &problem));
    assert_int_equal(outcome.first, HR_CHECK_COUNT);
    const struct hr_sim_counts counts = outcome.counts;
    hr_sim_outcome_deinit(&outcome);
    hr_schedule_deinit(&schedule);
    hr_limits_file_free(limits);
    return counts;
}

/* A few reports fail while the regions form. */
static void a_slow_link_causes_no_repeats(void **state)
{
    (void)state;
    static const char *const schedules[] = {"10s 15s narrow eu us 4400", "10s 15s congest eu us 4400"};
    const struct hr_sim_counts calm = run("");
    for (size_t i = 0; i < sizeof(schedules) / sizeof(schedules[0]); i++) {
        const struct hr_sim_counts slow = run(schedules[i]);
        assert_int_equal(slow.reports_failed, calm.reports_failed);
        assert_in_range(slow.reports, 10000, calm.reports - 1); /* reports that wait are merged */
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {cmocka_unit_test(a_slow_link_causes_no_repeats)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
