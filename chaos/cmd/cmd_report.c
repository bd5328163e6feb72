#include <errno.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "chaos/cmd/cmd_chaos.h"
#include "chaos/report/comparison.h"
#include "chaos/report/results_jansson.h"
#include "chaos/report/sim_text.h"
#include "node/text/json_stream.h"

static const struct hr_help help = {
    .before = "usage: headroom-chaos report [--json] [FILE...]\n"
              "\n"
              "Summarises the output of `sim --json` and `run --json`, read from the FILEs or standard input:\n"
              "totals, wrong admissions and denials, the verdict of each check, and a command that reproduces\n"
              "each failure. For an HTML page of one run, pass --report FILE to sim or run.\n",
    .after = "Exit status: 0 everything held, 1 something was violated, 2 wrong usage or invalid input.\n",
};

/* --- reading --- */

static bool fail_line(struct hr_problem *problem, const char *path, uint64_t line, enum hr_err err)
{
    hr_problem_what(problem, err == HR_E_TOO_MANY ? "too many results" : "not what sim --json or run --json prints");
    hr_problem_where(problem, "%s:%" PRIu64, path, line);
    return false;
}

static bool add_lines(struct hr_results *results, FILE *in, const char *path, struct hr_problem *ret_problem)
{
    char *line = malloc(HR_RESULTS_LINE_BYTES_MAX); /* touched no further than the lines are long */
    bool is_good = line != NULL;
    uint64_t number = 0;
    hr_problem_set(ret_problem, path, "no memory for a line");
    while (is_good && fgets(line, (int)HR_RESULTS_LINE_BYTES_MAX, in) != NULL) {
        enum hr_err err = hr_results_add(results, hr_span_of(line));
        number++;
        is_good = err == HR_OK || fail_line(ret_problem, path, number, err);
    }
    free(line);
    if (is_good && ferror(in)) {
        return hr_problem_errno(ret_problem, path, "cannot read the file");
    }
    return is_good;
}

static bool add_file(struct hr_results *results, const char *path, struct hr_problem *ret_problem)
{
    FILE *in = fopen(path, "re");
    if (in == NULL) {
        return hr_problem_errno(ret_problem, path, "cannot open the file");
    }
    bool is_good = add_lines(results, in, path, ret_problem);
    (void)fclose(in); /* it was only read */
    return is_good;
}

static bool read_all(struct hr_results *results, uint32_t count, char **paths, struct hr_problem *ret_problem)
{
    bool is_good = count > 0 || add_lines(results, stdin, "standard input", ret_problem);
    for (uint32_t i = 0; i < count && is_good; i++) {
        is_good = add_file(results, paths[i], ret_problem);
    }
    if (is_good && results->sims == 0 && results->scenario_count == 0) {
        return hr_problem_set(ret_problem, count == 1 ? paths[0] : "", "there is no result");
    }
    return is_good;
}

/* --- for people --- */

static void print_strikes(const struct hr_results *results)
{
    bool is_first = true;
    (void)fputs("faults: ", stdout);
    for (enum hr_sim_fault_kind strike = 0; strike < HR_STRIKE_COUNT; strike++) {
        if (results->strikes[strike] > 0) {
            (void)printf("%s%s %" PRIu64, is_first ? "" : ", ", hr_strike_forms[strike].name, results->strikes[strike]);
            is_first = false;
        }
    }
    (void)puts(is_first ? "none" : "");
}

static void print_comparison(uint64_t wrongly_admitted, uint64_t wrongly_denied)
{
    (void)printf("compared with a central limiter: wrongly admitted %" PRIu64 ", wrongly denied %" PRIu64 "\n",
                 wrongly_admitted, wrongly_denied);
}

static void print_sims(const struct hr_results *results)
{
    (void)printf("%" PRIu64 " simulated clusters, %" PRIu64 ".%" PRIu64 " hours, %" PRIu64 " failed\n", results->sims,
                 results->seconds / 3600, results->seconds % 3600 / 360, results->sims_failed);
    if (results->central.limit_count > 0) {
        hr_sim_print_sum(&results->central, results->refused + results->lost, results->checked, stdout);
    }
    (void)printf("asked %" PRIu64 ", admitted %" PRIu64 ", denied %" PRIu64 ", refused %" PRIu64 ", lost %" PRIu64
                 "; crashes %" PRIu64 "\n",
                 results->asked, results->admitted, results->denied, results->refused, results->lost, results->crashes);
    print_comparison(results->wrongly_admitted, results->wrongly_denied);
    print_strikes(results);
    for (enum hr_check check = 0; check < HR_CHECK_COUNT; check++) {
        uint64_t violated = results->violated[check], checked = results->checked[check];
        const char *word = violated > 0 ? "VIOLATED" : checked > 0 ? "held" : "unchecked";
        (void)printf("  %-24s %-9s %14" PRIu64 " checks", hr_check_forms[check].name, word, checked);
        (void)(violated > 0 ? printf(", %" PRIu64 " violations\n", violated) : putchar('\n'));
    }
    for (uint32_t i = 0; i < results->failure_count; i++) {
        (void)printf("%s\n# %s: %s\n", i == 0 ? "\nfailed; repeat it with" : "", results->failures[i].check,
                     results->failures[i].command);
    }
}

