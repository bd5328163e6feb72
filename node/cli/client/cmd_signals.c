#include <string.h>

#include "node/cli/client/ask.h"
#include "rpc/msgpack/scalar.h"

static const char help[] = "usage: headroom signals set NAME VALUE [OPTION...]\n"
                           "\n"
                           "Sets a gauge of the limits file on all nodes of the region, until its ttl is over.\n"
                           "VALUE is a number, such as 85 or 0.25; write -- before a negative one.\n"
                           "headroom status shows the state of all signals.\n"
                           "\n" HR_ASK_HELP "\n"
                           "Exit status: 0 done, 2 wrong usage or no such gauge, 3 the node did not answer.\n";

int hr_cmd_signals(int argc, char **argv)
{
    static const struct option options[] = {HR_ASK_OPTIONS};
    static const struct hr_ask_flag flag = {HR_METHOD_SIGNALS_SET, "set", "set", "it was not set"};
    struct hr_ask ask = HR_ASK_INIT(argv[0]);
    struct hr_params params = {.present = HR_PARAM_BIT(HR_PARAM_NAME) | HR_PARAM_BIT(HR_PARAM_VALUE)};
    int status = HR_EXIT_DONE;
    if (hr_ask_option(&ask, argc, argv, options, help, &status) != HR_OPTION_END) {
        return status;
    }
    if (argc - optind != 3 || strcmp(argv[optind], "set") != 0) {
        return hr_cmd_usage(ask.command, "signals takes set, a gauge's NAME, and a VALUE");
    }
    if (hr_millionths_parse(hr_span_of(argv[optind + 2]), &params.value_millionths) != HR_OK) {
        return hr_cmd_usage(ask.command, "a gauge's value must be a number, such as 85 or 0.25, not \"%s\"",
                            argv[optind + 2]);
    }
    params.name = hr_span_of(argv[optind + 1]);
    return hr_ask_flag(&ask, &params, &flag);
}
