#include "cli/commands.h"

static const struct hr_command commands[] = {
    {"audit", "search the decision log", hr_cmd_audit},
    {"backup", "write a region's counters to a file", hr_cmd_backup},
    {"bench", "measure throughput and latency of a node", hr_cmd_bench},
    {"charge", "book the cost of work that is done", hr_cmd_charge},
    {"check", "ask a node to decide a request", hr_cmd_check},
    {"config", "check a node file or a limits file", hr_cmd_config},
    {"connection", NULL, hr_cmd_connection},
    {"explain", "show which limits apply to a request, and why", hr_cmd_explain},
    {"gateway", "write a gateway's configuration for a cluster", hr_cmd_gateway},
    {"incidents", "list the faults that may have made usage inexact", hr_cmd_incidents},
    {"init", "write the files of a cluster with TLS and tokens", hr_cmd_init},
    {"limits", "show, compare or change a node's limits", hr_cmd_limits},
    {"lists", "add entries to a list, or remove them", hr_cmd_lists},
    {"local", "start a whole cluster on loopback", hr_cmd_local},
    {"members", "list the nodes of the cluster", hr_cmd_members},
    {"override", "give one customer another amount of a limit", hr_cmd_override},
    {"peek", "ask a node what it would decide", hr_cmd_peek},
    {"refund", "give back what a request took", hr_cmd_refund},
    {"region", "remove a lost region, or recover one from a survivor", hr_cmd_region},
    {"release", "end a lease", hr_cmd_release},
    {"reload", "make a node reread its files, and print the result", hr_cmd_reload},
    {"renew", "restart the ttl of a lease", hr_cmd_renew},
    {"replay", "run recorded requests through a limits file", hr_cmd_replay},
    {"report", "tell signals and penalties how a request ended", hr_cmd_report_status},
    {"reset", "clear the counters and penalties of one key", hr_cmd_reset},
    {"restore", "merge a backup into a region", hr_cmd_restore},
    {"signals", "set a gauge", hr_cmd_signals},
    {"status", "print the state of a node", hr_cmd_status},
    {"test", "run test cases against a limits file", hr_cmd_test},
    {"token", "make a token for a client", hr_cmd_token},
    {"top", "show what a node decides, live", hr_cmd_top},
    {"usage", "print what keys have used of their limits", hr_cmd_show_usage},
};

int main(int argc, char **argv)
{
    static const struct hr_program program = {
        .name = "headroom",
        .arguments = "[OPTION...] [ARGUMENT...]",
        .exits = "0 done or allowed, 1 denied or a test that failed, 2 wrong usage or invalid input,\n"
                 "3 the node did not answer.",
        .commands = commands,
        .command_count = sizeof(commands) / sizeof(commands[0]),
    };
    return hr_program_run(&program, argc, argv);
}
