#include <stdio.h>

#include "node/cli/client/decision_text.h"
#include "node/cli/client/request_options.h"

static const char check_help[] =
    "usage: headroom check ATTRIBUTE... [OPTION...]\n"
    "\n"
    "Asks a node to decide one request. If it is allowed, its cost is consumed.\n" HR_ATTRIBUTES_HELP "\n"
    "  --cost N          what the request costs (default 1)\n"
    "  --id ID           the same ID within 60 s gets the same answer and consumes nothing\n" HR_ASK_HELP "\n"
    "Exit status: 0 allowed, 1 denied, 2 wrong usage, 3 the node did not answer.\n";

static const char peek_help[] =
    "usage: headroom peek ATTRIBUTE... [OPTION...]\n"
    "\n"
    "Asks a node whether it would allow a request, and consumes nothing.\n" HR_ATTRIBUTES_HELP "\n"
    "  --cost N          what the request would cost (default 1)\n" HR_ASK_HELP "\n"
    "Exit status: 0 it would be allowed, 1 denied, 2 wrong usage, 3 the node did not answer.\n";

static int print_decision(const struct hr_ask *ask, struct hr_client *client, bool peek, struct hr_span result)
{
    static struct hr_response_decision decision; /* 16 KiB */
    struct hr_unpacker in = {result};
    if (hr_unpack_decision(&in, &decision) != HR_OK) {
        return hr_ask_garbage(client);
    }
    if (ask->json) {
        hr_decision_print_json(stdout, &decision);
    } else {
        const struct hr_decision_look look = {.peek = peek, .colour = hr_colour_is_wanted(stdout)};
        hr_decision_print(stdout, &decision, &look);
    }
    return decision.allowed ? HR_EXIT_DONE : HR_EXIT_FAILED;
}

static int decide(const struct hr_ask *ask, const struct hr_params *params)
{
    struct hr_client client;
    struct hr_span result;
    int status = hr_ask_once(ask, &client, HR_METHOD_CHECK, params, &result);
    if (status == HR_EXIT_DONE) {
        status = print_decision(ask, &client, params->peek, result);
        hr_client_close(&client);
    }
    return status;
}

int hr_cmd_check(int argc, char **argv)
{
    static const struct option options[] = {HR_OPTION_COST, HR_OPTION_ID, HR_ASK_OPTIONS};
    static const struct hr_request_command command = {options, check_help, 0};
    struct hr_ask ask = HR_ASK_INIT(argv[0]);
    struct hr_params params = {.cost = 1};
    int status = HR_EXIT_DONE;
    return hr_request_parse(&command, argc, argv, &ask, &params, &status) ? decide(&ask, &params) : status;
}

int hr_cmd_peek(int argc, char **argv)
{
    static const struct option options[] = {HR_OPTION_COST, HR_ASK_OPTIONS};
    static const struct hr_request_command command = {options, peek_help, 0};
    struct hr_ask ask = HR_ASK_INIT(argv[0]);
    struct hr_params params = {.cost = 1, .peek = true, .present = HR_PARAM_BIT(HR_PARAM_PEEK)};
    int status = HR_EXIT_DONE;
    return hr_request_parse(&command, argc, argv, &ask, &params, &status) ? decide(&ask, &params) : status;
}
