#include <stdio.h>

#include "cli/client/client.h"
#include "cli/commands.h"

static const struct hr_request_command check = {
    .help.before = "usage: headroom check ATTRIBUTE... [OPTION...]\n"
                   "\n"
                   "Asks a node to decide one request. If it is allowed, its cost is consumed.\n" HR_ATTRIBUTES_HELP,
    .cost = "what the request costs (default 1)",
    .max_wait = "admit it with a delay if its tokens come within this time",
    .id = "the same ID within 60 s gets the same answer and consumes nothing",
    .help.after = "Exit status: 0 allowed, 1 denied, 2 wrong usage, 3 the node did not answer.\n",
};

static const struct hr_request_command peek = {
    .help.before = "usage: headroom peek ATTRIBUTE... [OPTION...]\n"
                   "\n"
                   "Asks a node whether it would allow a request, and consumes nothing.\n" HR_ATTRIBUTES_HELP,
    .cost = "what the request would cost (default 1)",
    .help.after = "Exit status: 0 it would be allowed, 1 denied, 2 wrong usage, 3 the node did not answer.\n",
};

static int print_decision(const struct hr_ask *ask, struct hr_client *client, bool is_peek, struct hr_span result)
{
    static struct hr_response_decision decision; /* 16 KiB */
    struct hr_unpacker in = {result};
    if (hr_unpack_decision(&in, &decision) != HR_OK) {
        return hr_ask_garbage(client);
    }
    if (ask->json) {
        if (!hr_decision_print_json(stdout, &decision)) {
            return hr_cmd_fail_errno("cannot print the decision", "");
        }
    } else {
        const struct hr_decision_look look = {.peek = is_peek, .colour = hr_colour_is_wanted(stdout)};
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
    struct hr_ask ask;
    struct hr_params params;
    int status = hr_request_parse(&check, argc, argv, &ask, &params);
    return status == HR_EXIT_DONE ? decide(&ask, &params) : status;
}

int hr_cmd_peek(int argc, char **argv)
{
    struct hr_ask ask;
    struct hr_params params;
    int status = hr_request_parse(&peek, argc, argv, &ask, &params);
    params.present |= HR_PARAM_BIT(HR_PARAM_PEEK);
    params.peek = true;
    return status == HR_EXIT_DONE ? decide(&ask, &params) : status;
}
