#include <stdio.h>

#include "base/defect.h"
#include "chaos/check/check.h"
#include "chaos/cmd/cmd_chaos.h"
#include "chaos/live/scenario.h"
#include "chaos/sim/plan/schedule.h"
#include "node/text/json_stream.h"

static const struct hr_help help = {
    .before = "usage: headroom-chaos list [--json]\n"
              "\n"
              "Lists the scenarios of `headroom-chaos run`, and the faults and invariants of `headroom-chaos sim`.\n",
};

/* The second line: of what cluster, and what must hold besides the cap. */
static void print_wants(const struct hr_scenario *scenario)
{
    (void)printf("  %-16s %s: %u nodes each, %lld s; expects", "", scenario->regions, scenario->nodes_each,
                 (long long)(scenario->lasts / HR_NS_PER_S));
    if (scenario->is_masked) {
        (void)fputs(" limits that hold as without the faults,", stdout);
    }
    if (scenario->served_ppm > 0) {
        (void)printf(" spent keys that stay spent, %u %% served beside one key,", scenario->served_ppm / 10000);
    }
    if (scenario->reserve_part_ppm > 0) {
        (void)printf(" %u %% of each reserve,", scenario->reserve_part_ppm / 10000);
    }
    (void)printf(" %u %% answered, recovery within %lld s\n", scenario->answers_ppm / 10000,
                 (long long)(scenario->heals / HR_NS_PER_S));
}

static void print_scenarios(void)
{
    static struct hr_scenario scenario;
    struct hr_problem problem;
    (void)puts("scenarios on real processes (run SCENARIO):");
    for (uint32_t i = 0; i < hr_scenario_count; i++) {
        bool is_read = hr_scenario_parse(hr_scenarios[i].text, hr_scenarios[i].name, &scenario, &problem);
        (void)printf("  %-16s %s\n", hr_scenarios[i].name, is_read ? scenario.about : problem.what);
        if (is_read) {
            print_wants(&scenario);
        }
    }
}

static void print_strikes(void)
{
    (void)puts("\nfaults (a schedule's line: FROM FOR KIND PLACE [PLACE] [AMOUNT]):");
    for (enum hr_sim_fault_kind strike = 0; strike < HR_STRIKE_COUNT; strike++) {
        const struct hr_strike_form *form = &hr_strike_forms[strike];
        char number[16] = "";
        if (strike == HR_FAULT_KINDS) {
            (void)puts("\noperator actions (lines of a schedule too; random ones with --operator):");
        }
        if (form->unit[0] != '\0') {
            (void)snprintf(number, sizeof(number), ", in %s", form->unit);
        }
        (void)printf("  %-14s %s%s\n", form->name, form->text, number);
    }
}

static void print_checks(void)
{
    (void)puts("\ninvariants:");
    for (enum hr_check check = 0; check < HR_CHECK_COUNT; check++) {
        (void)printf("  %-24s %s\n", hr_check_forms[check].name, hr_check_forms[check].text);
    }
}

#ifdef HEADROOM_DEFECTS
static void print_defects(void)
{
    (void)puts("\ndefects of this build (sim --defect NAME):");
    for (enum hr_defect defect = HR_DEFECT_NONE + 1; defect < HR_DEFECT_COUNT; defect++) {
        (void)printf("  %-24s %s\n", hr_defect_forms[defect].name, hr_defect_forms[defect].text);
    }
}
#else
static void print_defects(void)
{
}
#endif

/* --- as JSON --- */

static void begin_named(const char *name, const char *about, struct hr_json *json)
{
    hr_json_begin_object(json);
    hr_json_string(json, "name", name);
    hr_json_string(json, "about", about);
}

static void print_scenarios_json(struct hr_json *json)
{
    static struct hr_scenario scenario;
    struct hr_problem problem;
    hr_json_begin_array_at(json, "scenarios");
    for (uint32_t i = 0; i < hr_scenario_count; i++) {
        bool is_read = hr_scenario_parse(hr_scenarios[i].text, hr_scenarios[i].name, &scenario, &problem);
        begin_named(hr_scenarios[i].name, is_read ? scenario.about : problem.what, json);
        hr_json_end_object(json);
    }
    hr_json_end_array(json);
}

static void print_strikes_json(struct hr_json *json)
{
    hr_json_begin_array_at(json, "faults");
    for (enum hr_sim_fault_kind strike = 0; strike < HR_STRIKE_COUNT; strike++) {
        const struct hr_strike_form *form = &hr_strike_forms[strike];
        begin_named(form->name, form->text, json);
        hr_json_whole(json, "places", form->places);
        if (form->unit[0] != '\0') {
            hr_json_string(json, "unit", form->unit);
        }
        hr_json_end_object(json);
    }
    hr_json_end_array(json);
}

static void print_checks_json(struct hr_json *json)
{
    hr_json_begin_array_at(json, "invariants");
    for (enum hr_check check = 0; check < HR_CHECK_COUNT; check++) {
        begin_named(hr_check_forms[check].name, hr_check_forms[check].text, json);
        hr_json_end_object(json);
    }
    hr_json_end_array(json);
}

static void print_json(void)
{
    struct hr_json stream = hr_json_stream(stdout), *json = &stream;
    hr_json_begin_object(json);
    print_scenarios_json(json);
    print_strikes_json(json);
    print_checks_json(json);
    hr_json_end_object(json);
    hr_json_end_line(json);
}

static void print(void)
{
    print_scenarios();
    print_strikes();
    print_checks();
    print_defects();
}

int hr_chaos_list(int argc, char **argv)
{
    bool is_json = false;
    const struct hr_option options[] = {{"json", NULL, "print the same as JSON, on one line", .flag = &is_json}, {0}};
    const struct hr_operands operands = hr_options_parse(argc, argv, &help, options, NULL);
    if (operands.count > 0) {
        return hr_cmd_usage("list takes no argument, not %s", operands.at[0]);
    }
    (is_json ? print_json : print)();
    return HR_EXIT_DONE;
}
