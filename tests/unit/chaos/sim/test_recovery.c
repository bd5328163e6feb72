/* When the invariants of recovery and `no-false-overload` judge, and when they count a case as skipped.
 * chaos/scripts/defects.sh shows that they can fail. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "chaos/sim/sim.h"

#define LIMITS "limits: [{name: monthly, key: user, quota: 50/month, scope: global, cap: loose}]"

static const struct hr_sim_shape one_region = {.regions = 1, .nodes = 3}, three_regions = {.regions = 3, .nodes = 2};

static struct hr_sim_outcome outcome;

static void run(struct hr_sim_shape shape, uint32_t rps, const char *schedule_text)
{
    struct hr_problem problem = {{0}, {0}};
    struct hr_schedule schedule = {0};
    struct hr_limits_file *limits = hr_limits_file_parse(HR_SPAN(LIMITS), "limits", &problem);
    assert_non_null(limits);
    const struct hr_sim_options options = {.seed = 1,
                                           .shape = shape,
                                           .workers = 1,
                                           .lasts_ns = 25 * HR_NS_PER_S,
                                           .start_ns = INT64_C(1780000000) * HR_NS_PER_S,
                                           .rps = rps,
                                           .keys = 20,
                                           .flush_interval_ns = 100 * HR_NS_PER_MS,
                                           .limits = limits};
    assert_true(hr_schedule_parse(&schedule, hr_span_of(schedule_text), "schedule", shape, &problem));
    assert_true(hr_sim_run(&options, &schedule, false, &outcome, &problem));
    hr_sim_outcome_deinit(&outcome);
    hr_schedule_deinit(&schedule);
    hr_limits_file_free(limits);
    if (outcome.first != HR_CHECK_COUNT) {
        fail_msg("%s: %s", hr_check_forms[outcome.first].name, outcome.verdicts[outcome.first].first);
    }
}

/* The faults end so late that the cluster must run on for the verdict. */
static void all_is_judged_after_a_dead_link_and_a_held_step(void **state)
{
    (void)state;
    run(three_regions, 30, "6s 18s cut eu us\n8s 14s step-wall ap 3600000");
    for (enum hr_check check = HR_CHECK_ANSWERS_RECOVER; check <= HR_CHECK_PROBLEMS_END; check++) {
        assert_true(outcome.verdicts[check].checked > 0);
        assert_int_equal(outcome.verdicts[check].skipped, 0);
    }
}

static void recovery_is_skipped_if_a_fault_outlasts_the_run(void **state)
{
    (void)state;
    run(one_region, 30, "6s 60s crash eu-1");
    for (enum hr_check check = HR_CHECK_ANSWERS_RECOVER; check <= HR_CHECK_PROBLEMS_END; check++) {
        assert_int_equal(outcome.verdicts[check].checked, 0);
        assert_int_equal(outcome.verdicts[check].skipped, 1);
    }
}

static void a_pause_without_a_backlog_is_no_overload(void **state)
{
    (void)state;
    run(one_region, 100, "8s 300ms pause eu-1");
    assert_true(outcome.verdicts[HR_CHECK_SHEDS].checked > 500);
    assert_int_equal(outcome.verdicts[HR_CHECK_SHEDS].skipped, 0);
}

static void only_the_backlog_of_a_long_pause_is_skipped(void **state)
{
    (void)state;
    run(one_region, 2000, "8s 3s pause eu");
    const struct hr_verdict *verdict = &outcome.verdicts[HR_CHECK_SHEDS];
    assert_in_range(verdict->skipped, 1000, verdict->checked / 3);
    assert_true(outcome.excused[HR_EXCUSE_BACKLOG].skipped >= verdict->skipped);
    assert_int_equal(outcome.excused[HR_EXCUSE_OVERLOAD].skipped, 0);
}

static void each_skipped_case_has_one_excuse(void **state)
{
    (void)state;
    run(one_region, 30, "6s 3s crash eu-1");
    uint64_t by_invariants = 0, by_excuses = 0;
    for (enum hr_check check = 0; check < HR_CHECK_COUNT; check++) {
        by_invariants += outcome.verdicts[check].skipped;
    }
    for (enum hr_excuse excuse = HR_EXCUSE_NONE + 1; excuse < HR_EXCUSE_COUNT; excuse++) {
        by_excuses += outcome.excused[excuse].skipped;
    }
    assert_true(by_invariants > 0);
    assert_int_equal(by_excuses, by_invariants);
}

static void a_run_without_faults_needs_no_excuse_of_a_crash(void **state)
{
    (void)state;
    static const enum hr_excuse of_crash[] = {HR_EXCUSE_CRASH_FORGETS, HR_EXCUSE_LOST_STANDBY, HR_EXCUSE_BOTH_COPIES,
                                              HR_EXCUSE_OPEN_OUTAGE};
    run(one_region, 30, "");
    for (size_t i = 0; i < sizeof(of_crash) / sizeof(*of_crash); i++) {
        const struct hr_excused *excused = &outcome.excused[of_crash[i]];
        assert_int_equal(excused->skipped + excused->waived + excused->widened, 0);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(all_is_judged_after_a_dead_link_and_a_held_step),
        cmocka_unit_test(recovery_is_skipped_if_a_fault_outlasts_the_run),
        cmocka_unit_test(a_pause_without_a_backlog_is_no_overload),
        cmocka_unit_test(only_the_backlog_of_a_long_pause_is_skipped),
        cmocka_unit_test(each_skipped_case_has_one_excuse),
        cmocka_unit_test(a_run_without_faults_needs_no_excuse_of_a_crash),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
