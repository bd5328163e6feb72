/* Verdicts over what a load has counted, which is made up here: each check is held up to its bound, and not beyond. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdio.h>
#include <string.h>

#include <cmocka.h>

#include "chaos/live/run.h"

#define COUNT_OF(array) (sizeof(array) / sizeof((array)[0]))
#define SLOTS 200 /* 20 s; the scenario lasts 10 s */
#define NODES 4   /* two in each of two regions */

static struct hr_run_slot slots[NODES][SLOTS];
static struct hr_run run;

/* The load's own, which this program does not link. */
uint32_t hr_run_load_slot_count(const struct hr_run_load *load)
{
    (void)load;
    return SLOTS;
}

const struct hr_run_slot *hr_run_load_slots(const struct hr_run_load *load, uint32_t node)
{
    (void)load;
    return slots[node];
}

/* A cap of 100/s and a burst of 50 over 10 s: 1050, and 1 + 1 for the clocks; a fault from 2 s to 5 s. */
static int set_up(void **state)
{
    struct hr_problem problem;
    (void)state;
    memset(slots, 0, sizeof(slots));
    memset(&run, 0, sizeof(run));
    run.scenario.cap_per_second = 100;
    run.scenario.burst = 50;
    run.scenario.reserve_ppm = 200000;
    run.scenario.lasts = 10 * HR_NS_PER_S;
    run.scenario.fault_count = 1;
    run.scenario.faults[0] =
        (struct hr_fault_plan){.at = 2 * HR_NS_PER_S, .lasts = 3 * HR_NS_PER_S, .deed = HR_LIVE_FAULT_CUT};
    run.strike_count = hr_scenario_strikes(&run.scenario, run.strikes);
    run.struck[0].node = NODES;
    return hr_local_plan_init(&run.local.plan, "eu,us", 2, &problem) ? 0 : -1;
}

static const struct hr_run_check *judge(const char *name)
{
    hr_run_judge(&run);
    for (uint32_t i = 0; i < run.check_count; i++) {
        if (strcmp(run.checks[i].name, name) == 0) {
            return &run.checks[i];
        }
    }
    fail_msg("no check %s", name);
    return NULL;
}

static void the_cap_holds_up_to_its_bound_and_not_beyond(void **state)
{
    (void)state;
    slots[0][0].admitted = 500;
    slots[3][99].admitted = 552;
    assert_true(judge("cap")->is_held);
    assert_string_equal(judge("cap")->bound, "1052");
    assert_string_equal(judge("cap")->measured, "1052, overshoot 0");
    slots[2][50].admitted = 1;
    assert_false(judge("cap")->is_held);
    assert_string_equal(judge("cap")->measured, "1053, overshoot 1");
}

static void a_masked_fault_denies_no_honest_customer_and_is_reported(void **state)
{
    struct hr_problem problem;
    struct hr_limit_comparison limits[2] = {{.name = "strict", .phases[HR_PHASE_FAULTS] = {.decided = 9}},
                                            {.name = "loose", .phases[HR_PHASE_FAULTS] = {.decided = 9}}};
    struct hr_limits_file *file = hr_limits_file_parse(HR_SPAN("limits: [{name: strict, rate: 9/s, scope: global},"
                                                               " {name: loose, rate: 9/s, scope: global, cap: loose}]"),
                                                       "l.yaml", &problem);
    (void)state;
    run.limits = file;
    run.central.results = (struct hr_comparisons){.limit_count = 2, .limits = limits};
    run.scenario.is_masked = true;
    run.masked = (struct hr_run_masked){.counted.judged = 9, .looked_for = 2, .reported = 2};
    assert_true(judge("counted")->is_held && judge("denied_under_85")->is_held && judge("reported")->is_held);
    uint32_t checks = run.check_count;

    run.masked.counted.misses = run.masked.honest_denials = run.masked.reported = 1;
    assert_false(judge("counted")->is_held || judge("denied_under_85")->is_held || judge("reported")->is_held);

    run.masked = (struct hr_run_masked){.counted.skipped = 9}; /* as when a fallback admits everything */
    assert_false(judge("counted")->is_held);

    run.masked = (struct hr_run_masked){.excuses.has_split = true}; /* nothing to judge is no pass */
    hr_run_judge(&run);
    assert_int_equal(run.check_count, checks - 3);
    hr_limits_file_free(file);
}

