
#include "cli/client/client.h"
#include "cli/commands.h"
#include "rpc/api/hex.h"

static const struct hr_help release_help = {
    .before = "usage: headroom release LEASE [OPTION...]\n"
              "\n"
              "Ends a lease of a concurrency limit. LEASE is the 32 hex digits that headroom check printed.\n",
    .after = "Exit status: 0 released, 1 unknown or expired lease, 2 wrong usage, 3 the node did not answer.\n",
};

static const struct hr_help renew_help = {
    .before = "usage: headroom renew LEASE [OPTION...]\n"
              "\n"
              "Restarts the ttl of a concurrency limit's lease.\n",
    .after = "Exit status: 0 renewed, 1 unknown or expired lease, 2 wrong usage, 3 the node did not answer.\n",
};

static int ask_about_lease(int argc, char **argv, const struct hr_help *help, const struct hr_ask_flag *flag)
{
    struct hr_ask ask;
    struct hr_params params = {.present = HR_PARAM_BIT(HR_PARAM_LEASE)};
    const struct hr_operands operands = hr_ask_parse(argc, argv, help, NULL, &ask);
    if (operands.count != 1) {
        return hr_cmd_usage(operands.count == 0 ? "no lease was given" : "one lease at a time");
    }
    if (!hr_hex_read(hr_span_of(operands.at[0]), &params.lease)) {
        return hr_cmd_usage("a lease must be 32 hexadecimal digits, not \"%s\"", operands.at[0]);
    }
    return hr_ask_flag(&ask, &params, flag);
}

int hr_cmd_release(int argc, char **argv)
{
    static const struct hr_ask_flag flag = {HR_METHOD_RELEASE, "released", "released", "there is no such lease"};
    return ask_about_lease(argc, argv, &release_help, &flag);
}

int hr_cmd_renew(int argc, char **argv)
{
    static const struct hr_ask_flag flag = {HR_METHOD_RENEW, "renewed", "renewed", "there is no such lease"};
    return ask_about_lease(argc, argv, &renew_help, &flag);
}