static void print_scenarios(const struct hr_results *results)
{
    (void)printf("%-16s %-16s %-34s %-26s %s\n", "scenario", "check", "bound", "measured", "verdict");
    for (uint32_t i = 0; i < results->scenario_count; i++) {
        const struct hr_results_scenario *scenario = &results->scenarios[i];
        for (uint32_t k = 0; k < scenario->check_count; k++) {
            const struct hr_results_check *check = &scenario->checks[k];
            (void)printf("%-16s %-16s %-34s %-26s %s\n", k == 0 ? scenario->name : "", check->name, check->bound,
                         check->measured, check->is_held ? "held" : "VIOLATED");
        }
        if (scenario->is_compared) {
            (void)printf("%-16s ", "");
            print_comparison(scenario->wrongly_admitted, scenario->wrongly_denied);
        }
    }
}

static void print(const struct hr_results *results)
{
    if (results->sims > 0) {
        print_sims(results);
    }
    if (results->sims > 0 && results->scenario_count > 0) {
        (void)putchar('\n');
    }
    if (results->scenario_count > 0) {
        print_scenarios(results);
    }
}

/* --- as JSON --- */

static void print_comparison_json(uint64_t wrongly_admitted, uint64_t wrongly_denied, struct hr_json *json)
{
    hr_json_begin_object_at(json, "central");
    hr_json_whole(json, "wrongly_admitted", wrongly_admitted);
    hr_json_whole(json, "wrongly_denied", wrongly_denied);
    hr_json_end_object(json);
}

static void print_verdicts_json(const struct hr_results *results, struct hr_json *json)
{
    hr_json_begin_array_at(json, "invariants");
    for (enum hr_check check = 0; check < HR_CHECK_COUNT; check++) {
        hr_json_begin_object(json);
        hr_json_string(json, "name", hr_check_forms[check].name);
        hr_json_whole(json, "checked", results->checked[check]);
        hr_json_whole(json, "violated", results->violated[check]);
        hr_json_end_object(json);
    }
    hr_json_end_array(json);
    hr_json_begin_array_at(json, "failures");
    for (uint32_t i = 0; i < results->failure_count; i++) {
        hr_json_begin_object(json);
        hr_json_string(json, "check", results->failures[i].check);
        hr_json_string(json, "command", results->failures[i].command);
        hr_json_end_object(json);
    }
    hr_json_end_array(json);
}

static void print_sims_json(const struct hr_results *results, struct hr_json *json)
{
    hr_json_begin_object_at(json, "sim");
    hr_json_whole(json, "clusters", results->sims);
    hr_json_whole(json, "failed", results->sims_failed);
    hr_json_whole(json, "seconds", results->seconds);
    hr_json_whole(json, "asked", results->asked);
    hr_json_whole(json, "admitted", results->admitted);
    hr_json_whole(json, "denied", results->denied);
    hr_json_whole(json, "refused", results->refused);
    hr_json_whole(json, "lost", results->lost);
    hr_json_whole(json, "crashes", results->crashes);
    hr_json_begin_object_at(json, "faults");
    for (enum hr_sim_fault_kind strike = 0; strike < HR_STRIKE_COUNT; strike++) {
        hr_json_whole(json, hr_strike_forms[strike].name, results->strikes[strike]);
    }
    hr_json_end_object(json);
    print_verdicts_json(results, json);
    print_comparison_json(results->wrongly_admitted, results->wrongly_denied, json);
    hr_findings_print_limits_json(&(struct hr_findings){.central = &results->central, .phases = hr_phase_names}, json);
    hr_json_end_object(json);
}

static void print_scenario_json(const struct hr_results_scenario *scenario, struct hr_json *json)
{
    hr_json_begin_object(json);
    hr_json_string(json, "scenario", scenario->name);
    if (scenario->is_compared) {
        print_comparison_json(scenario->wrongly_admitted, scenario->wrongly_denied, json);
    }
    hr_json_begin_array_at(json, "checks");
    for (uint32_t i = 0; i < scenario->check_count; i++) {
        const struct hr_results_check *check = &scenario->checks[i];
        hr_json_begin_object(json);
        hr_json_string(json, "check", check->name);
        hr_json_string(json, "bound", check->bound);
        hr_json_string(json, "measured", check->measured);
        hr_json_bool(json, "held", check->is_held);
        hr_json_end_object(json);
    }
    hr_json_end_array(json);
    hr_json_bool(json, "held", scenario->is_held);
    hr_json_end_object(json);
}

static void print_json(const struct hr_results *results)
{
    struct hr_json stream = hr_json_stream(stdout), *json = &stream;
    hr_json_begin_object(json);
    print_sims_json(results, json);
    hr_json_begin_array_at(json, "run");
    for (uint32_t i = 0; i < results->scenario_count; i++) {
        print_scenario_json(&results->scenarios[i], json);
    }
    hr_json_end_array(json);
    hr_json_bool(json, "held", hr_results_held(results));
    hr_json_end_object(json);
    hr_json_end_line(json);
}

int hr_chaos_report(int argc, char **argv)
{
    struct hr_results results = {0};
    struct hr_problem problem;
    bool is_json = false;
    const struct hr_option options[] = {{"json", NULL, "print the sum as JSON, on one line", .flag = &is_json}, {0}};
    const struct hr_operands operands = hr_options_parse(argc, argv, &help, options, NULL);
    int status = HR_EXIT_DONE;
    if (read_all(&results, operands.count, operands.at, &problem)) {
        (is_json ? print_json : print)(&results);
        status = hr_results_held(&results) ? HR_EXIT_DONE : HR_EXIT_FAILED;
    } else {
        status = hr_cmd_fail(&problem);
    }
    hr_results_deinit(&results);
    return status;
}
