/* Request options: the command line of the commands that send a request's attributes. Thread: the main one. */
#ifndef HR_NODE_CLI_CLIENT_REQUEST_OPTIONS_H
#define HR_NODE_CLI_CLIENT_REQUEST_OPTIONS_H

#include "node/cli/client/ask.h"

#define HR_ATTRIBUTES_HELP "An attribute is NAME=VALUE, such as api_key=k1 or route=payments.write.\n"

struct hr_request_command {
    struct hr_help help;
    const char *cost, *limits, *age, *max_wait, *status, *id; /* the help of each option that the command takes */
    uint64_t required;                                        /* HR_PARAM_BIT of cost, limits or status; or 0 */
};

/* Reads the options, as hr_ask_parse does, and the attributes. Returns an exit status. */
HR_MUST int hr_request_parse(const struct hr_request_command *command, int argc, char **argv, struct hr_ask *ret_ask,
                             struct hr_params *ret_params);

/* The rows of --limits and --max-wait, for a command with a table of its own. */
struct hr_option hr_request_limits_option(const char *help, struct hr_params *params);
struct hr_option hr_request_max_wait_option(const char *help, struct hr_params *params);

#endif
