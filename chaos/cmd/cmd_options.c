#include <stdio.h>
#include <string.h>

#include "chaos/cmd/cmd_chaos.h"
#include "chaos/world/place.h"

struct hr_operands hr_chaos_parse(int argc, char **argv, const struct hr_help *help, const struct hr_option *own,
                                  struct hr_chaos_options *options)
{
    const struct hr_option shared[] = {
        {"limits", "FILE", "your limits file; without --requests, the load is generated to fit it",
         .text = &options->limits_path, .heading = "For both sim and run:"},
        {"requests", "FILE", "send these requests, in a format of headroom replay; - is standard input",
         .text = &options->requests_path},
        {"format", "NAME", "of --requests: jsonl (default), or combined for an access log",
         .parse = hr_input_format_parse, .to = &options->format, .must = "be jsonl or combined"},
        HR_INPUT_IP_FIELD_OPTION(&options->format),
        {"regions", "LIST", "a number from 1 to 8, or names such as eu,us,ap", .parse = hr_notation_regions,
         .to = options->cluster.regions, .must = HR_REGION_LIST_MUST},
        {"nodes", "N", "nodes per region, 1 to 20", .number = &options->cluster.nodes_each, .min = 1,
         .max = HR_SIM_REGION_NODES_MAX},
        {"lasts", "D", "the length of a run, such as 90s or 10m", .period = &options->lasts_ns, .min = HR_NS_PER_S,
         .must = "be a time such as 90s or 10m"},
        {"report", "FILE", "write an HTML report of the (last) run", .text = &options->report_path},
        {"json", NULL, "print each run as a line of JSON", .flag = &options->is_json},
        {"strict", NULL, "exit with 1 if a limit, its bound or a fault was left untested", .flag = &options->is_strict},
        {0},
    };
    return hr_options_parse(argc, argv, help, own, shared);
}

static void append(char command[HR_CHAOS_COMMAND_BYTES], const char *text, int bytes_max)
{
    size_t used = strlen(command);
    (void)snprintf(command + used, HR_CHAOS_COMMAND_BYTES - used, "%.*s", bytes_max, text);
}

void hr_chaos_append(char command[HR_CHAOS_COMMAND_BYTES], const char *option, const char *value)
{
    static const char plain[] = "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789_-+.,/:=%@";
    if (value == NULL) {
        return;
    }
    const char *quote = value[strspn(value, plain)] != '\0' ? "'" : "";
    append(command, " ", 1);
    append(command, option, HR_CHAOS_COMMAND_BYTES);
    append(command, quote, 1);
    for (; *value != '\0'; value++) {
        append(command, *value == '\'' ? "'\\''" : value, *value == '\'' ? 4 : 1);
    }
    append(command, quote, 1);
}

void hr_chaos_append_files(char command[HR_CHAOS_COMMAND_BYTES], const struct hr_chaos_options *options)
{
    hr_chaos_append(command, "--limits ", options->limits_path);
    hr_chaos_append(command, "--requests ", options->requests_path);
    hr_chaos_append(command, "--format ", options->format.is_access_log ? "combined" : NULL);
    hr_chaos_append(command, "--ip-field ", options->format.ip_field_text);
}
