#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "chaos/cmd/cmd_chaos.h"
#include "chaos/live/run.h"
#include "chaos/report/page.h"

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

struct options {
    struct hr_chaos_options shared;
    uint64_t seconds; /* the same as --lasts */
    const char *data;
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

static bool read_scenario(struct hr_run *run, const char *name, const struct hr_chaos_options *options,
                          struct hr_problem *ret_problem)
{
    const struct hr_scenario_text *text = find_text(name);
    struct hr_doc *doc = text != NULL ? hr_doc_parse(text->text, name, ret_problem) : hr_doc_load(name, ret_problem);
    if (!hr_scenario_read(doc, &options->cluster, &run->scenario, ret_problem)) {
        return false;
    }
    if (options->limits_path != NULL || options->requests_path != NULL) {
        run->scenario.ledger = HR_SCENARIO_LEDGER_NONE; /* it counts only the scenario's own requests */
    }
    if (options->lasts_ns > 0) {
        hr_scenario_scale(&run->scenario, (hr_ns)options->lasts_ns);
    }
    return hr_local_plan_init(&run->local.plan, run->scenario.regions, run->scenario.nodes_each, ret_problem);
}

/* The scenario's load is the most that a generated traffic may send. */
static bool make_traffic(struct hr_run *run, const struct hr_chaos_options *options, struct hr_traffic *traffic,
                         struct hr_problem *ret_problem)
{
    uint32_t regions = run->local.plan.region_count;
    const struct hr_traffic_plan plan = {run->limits, run->scenario.lasts, regions,
                                         run->scenario.load_per_second * regions, .seed = 1};
    if (options->limits_path == NULL && options->requests_path == NULL) {
        return true;
    }
    for (uint32_t i = 0; i < regions; i++) {
        hr_sim_name_region(i, run->local.plan.regions[i]);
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
    return status;
}

static void write_command(const char *name, const struct options *options, char text[HR_CHAOS_COMMAND_BYTES])
{
    const struct hr_chaos_options *shared = &options->shared;
    bool is_whole = shared->lasts_ns % HR_NS_PER_S == 0;
    char lasts[32], nodes[32];
    (void)snprintf(lasts, sizeof(lasts), is_whole ? "%u" : "%ums",
                   (unsigned)(shared->lasts_ns / (uint64_t)(is_whole ? HR_NS_PER_S : HR_NS_PER_MS)));
    (void)snprintf(nodes, sizeof(nodes), "%u", (unsigned)shared->cluster.nodes_each);
    (void)snprintf(text, HR_CHAOS_COMMAND_BYTES, "headroom-chaos run");
    hr_chaos_append(text, "", name);
    hr_chaos_append(text, is_whole ? "--seconds " : "--lasts ", shared->lasts_ns > 0 ? lasts : NULL);
    hr_chaos_append(text, "--regions ", shared->cluster.regions[0] != '\0' ? shared->cluster.regions : NULL);
    hr_chaos_append(text, "--nodes ", shared->cluster.nodes_each > 0 ? nodes : NULL);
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
    struct hr_limits_file *limits =
        read_scenario(&run, name, &options->shared, &problem) ? read_limits(&run, &problem) : NULL;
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
        {"n", NULL, "", .flag = &options.is_netns},
        {"f", NULL, "", .flag = &options.is_faketime},
        {0},
    };
    const struct hr_operands operands = hr_chaos_parse(argc, argv, &help, table, &options.shared);
    const char *name = operands.count > 0 ? operands.at[0] : options.shared.limits_path != NULL ? "partition" : NULL;
    if (options.seconds > 0) {
        options.shared.lasts_ns = options.seconds * HR_NS_PER_S;
    }
    if (operands.count > 1 || name == NULL) {
        return hr_cmd_usage("run takes one SCENARIO");
    }
    if (options.shared.lasts_ns > HR_SCENARIO_LASTS_NS_MAX) {
        return hr_cmd_usage("--lasts must be 1h at most");
    }
    return options.is_print ? print_text(name) : run(name, &options);
}
