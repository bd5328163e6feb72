#include <string.h>

#include "limiter/policy/limit.h"
#include "node/cli/client/client.h"
#include "node/cli/commands.h"

static const struct hr_help help = {
    .before = "usage: headroom region remove NAME --lost [OPTION...]\n"
              "\n"
              "Removes a permanently lost region: the others get its share of the global caps, and changes\n"
              "no longer wait for it. Stop all of its nodes first. What they have admitted from that share\n"
              "without reporting it, or still admit, comes on top of every strict cap.\n",
    .after = "Exit status: 0 done, 2 wrong usage, no such other region, or one of its nodes is alive,\n"
             "3 the node did not answer, or has no majority.\n",
    .subcommands = "remove",
};

static int remove_region(const struct hr_ask *ask, const char *name)
{
    const struct hr_params params = {.present = HR_PARAM_BIT(HR_PARAM_NAME), .name = hr_span_of(name)};
    const struct hr_ask_flag flag = {HR_METHOD_REGIONS_REMOVE, "removed",
                                     "removed: anything that its nodes still admit comes on top of every cap",
                                     "it was not removed"};
    if (!hr_node_name_is_valid(params.name)) {
        return hr_cmd_usage("a region's name must be 1 to 64 of a-z, 0-9 and -, not \"%s\"", name);
    }
    return hr_ask_flag(ask, &params, &flag);
}

int hr_cmd_region(int argc, char **argv)
{
    struct hr_ask ask;
    bool is_lost = false;
    const struct hr_option options[] = {
        {"lost", NULL, "confirm that all of its nodes are stopped", .flag = &is_lost},
        {0},
    };
    const struct hr_operands operands = hr_ask_parse(argc, argv, &help, options, &ask);
    if (operands.count != 2 || strcmp(operands.at[0], "remove") != 0) {
        return hr_cmd_usage("region takes remove and one NAME");
    }
    if (!is_lost) {
        return hr_cmd_usage("stop all nodes of the region, then confirm with --lost");
    }
    return remove_region(&ask, operands.at[1]);
}
