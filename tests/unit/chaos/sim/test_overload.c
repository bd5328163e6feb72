/* A region of three nodes that gets three times the checks that it can decide. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "chaos/sim/sim.h"
#include "tests/lib/chosen_defect.h"

#define LIMITS "limits: [{name: hourly, key: user, rate: 5/h}, {name: yearly, key: user, quota: 10/year}]"
#define TWO_SLOW "14s 2s overload eu-1 4000\n14s 2s overload eu-2 4000"

static struct hr_sim_outcome outcome;

static void run(const char *schedule_text, struct hr_sim_options options)
{
    struct hr_problem problem = {{0}, {0}};
    struct hr_schedule schedule = {0};
    struct hr_limits_file *limits = hr_limits_file_parse(HR_SPAN(LIMITS), "limits", &problem);
    assert_non_null(limits);
    options.shape = (struct hr_sim_shape){.regions = 1, .nodes = 3};
    options.lasts_ns = 28 * HR_NS_PER_S;
    options.start_ns = INT64_C(1780000000) * HR_NS_PER_S;
    options.rps = options.keys = 200;
    options.flush_interval_ns = 100 * HR_NS_PER_MS;
    options.has_customers = true;
    options.limits = limits;
    assert_true(hr_schedule_parse(&schedule, hr_span_of(schedule_text), "schedule", options.shape, &problem));
    assert_true(hr_sim_run(&options, &schedule, false, &outcome, &problem));
    hr_sim_outcome_deinit(&outcome);
    hr_schedule_deinit(&schedule);
    hr_limits_file_free(limits);
    if (outcome.first != HR_CHECK_COUNT) {
        fail_msg("%s: %s", hr_check_forms[outcome.first].name, outcome.verdicts[outcome.first].first);
    }
}

/* The nodes have shed checks and answered each other too late, and the judge was not excused. */
static void assert_judged_in_overload(void)
{
    assert_true(outcome.counts.refused > 1000);
    assert_true(outcome.counts.degraded > 100);
    assert_true(outcome.verdicts[HR_CHECK_SPENT].checked > 1000);
    assert_int_equal(outcome.verdicts[HR_CHECK_SPENT].skipped, 0);
}

static void spent_limits_stay_spent(void **state)
{
    (void)state;
    run(TWO_SLOW, (struct hr_sim_options){.seed = 1, .workers = 1});
    assert_judged_in_overload();
}

static void spent_limits_stay_spent_with_ids_and_two_workers(void **state)
{
    (void)state;
    run("14s 1s overload eu-1 6000\n14s 1s overload eu-2 6000",
        (struct hr_sim_options){.seed = 2, .workers = 2, .has_all_ids = true});
    assert_judged_in_overload();
}

static void spent_limits_stay_spent_if_all_nodes_are_slow(void **state)
{
    (void)state;
    run("14s 2s overload eu 3000", (struct hr_sim_options){.seed = 3, .workers = 1});
    assert_judged_in_overload();
}

static void the_judge_skips_nodes_so_slow_that_they_seem_dead(void **state)
{
    (void)state;
    run("14s 3s overload eu 300", (struct hr_sim_options){.seed = 4, .workers = 1});
    assert_true(outcome.verdicts[HR_CHECK_SPENT].skipped > 0);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(spent_limits_stay_spent),
        cmocka_unit_test(spent_limits_stay_spent_with_ids_and_two_workers),
        cmocka_unit_test(spent_limits_stay_spent_if_all_nodes_are_slow),
        cmocka_unit_test(the_judge_skips_nodes_so_slow_that_they_seem_dead),
    };
    choose_defect();
    return cmocka_run_group_tests(tests, NULL, NULL);
}
