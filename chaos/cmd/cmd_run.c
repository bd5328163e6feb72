#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/minmax.h"
#include "chaos/cmd/cmd_chaos.h"
#include "chaos/live/run.h"
#include "chaos/report/page.h"
#include "chaos/sim/sim.h"

static const struct hr_help help = {
    .before =
        "usage: headroom-chaos run SCENARIO [OPTION...]\n"
        "       headroom-chaos run [SCENARIO] --limits FILE [OPTION...]\n"
        "\n"
        "Starts real nodes on loopback, sends them load, injects the faults of SCENARIO, checks the results\n"
        "and compares them with a central limiter. SCENARIO is a name from `headroom-chaos list` or a YAML file.\n"
        "With --limits it is `partition` by default. --regions, --nodes and --lasts replace its values.\n",
    .after = "Exit status: 0 every check held, 1 one was violated, 2 wrong usage or an invalid scenario,\n"
             "3 the cluster did not start.\n",
};

#define SECONDS_MAX 3600
#define AFTER_SCHEDULE_NS (10 * HR_NS_PER_S)

struct options {
    struct hr_chaos_options shared;
    uint64_t seconds; /* the same as --lasts */
    uint64_t rps;
    const char *data, *schedule_path;
    bool is_print, is_netns, is_faketime;
};

/* NULL: none of those that come with the program. */
static const struct hr_scenario_text *find_text(const char *name)
{
    for (uint32_t i = 0; i < hr_scenario_count; i++) {
        if (strcmp(hr_scenarios[i].name, name) == 0) {
            return &hr_scenarios[i];
        }
    }
    return NULL;
}

/* Returns the scenario's own limits, or the user's. */
static struct hr_limits_file *read_limits(const struct hr_run *run, struct hr_problem *ret_problem)
{
    char text[1024] = "";
    FILE *out = run->limits_path == NULL ? fmemopen(text, sizeof(text), "w") : NULL;
    if (out != NULL) {
        hr_scenario_write_limits(&run->scenario, out);
        (void)fclose(out); /* the text fits */
    }
    return run->limits_path != NULL ? hr_limits_file_load(run->limits_path, ret_problem)
                                    : hr_limits_file_parse(hr_span_of(text), run->scenario.name, ret_problem);
}

/* A NULL name is the scenario around a schedule. */
static struct hr_doc *open_scenario(const char *name, struct hr_problem *ret_problem)
{
    if (name == NULL) {
        return hr_doc_parse(HR_SPAN("{name: schedule, about: the faults of a schedule, expect: {heals: 30s}}"), "",
                            ret_problem);
    }
    const struct hr_scenario_text *text = find_text(name);
    return text != NULL ? hr_doc_parse(text->text, name, ret_problem) : hr_doc_load(name, ret_problem);
}

/* A schedule's times are not scaled. Without --lasts the run is long enough for them. */
static bool read_schedule(struct hr_run *run, const struct options *options, struct hr_problem *ret_problem)
{
    hr_ns end = 0;
    if (!hr_scenario_load_schedule(&run->scenario, options->schedule_path, run->local.plan.region_count, &end,
                                   ret_problem)) {
        return false;
    }
    if (options->shared.lasts_ns == 0) {
        run->scenario.lasts = hr_min(hr_max(run->scenario.lasts, end + AFTER_SCHEDULE_NS), HR_SCENARIO_LASTS_NS_MAX);
    }
    return true;
}

static bool read_scenario(struct hr_run *run, const char *name, const struct options *options,
                          struct hr_problem *ret_problem)
{
    const struct hr_chaos_options *shared = &options->shared;
    struct hr_local_plan *plan = &run->local.plan;
    if (!hr_scenario_read(open_scenario(name, ret_problem), &shared->cluster, &run->scenario, ret_problem) ||
        !hr_local_plan_init(plan, run->scenario.regions, run->scenario.nodes_each, ret_problem)) {
        return false;
    }
    for (uint32_t i = 0; i < plan->region_count; i++) {
        hr_sim_name_region(i, plan->regions[i]);
    }

    if (shared->limits_path != NULL || shared->requests_path != NULL) {
        run->scenario.ledger = HR_SCENARIO_LEDGER_NONE; /* it counts only the scenario's own requests */
    }
    if (shared->lasts_ns > 0) {
        hr_scenario_scale(&run->scenario, (hr_ns)shared->lasts_ns);
    }
    if (options->rps > 0) {
        run->scenario.load_per_second = hr_max(options->rps / plan->region_count, UINT64_C(1));
    }
    return options->schedule_path == NULL || read_schedule(run, options, ret_problem);
}

static bool make_traffic(struct hr_run *run, const struct hr_chaos_options *options, struct hr_traffic *traffic,
                         struct hr_problem *ret_problem)
{
    const struct hr_traffic_plan plan = hr_run_traffic_plan(run);
    if (options->limits_path == NULL && options->requests_path == NULL) {
        return true;
    }
    run->traffic = traffic;
    return options->requests_path != NULL
               ? hr_traffic_read(traffic, &plan, options->requests_path, options->format, ret_problem)
               : hr_traffic_fit(traffic, &plan, ret_problem);
}

static int print_text(const char *name)
{
    const struct hr_scenario_text *text = find_text(name);
    if (text == NULL) {
        return hr_cmd_usage("--print is for the scenarios of headroom-chaos list, not %s", name);
    }
    (void)fwrite(text->text.at, 1, text->text.bytes, stdout); /* whether it could be written, main asks at the end */
    return HR_EXIT_DONE;
}

static void put_page(const void *of, FILE *out)
{
    hr_run_print_html(of, out);
}