static void wrong_decisions_are_tolerated_up_to_the_expected_part(void **state)
{
    struct hr_comparison *comparison = run.central.results.all;
    (void)state;
    run.scenario.customers.count = 100;
    run.scenario.wrongly_admitted = (struct hr_scenario_tolerance){true, 50000};
    run.scenario.wrongly_denied = (struct hr_scenario_tolerance){true, 0};
    comparison[HR_PHASE_FAULTS] =
        (struct hr_comparison){.central_admitted = 1000, .wrongly_admitted = 50, .denied_under_85 = 9};
    assert_true(judge("wrongly_admitted")->is_held);
    assert_true(judge("wrongly_denied")->is_held);
    assert_true(judge("denied_under_85")->is_held);
    run.scenario.customers.is_observed = true;
    assert_false(judge("denied_under_85")->is_held);
    run.scenario.customers.is_observed = false;
    comparison[HR_PHASE_CALM] =
        (struct hr_comparison){.wrongly_admitted = 1, .wrongly_denied = 1, .denied_under_85 = 1};
    assert_false(judge("wrongly_admitted")->is_held);
    assert_false(judge("wrongly_denied")->is_held);
    assert_false(judge("denied_under_85")->is_held);
    assert_string_equal(judge("wrongly_admitted")->measured, "5.10 %");
}

static void an_answer_that_comes_late_is_within_a_longer_time(void **state)
{
    (void)state;
    slots[0][0].admitted = 1053;
    assert_false(judge("cap")->is_held);
    slots[1][109].denied = 1; /* 11 s: 100 more */
    assert_true(judge("cap")->is_held);
    assert_string_equal(judge("cap")->bound, "1152");
}

static void a_kill_may_have_forgotten_what_its_region_admitted_just_before(void **state)
{
    (void)state;
    run.scenario.faults[0].deed = HR_LIVE_FAULT_KILL;
    run.struck[0].node = 2; /* of us */
    run.struck[0].at = 2050 * HR_NS_PER_MS;
    slots[0][19].admitted = 1000; /* of the other region: not forgotten */
    slots[3][16].admitted = 30;   /* too long ago */
    slots[3][18].admitted = 7;
    slots[2][20].admitted = 8;
    assert_string_equal(judge("cap")->bound, "1067, of which 15 for the faults");
    run.struck[0].node = NODES; /* it struck nobody */
    assert_string_equal(judge("cap")->bound, "1052");
}

static void a_clock_that_jumps_ahead_mints_its_jump_but_no_more_than_the_burst(void **state)
{
    static const struct {
        int64_t steady_ms, wall_ms;
        const char *bound;
    } rows[] = {
        {300, 0, "1082, of which 30 for the faults"},
        {5000, 0, "1102, of which 50 for the faults"},
        {-5000, 0, "1052"},
        {0, 3600000, "1052"},
    };
    (void)state;
    run.scenario.faults[0].deed = HR_LIVE_FAULT_CLOCK;
    run.struck[0].node = 0;
    for (size_t i = 0; i < COUNT_OF(rows); i++) {
        run.scenario.faults[0].steady_ms = rows[i].steady_ms;
        run.scenario.faults[0].wall_ms = rows[i].wall_ms;
        if (strcmp(judge("cap")->bound, rows[i].bound) != 0) {
            fail_msg("row %zu: %s", i, judge("cap")->bound);
        }
    }
}

/* A slot refills 10. All of these are far within what the whole run may admit. */
static void no_interval_admits_more_than_its_refill_and_the_burst(void **state)
{
    static const struct {
        uint32_t due, answered, most;
        enum hr_live_fault_kind deed; /* at 2 s; a clock jumps by 0.3 s */
    } rows[] = {
        {70, 70, 62, HR_LIVE_FAULT_CUT},   {60, 70, 162, HR_LIVE_FAULT_CUT}, {21, 21, 92, HR_LIVE_FAULT_CLOCK},
        {70, 70, 62, HR_LIVE_FAULT_CLOCK}, {0, 0, 62, HR_LIVE_FAULT_CLOCK},
    };
    (void)state;
    run.scenario.faults[0].steady_ms = 300;
    run.struck[0].node = 0;
    run.struck[0].at = 2 * HR_NS_PER_S;
    for (size_t i = 0; i < COUNT_OF(rows); i++) {
        run.scenario.faults[0].deed = rows[i].deed;
        for (uint32_t over = 0; over <= 1; over++) {
            memset(slots, 0, sizeof(slots));
            slots[1][rows[i].due].due_admitted = slots[1][rows[i].answered].admitted = rows[i].most + over;
            if (judge("burst")->is_held != (over == 0)) {
                fail_msg("row %zu, %u over: %s", i, over, judge("burst")->measured);
            }
        }
    }
}

