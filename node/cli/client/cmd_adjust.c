/* The commands that change counters without deciding a request. */
#include "node/cli/client/request_options.h"

static const char charge_help[] =
    "usage: headroom charge ATTRIBUTE... [OPTION...]\n"
    "\n"
    "Books the cost of work that is done, such as tokens or bytes, even beyond the limit.\n"
    "A counter that is in debt denies every request.\n" HR_ATTRIBUTES_HELP "\n"
    "  --cost N          the request's cost (default 1). A limit with its own cost computes the\n"
    "                    amount from the attributes, as in a check; the others book N\n"
    "  --limits NAMES    only these limits, with commas between them\n"
    "  --id ID           the same ID within 60 s charges only once\n" HR_ASK_HELP "\n"
    "Exit status: 0 charged, 1 there was nothing to charge, 2 wrong usage, 3 the node did not answer.\n";

static const char refund_help[] =
    "usage: headroom refund ATTRIBUTE... --cost N [OPTION...]\n"
    "\n"
    "Refunds the cost of an allowed request with these attributes, up to the full limit.\n"
    "To free the slots of a concurrency limit, use headroom release.\n" HR_ATTRIBUTES_HELP "\n"
    "  --cost N          the request's cost. A limit with its own cost computes the amount from\n"
    "                    the attributes, as in a check; the others get N back\n"
    "  --limits NAMES    only these limits, with commas between them\n"
    "  --age TIME        how long ago it was charged, such as 90s: a later window gets nothing\n"
    "  --id ID           the same ID within 60 s refunds only once\n" HR_ASK_HELP "\n"
    "Exit status: 0 given back, 1 there was nothing to give back, 2 wrong usage, 3 the node did not answer.\n";

static const char reset_help[] =
    "usage: headroom reset ATTRIBUTE... --limits NAMES [OPTION...]\n"
    "\n"
    "Clears the counters and penalties that these limits keep for the key in the attributes.\n" HR_ATTRIBUTES_HELP "\n"
    "  --limits NAMES    the limits, with commas between them\n" HR_ASK_HELP "\n"
    "Exit status: 0 cleared, 1 there was nothing to clear, 2 wrong usage, 3 the node did not answer.\n";

static const char report_help[] =
    "usage: headroom report ATTRIBUTE... --status STATUS [OPTION...]\n"
    "\n"
    "Reports how a request ended, for circuit breakers and for penalties with on_status.\n" HR_ATTRIBUTES_HELP "\n"
    "  --status STATUS   a number such as 503, or timeout\n" HR_ASK_HELP "\n"
    "Exit status: 0 reported, 2 wrong usage, 3 the node did not answer.\n";

static int adjust(int argc, char **argv, const struct hr_request_command *command, const struct hr_ask_flag *flag)
{
    struct hr_ask ask = HR_ASK_INIT(argv[0]);
    struct hr_params params = {.cost = 1};
    int status = HR_EXIT_DONE;
    return hr_request_parse(command, argc, argv, &ask, &params, &status) ? hr_ask_flag(&ask, &params, flag) : status;
}

int hr_cmd_charge(int argc, char **argv)
{
    static const struct option options[] = {HR_OPTION_COST, HR_OPTION_LIMITS, HR_OPTION_ID, HR_ASK_OPTIONS};
    static const struct hr_request_command command = {options, charge_help, 0};
    static const struct hr_ask_flag flag = {HR_METHOD_CHARGE, "charged", "charged", "there was nothing to charge"};
    return adjust(argc, argv, &command, &flag);
}

int hr_cmd_refund(int argc, char **argv)
{
    static const struct option options[] = {HR_OPTION_COST, HR_OPTION_LIMITS, HR_OPTION_AGE, HR_OPTION_ID,
                                            HR_ASK_OPTIONS};
    static const struct hr_request_command command = {options, refund_help, HR_PARAM_BIT(HR_PARAM_COST)};
    static const struct hr_ask_flag flag = {HR_METHOD_REFUND, "refunded", "refunded", "there was nothing to give back"};
    return adjust(argc, argv, &command, &flag);
}

int hr_cmd_reset(int argc, char **argv)
{
    static const struct option options[] = {HR_OPTION_LIMITS, HR_ASK_OPTIONS};
    static const struct hr_request_command command = {options, reset_help, HR_PARAM_BIT(HR_PARAM_LIMITS)};
    static const struct hr_ask_flag flag = {HR_METHOD_RESET, "reset", "cleared", "there was nothing to clear"};
    return adjust(argc, argv, &command, &flag);
}

int hr_cmd_report_status(int argc, char **argv)
{
    static const struct option options[] = {HR_OPTION_STATUS, HR_ASK_OPTIONS};
    static const struct hr_request_command command = {options, report_help, HR_PARAM_BIT(HR_PARAM_STATUS)};
    static const struct hr_ask_flag flag = {HR_METHOD_REPORT, "reported", "reported", "it was not reported"};
    return adjust(argc, argv, &command, &flag);
}