/* Prints what came out; the exit status of all. */
static int tell(const struct hr_run *run, const struct hr_chaos_options *options, int status)
{
    struct hr_problem problem;
    (options->is_json ? hr_run_print_json : hr_run_print)(run);
    if (status == HR_EXIT_FAILED && !options->is_json) {
        (void)printf("\nfiles and logs are in %s\n", run->local.folder);
    }
    if (options->report_path != NULL && !hr_page_write(options->report_path, put_page, run, &problem)) {
        return hr_cmd_fail(&problem);
    }
    return options->is_strict && hr_run_is_incomplete(run) ? HR_EXIT_FAILED : status;
}

static void write_command(const char *name, const struct options *options, char text[HR_CHAOS_COMMAND_BYTES])
{
    const struct hr_chaos_options *shared = &options->shared;
    bool is_whole = shared->lasts_ns % HR_NS_PER_S == 0;
    char lasts[32], nodes[32], rps[32];
    (void)snprintf(rps, sizeof(rps), "%u", (unsigned)options->rps);
    (void)snprintf(lasts, sizeof(lasts), is_whole ? "%u" : "%ums",
                   (unsigned)(shared->lasts_ns / (uint64_t)(is_whole ? HR_NS_PER_S : HR_NS_PER_MS)));
    (void)snprintf(nodes, sizeof(nodes), "%u", (unsigned)shared->cluster.nodes_each);
    (void)snprintf(text, HR_CHAOS_COMMAND_BYTES, "headroom-chaos run");
    hr_chaos_append(text, "", name);
    hr_chaos_append(text, is_whole ? "--seconds " : "--lasts ", shared->lasts_ns > 0 ? lasts : NULL);
    hr_chaos_append(text, "--regions ", shared->cluster.regions[0] != '\0' ? shared->cluster.regions : NULL);
    hr_chaos_append(text, "--nodes ", shared->cluster.nodes_each > 0 ? nodes : NULL);
    hr_chaos_append(text, "--rps ", options->rps > 0 ? rps : NULL);
    hr_chaos_append(text, "--schedule ", options->schedule_path);
    hr_chaos_append_files(text, shared);
    hr_chaos_append(text, "", options->is_netns ? "--netns" : NULL);
    hr_chaos_append(text, "", options->is_faketime ? "--faketime" : NULL);
}

static int run(const char *name, const struct options *options)
{
    static struct hr_run run;
    struct hr_traffic traffic = {0};
    struct hr_problem problem;
    char command[HR_CHAOS_COMMAND_BYTES];
    write_command(name, options, command);
    run.command = command;
    run.limits_path = options->shared.limits_path;
    run.folder = options->data;
    run.is_quiet = options->shared.is_json;
    run.net.is_own = options->is_netns;
    run.is_faketime = options->is_faketime;
    struct hr_limits_file *limits = read_scenario(&run, name, options, &problem) ? read_limits(&run, &problem) : NULL;
    run.limits = limits;
    bool is_ready = limits != NULL && make_traffic(&run, &options->shared, &traffic, &problem);
    int status = is_ready ? hr_run(&run) : hr_cmd_fail(&problem);
    if (run.check_count > 0) {
        status = tell(&run, &options->shared, status);
    }
    hr_run_load_free(run.load);
    hr_comparisons_deinit(&run.central.results);
    hr_traffic_deinit(&traffic);
    hr_limits_file_free(limits);
    return status;
}

int hr_chaos_run(int argc, char **argv)
{
    struct options options = {0};
    const struct hr_option table[] = {
        {"seconds", "N", "the same as --lasts, which scales the scenario and its faults", .number = &options.seconds,
         .min = 1, .max = SECONDS_MAX},
        {"schedule", "FILE", "inject the faults in FILE, a schedule as for sim, instead of the scenario's",
         .text = &options.schedule_path},
        {"rps", "N", "requests per second, over all regions; with --limits the most", .number = &options.rps, .min = 1,
         .max = HR_SIM_RPS_MAX},
        {"data", "DIR",
         "keep the nodes' files and logs in DIR (default: a temporary folder, removed if every check holds)",
         .text = &options.data},
        {"netns", NULL, "apply delay, loss and cuts to real packets, in a new network namespace (needs root)",
         .flag = &options.is_netns},
        {"faketime", NULL, "shift wall clocks with libfaketime instead of the chaos.clock method",
         .flag = &options.is_faketime},
        {"print", NULL, "print a built-in scenario as YAML and exit", .flag = &options.is_print},
        /* Released abbreviations, which newer options would make ambiguous. */
        {"r", "FILE", "", .text = &options.shared.report_path},
        {"re", "FILE", "", .text = &options.shared.report_path},
        {"s", "N", "", .number = &options.seconds, .min = 1, .max = SECONDS_MAX},
        {"n", NULL, "", .flag = &options.is_netns},
        {"f", NULL, "", .flag = &options.is_faketime},
        {0},
    };
    const struct hr_operands operands = hr_chaos_parse(argc, argv, &help, table, &options.shared);
    const char *name = operands.count > 0 ? operands.at[0] : NULL;
    if (name == NULL && options.shared.limits_path != NULL && options.schedule_path == NULL) {
        name = "partition";
    }
    if (options.seconds > 0) {
        options.shared.lasts_ns = options.seconds * HR_NS_PER_S;
    }
    if (operands.count > 1 || (name == NULL && (options.schedule_path == NULL || options.is_print))) {
        return hr_cmd_usage("run takes one SCENARIO");
    }
    if (options.shared.lasts_ns > HR_SCENARIO_LASTS_NS_MAX) {
        return hr_cmd_usage("--lasts must be 1h at most");
    }
    if (options.rps > 0 && options.shared.requests_path != NULL) {
        return hr_cmd_usage("--requests replaces --rps");
    }
    return options.is_print ? print_text(name) : run(name, &options);
}
