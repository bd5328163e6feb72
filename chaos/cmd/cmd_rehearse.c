#include <string.h>

#include "chaos/cmd/cmd_chaos.h"
#include "chaos/rehearse/rehearsal.h"
#include "chaos/sim/sim.h"

#define RPS_DEFAULT 600
#define DRILL_NAMES "none, crash, restart, cut, dead-link, region-loss and clocks"

static const struct hr_help help = {
    .before = "usage: headroom-chaos rehearse FOLDER [OPTION...]\n"
              "\n"
              "Starts a copy of the cluster in FOLDER, which headroom init wrote, on loopback, and tries the usual\n"
              "faults on it. Prints what each fault does to each limit, and which setting changes that. It uses\n"
              "none of the folder's addresses or secrets, and writes to none of its paths.\n",
    .after = "Exit status: 0 every guarantee held, 1 one was violated, 2 wrong usage or an invalid folder,\n"
             "3 the copy did not start.\n",
};

static bool parse_drills(const char *text, void *to)
{
    uint32_t *drills = to;
    *drills = 0;
    while (*text != '\0') {
        const struct hr_span name = {text, strcspn(text, ", ")};
        enum hr_drill drill = 0;
        while (drill < HR_DRILL_COUNT && !hr_span_equal(name, hr_span_of(hr_drill_forms[drill].name))) {
            drill++;
        }
        if (drill == HR_DRILL_COUNT) {
            return false;
        }
        *drills |= 1U << drill;
        text += name.bytes + strspn(text + name.bytes, ", ");
    }
    return *drills != 0;
}

static int tell(const struct hr_rehearsal *rehearsal, const struct hr_chaos_options *options)
{
    struct hr_problem problem;
    (options->is_json ? hr_rehearsal_print_json : hr_rehearsal_print)(rehearsal, stdout);
    if (options->report_path != NULL &&
        !hr_page_write(options->report_path, hr_rehearsal_print_html, rehearsal, &problem)) {
        return hr_cmd_fail(&problem);
    }
    bool is_incomplete =
        options->is_strict && (hr_rehearsal_untested(rehearsal) > 0 || hr_rehearsal_caveats(rehearsal).text[0] != '\0');
    return hr_rehearsal_has_held(rehearsal) && !is_incomplete ? HR_EXIT_DONE : HR_EXIT_FAILED;
}

int hr_chaos_rehearse(int argc, char **argv)
{
    static struct hr_rehearsal rehearsal = {.drills = UINT32_MAX, .lasts_ns = HR_DRILL_LASTS_NS, .rps = RPS_DEFAULT};
    struct hr_chaos_options options = {0};
    const struct hr_option table[] = {
        {"faults", "LIST", "only some of " DRILL_NAMES, .parse = parse_drills, .to = &rehearsal.drills,
         .must = "be some of " DRILL_NAMES ", with commas between them"},
        {"lasts", "D", "the length of the run for each fault (default 20s)", .period = &rehearsal.lasts_ns,
         .min = HR_NS_PER_S, .must = "be a time such as 20s or 2m"},
        {"rps", "N", "the most requests per second, over all regions (default 600)", .number = &rehearsal.rps, .min = 1,
         .max = HR_SIM_RPS_MAX},
        {"report", "FILE", "write an HTML report", .text = &options.report_path},
        {"json", NULL, "print the result as a line of JSON", .flag = &options.is_json},
        {"strict", NULL, "exit with 1 if a limit, its bound or a fault was left untested", .flag = &options.is_strict},
        {0},
    };
    const struct hr_operands operands = hr_options_parse(argc, argv, &help, table, NULL);
    if (operands.count != 1) {
        return hr_cmd_usage("rehearse takes one FOLDER");
    }
    if (rehearsal.lasts_ns > HR_SCENARIO_LASTS_NS_MAX) {
        return hr_cmd_usage("--lasts must be 1h at most");
    }
    rehearsal.folder = operands.at[0];
    int status = hr_rehearsal_run(&rehearsal);
    if (status == HR_EXIT_DONE) {
        status = tell(&rehearsal, &options);
    }
    hr_rehearsal_deinit(&rehearsal);
    return status;
}
