#include <string.h>

#include "cli/client/client.h"
#include "cli/commands.h"
#include "limiter/policy/limit.h"

static const struct hr_help help = {
    .before = "usage: headroom region remove NAME --lost [OPTION...]\n"
              "       headroom region recover NAME --lost [--keep-shares] [OPTION...]\n"
              "\n"
              "remove gives up a permanently lost region: the others get its share of the global caps, and changes\n"
              "no longer wait for it. Stop all of its nodes first. What they have admitted from that share\n"
              "without reporting it, or still admit, comes on top of every strict cap.\n"
              "\n"
              "recover continues a region that has lost its majority, from the node that is asked and those in\n"
              "contact with it. They keep their counters, and the other nodes are forgotten. Stop those first.\n"
              "The region forfeits its share of the running strict quotas, unless --keep-shares is given.\n",
    .after = "Exit status: 0 done, 2 wrong usage, the wrong region, or a lost node is alive,\n"
             "3 the node did not answer, or cannot tell yet what is lost.\n",
    .subcommands = "remove recover",
};

static const struct hr_ask_flag removal = {HR_METHOD_REGIONS_REMOVE, "removed",
                                           "removed: anything that its nodes still admit comes on top of every cap",
                                           "it was not removed"};
static const struct hr_ask_flag recovery = {HR_METHOD_REGIONS_RECOVER, "recovered",
                                            "recovered: the region continues from this node; add new nodes now",
                                            "it was not recovered"};

int hr_cmd_region(int argc, char **argv)
{
    struct hr_ask ask;
    bool is_lost = false, keeps_shares = false;
    const struct hr_option options[] = {
        {"lost", NULL, "confirm that the lost nodes are stopped", .flag = &is_lost},
        {"keep-shares", NULL,
         "recover: confirm that the lost nodes never served while this one was down or cut off. If they did, a strict "
         "quota can be exceeded by what they admitted or lent",
         .flag = &keeps_shares},
        {0},
    };
    const struct hr_operands operands = hr_ask_parse(argc, argv, &help, options, &ask);
    const bool recovers = operands.count == 2 && strcmp(operands.at[0], "recover") == 0;
    if (!recovers && (operands.count != 2 || strcmp(operands.at[0], "remove") != 0)) {
        return hr_cmd_usage("region takes remove or recover, and one NAME");
    }
    if (keeps_shares && !recovers) {
        return hr_cmd_usage("--keep-shares is only for recover");
    }
    if (!is_lost) {
        return hr_cmd_usage("stop all %snodes of the region, then confirm with --lost", recovers ? "lost " : "");
    }
    const struct hr_params params = {.present = HR_PARAM_BIT(HR_PARAM_NAME) |
                                                (keeps_shares ? HR_PARAM_BIT(HR_PARAM_KEEP_SHARES) : 0),
                                     .keep_shares = keeps_shares,
                                     .name = hr_span_of(operands.at[1])};
    if (!hr_node_name_is_valid(params.name)) {
        return hr_cmd_usage("a region's name must be 1 to 64 of a-z, 0-9 and -, not \"%s\"", operands.at[1]);
    }
    return hr_ask_flag(&ask, &params, recovers ? &recovery : &removal);
}
