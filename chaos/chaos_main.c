#include "chaos/cmd/cmd_chaos.h"

static const struct hr_command commands[] = {
    {"links", "delay and cut the links of a local cluster", hr_chaos_links},
    {"list", "list the scenarios, the faults and the invariants", hr_chaos_list},
    {"rehearse", "test a copy of your own cluster under the usual faults", hr_chaos_rehearse},
    {"report", "summarise the JSON output of many runs", hr_chaos_report},
    {"run", "run a cluster of real processes under faults", hr_chaos_run},
    {"sim", "simulate a cluster under faults in virtual time", hr_chaos_sim},
};

int main(int argc, char **argv)
{
    static const struct hr_program program = {
        .name = "headroom-chaos",
        .arguments = "[OPTION...]",
        .exits = "0 everything held, 1 something was violated, 2 wrong usage or invalid input, 3 a cluster\n"
                 "did not come up.",
        .commands = commands,
        .command_count = sizeof(commands) / sizeof(commands[0]),
    };
    return hr_program_run(&program, argc, argv);
}