/* us admits one in each slot. Its first fault strikes at 2 s, its second at 4 s. */
static void a_ledger_forgets_no_more_than_its_durability_allows(void **state)
{
    static const struct {
        enum hr_scenario_ledger ledger;
        enum hr_live_fault_kind first, second;
        uint64_t may_forget;
    } rows[] = {
        {HR_SCENARIO_LEDGER_RESERVED, HR_LIVE_FAULT_SLOW, HR_LIVE_FAULT_KILL, 0},
        {HR_SCENARIO_LEDGER_PERIODIC, HR_LIVE_FAULT_STOP, HR_LIVE_FAULT_FILL, 0},
        {HR_SCENARIO_LEDGER_PERIODIC, HR_LIVE_FAULT_STOP, HR_LIVE_FAULT_KILL, 4},
        {HR_SCENARIO_LEDGER_PERIODIC, HR_LIVE_FAULT_PAUSE, HR_LIVE_FAULT_KILL, 8},
        {HR_SCENARIO_LEDGER_PERIODIC, HR_LIVE_FAULT_FILL, HR_LIVE_FAULT_STOP, 24},
    };
    (void)state;
    run.scenario.faults[run.scenario.fault_count++].at = run.struck[2].at = 4 * HR_NS_PER_S;
    run.strike_count = hr_scenario_strikes(&run.scenario, run.strikes);
    run.struck[0].at = 2 * HR_NS_PER_S;
    run.struck[0].node = run.struck[2].node = 3;
    run.ledgers[0] = 1000; /* of the other region: no excuse */
    for (int slot = 0; slot < 100; slot++) {
        slots[2][slot].admitted = 1;
    }
    for (size_t i = 0; i < COUNT_OF(rows); i++) {
        run.scenario.ledger = rows[i].ledger;
        run.scenario.faults[0].deed = rows[i].first;
        run.scenario.faults[1].deed = rows[i].second;
        run.ledgers[1] = 100 - rows[i].may_forget;
        assert_true(judge("ledger")->is_held);
        run.ledgers[1]--;
        assert_false(judge("ledger")->is_held);
    }
}

static void phases_are_cut_where_the_faults_begin_and_end(void **state)
{
    (void)state;
    slots[0][19].admitted = 1;
    slots[0][20].admitted = slots[2][49].admitted = 10;
    slots[3][50].admitted = 100;
    hr_run_judge(&run);
    assert_int_equal(run.phase_count, 3);
    assert_int_equal(run.phases[0].admitted, 1);
    assert_int_equal(run.phases[1].admitted, 20);
    assert_int_equal(run.phases[2].admitted, 100);
    assert_int_equal(run.phases[1].regions[1].admitted, 10);
    assert_int_equal(run.phases[1].bound, 50 + 300);
}

/* A fifth of half the cap: 10/s for each region, that is 20, 30 and 50 for the phases. */
static void a_region_that_asks_has_its_reserve_in_each_phase(void **state)
{
    (void)state;
    run.scenario.reserve_part_ppm = 1000000;
    for (int node = 0; node < NODES; node++) {
        slots[node][5].offered = slots[node][25].offered = slots[node][60].offered = 1000;
        slots[node][5].admitted = 10;
        slots[node][25].admitted = 15;
        slots[node][60].admitted = 25;
    }
    assert_true(judge("reserve")->is_held);
    slots[2][25].admitted = 14;
    assert_false(judge("reserve")->is_held);
    assert_string_equal(judge("reserve")->measured, "96.66 %");
    slots[2][25].offered = 14; /* it asked for less than its reserve, and had all of it */
    slots[3][25].offered = 15;
    assert_true(judge("reserve")->is_held);
}

static void answers_are_counted_over_the_whole_run(void **state)
{
    (void)state;
    run.scenario.answers_ppm = 990000;
    slots[0][1].offered = 100;
    slots[0][1].admitted = 60;
    slots[0][150].denied = 39;
    assert_true(judge("answers")->is_held);
    slots[1][1].offered = 1;
    slots[1][1].errors = 1; /* an error is no answer */
    assert_false(judge("answers")->is_held);
}

