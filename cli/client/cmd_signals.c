#include <string.h>

#include "cli/client/client.h"
#include "cli/commands.h"
#include "rpc/msgpack/scalar.h"

static const struct hr_help help = {
    .before = "usage: headroom signals set NAME VALUE [OPTION...]\n"
              "\n"
              "Sets a gauge of the limits file on all nodes of the region, until its ttl is over.\n"
              "VALUE is a number, such as 85 or 0.25; write -- before a negative one.\n"
              "headroom status --all shows the state of all signals.\n",
    .after = "Exit status: 0 done, 2 wrong usage or no such gauge, 3 the node did not answer.\n",
    .subcommands = "set",
};

int hr_cmd_signals(int argc, char **argv)
{
    static const struct hr_ask_flag flag = {HR_METHOD_SIGNALS_SET, "set", "set", "it was not set"};
    struct hr_ask ask;
    struct hr_params params = {.present = HR_PARAM_BIT(HR_PARAM_NAME) | HR_PARAM_BIT(HR_PARAM_VALUE)};
    const struct hr_operands operands = hr_ask_parse(argc, argv, &help, NULL, &ask);
    if (operands.count != 3 || strcmp(operands.at[0], "set") != 0) {
        return hr_cmd_usage("signals takes set, a gauge's NAME, and a VALUE");
    }
    if (hr_millionths_parse(hr_span_of(operands.at[2]), &params.value_millionths) != HR_OK) {
        return hr_cmd_usage("a gauge's value must be a number, such as 85 or 0.25, not \"%s\"", operands.at[2]);
    }
    params.name = hr_span_of(operands.at[1]);
    return hr_ask_flag(&ask, &params, &flag);
}
