#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "chaos/cmd/cmd_chaos.h"
#include "chaos/live/run.h"
#include "chaos/report/page.h"

static const struct hr_help help = {
    .before =
        "usage: headroom-chaos run SCENARIO [OPTION...]\n"
        "\n"
        "Starts real nodes on loopback, sends them load, injects the faults of SCENARIO, checks the results\n"
        "and compares them with a central limiter. SCENARIO is a name from `headroom-chaos list` or a YAML file.\n",
    .after = "Exit status: 0 every check held, 1 one was violated, 2 wrong usage or an invalid scenario,\n"
             "3 the cluster did not start.\n",
};

#define SECONDS_MAX 3600

struct options {
    uint64_t seconds; /* 0: as the scenario says */
    const char *data, *report;
    bool is_json, is_print, is_netns, is_faketime;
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

static bool read_scenario(const char *name, struct hr_scenario *ret_scenario, struct hr_problem *ret_problem)
{
    const struct hr_scenario_text *text = find_text(name);
    return text != NULL ? hr_scenario_parse(text->text, name, ret_scenario, ret_problem)
                        : hr_scenario_load(name, ret_scenario, ret_problem);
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
static int tell(const struct hr_run *run, const struct options *options, int status)
{
    struct hr_problem problem;
    (options->is_json ? hr_run_print_json : hr_run_print)(run);
    if (status == HR_EXIT_FAILED && !options->is_json) {
        (void)printf("\nfiles and logs are in %s\n", run->local.folder);
    }
    if (options->report != NULL && !hr_page_write(options->report, put_page, run, &problem)) {
        return hr_cmd_fail(&problem);
    }
    return status;
}

static void write_command(const char *name, const struct options *options, char *text, size_t bytes)
{
    char seconds[32] = "";
    if (options->seconds > 0) {
        (void)snprintf(seconds, sizeof(seconds), " --seconds %u", (unsigned)options->seconds);
    }
    (void)snprintf(text, bytes, "headroom-chaos run %s%s%s%s", name, seconds, options->is_netns ? " --netns" : "",
                   options->is_faketime ? " --faketime" : "");
}

static int run(const char *name, const struct options *options)
{
    static struct hr_run run;
    struct hr_problem problem;
    char command[1024];
    if (!read_scenario(name, &run.scenario, &problem)) {
        return hr_cmd_fail(&problem);
    }
    if (options->seconds > 0) {
        hr_scenario_scale(&run.scenario, (hr_ns)options->seconds * HR_NS_PER_S);
    }
    run.folder = options->data;
    run.is_quiet = options->is_json;
    run.net.is_own = options->is_netns;
    run.is_faketime = options->is_faketime;
    write_command(name, options, command, sizeof(command));
    run.command = command;
    int status = hr_run(&run);
    status = run.check_count > 0 ? tell(&run, options, status) : status;
    hr_run_load_free(run.load);
    return status;
}

int hr_chaos_run(int argc, char **argv)
{
    struct options options = {0};
    const struct hr_option table[] = {
        {"seconds", "N", "scale the scenario and its faults to N seconds", .number = &options.seconds, .min = 1,
         .max = SECONDS_MAX},
        {"data", "DIR",
         "keep the nodes' files and logs in DIR (default: a temporary folder, removed if every check holds)",
         .text = &options.data},
        {"report", "FILE", "write an HTML report", .text = &options.report},
        {"json", NULL, "print the result as one line of JSON", .flag = &options.is_json},
        {"netns", NULL, "drop real packets with nftables, in a new network namespace (needs root)",
         .flag = &options.is_netns},
        {"faketime", NULL, "shift wall clocks with libfaketime instead of the chaos.clock method",
         .flag = &options.is_faketime},
        {"print", NULL, "print a built-in scenario as YAML and exit", .flag = &options.is_print},
        {0},
    };
    const struct hr_operands operands = hr_options_parse(argc, argv, &help, table, NULL);
    if (operands.count != 1) {
        return hr_cmd_usage("run takes one SCENARIO");
    }
    return options.is_print ? print_text(operands.at[0]) : run(operands.at[0], &options);
}