static void healing_is_held_to_its_time(void **state)
{
    static const struct {
        hr_ns healed;
        bool is_held;
        const char *measured;
    } rows[] = {{0, true, "0.000 s"},
                {2 * HR_NS_PER_S, true, "2.000 s"},
                {2001 * HR_NS_PER_MS, false, "2.001 s"},
                {-1, false, "never"}};
    (void)state;
    run.scenario.heals = 2 * HR_NS_PER_S;
    for (size_t i = 0; i < COUNT_OF(rows); i++) {
        run.healed = rows[i].healed;
        const struct hr_run_check *check = judge("heals");
        if (check->is_held != rows[i].is_held || strcmp(check->measured, rows[i].measured) != 0) {
            fail_msg("row %zu: %s", i, check->measured);
        }
    }
}

static void a_process_that_ends_by_itself_is_a_violation(void **state)
{
    (void)state;
    assert_true(judge("processes")->is_held);
    run.local.has_failed = true;
    assert_false(judge("processes")->is_held);
}

static void spent_keys_admit_only_what_has_refilled(void **state)
{
    (void)state;
    run.floods.spent_keys = 200;
    assert_false(judge("spent")->is_held); /* nothing was asked */
    run.floods.counts.spent_answers = 9;
    assert_true(judge("spent")->is_held);
    run.floods.counts.spent_admitted = 1;
    assert_false(judge("spent")->is_held);
    run.floods.refilled = 1;
    assert_true(judge("spent")->is_held);
}

static void only_requests_beside_a_flood_by_one_key_must_be_served(void **state)
{
    (void)state;
    run.scenario.served_ppm = 900000;
    run.scenario.fault_count = 2;
    run.scenario.faults[0] = (struct hr_fault_plan){
        .at = 2 * HR_NS_PER_S, .lasts = 3 * HR_NS_PER_S, .deed = HR_LIVE_FAULT_FLOOD, .subject = "us"};
    run.scenario.faults[1] = run.scenario.faults[0];
    run.scenario.faults[1].at = 6 * HR_NS_PER_S;
    run.scenario.faults[1].has_many_keys = true;
    run.strike_count = hr_scenario_strikes(&run.scenario, run.strikes);
    for (uint32_t i = 0; i < run.strike_count; i++) {
        run.struck[i].node = NODES;
        run.struck[i].at = run.scenario.faults[i / 2].at;
    }
    assert_false(judge("served")->is_held); /* nothing was asked */

    slots[2][19].offered = slots[2][50].offered = slots[2][70].offered = slots[0][30].offered = 1000;
    slots[2][20] = slots[3][49] = (struct hr_run_slot){.offered = 50, .due_served = 45};
    assert_true(judge("served")->is_held);
    slots[3][49].due_served--;
    assert_false(judge("served")->is_held);
    assert_string_equal(judge("served")->measured, "89.00 %");

    run.floods.cpu = (struct hr_flood_cpu){.running_ns = 10, .waiting_ns = 20};
    assert_false(judge("served")->is_held || run.floods.is_served_skipped);
    uint32_t checks = run.check_count;
    run.floods.cpu.waiting_ns++;
    hr_run_judge(&run);
    assert_true(run.floods.is_served_skipped && run.check_count == checks - 1);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup(a_masked_fault_denies_no_honest_customer_and_is_reported, set_up),
        cmocka_unit_test_setup(wrong_decisions_are_tolerated_up_to_the_expected_part, set_up),
        cmocka_unit_test_setup(the_cap_holds_up_to_its_bound_and_not_beyond, set_up),
        cmocka_unit_test_setup(an_answer_that_comes_late_is_within_a_longer_time, set_up),
        cmocka_unit_test_setup(a_kill_may_have_forgotten_what_its_region_admitted_just_before, set_up),
        cmocka_unit_test_setup(a_clock_that_jumps_ahead_mints_its_jump_but_no_more_than_the_burst, set_up),
        cmocka_unit_test_setup(no_interval_admits_more_than_its_refill_and_the_burst, set_up),
        cmocka_unit_test_setup(a_ledger_forgets_no_more_than_its_durability_allows, set_up),
        cmocka_unit_test_setup(phases_are_cut_where_the_faults_begin_and_end, set_up),
        cmocka_unit_test_setup(a_region_that_asks_has_its_reserve_in_each_phase, set_up),
        cmocka_unit_test_setup(answers_are_counted_over_the_whole_run, set_up),
        cmocka_unit_test_setup(spent_keys_admit_only_what_has_refilled, set_up),
        cmocka_unit_test_setup(only_requests_beside_a_flood_by_one_key_must_be_served, set_up),
        cmocka_unit_test_setup(healing_is_held_to_its_time, set_up),
        cmocka_unit_test_setup(a_process_that_ends_by_itself_is_a_violation, set_up),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
