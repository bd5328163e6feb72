/* Request options: the command line of the commands that send a request's attributes. Thread: the main one. */
#ifndef HR_NODE_CLI_CLIENT_REQUEST_OPTIONS_H
#define HR_NODE_CLI_CLIENT_REQUEST_OPTIONS_H

#include "node/cli/client/ask.h"

/* Each option sets the parameter that it is named by. */
#define HR_PARAM_OPTION(name, param)                               \
    {                                                              \
        (name), required_argument, NULL, HR_ASK_OWN + (int)(param) \
    }
#define HR_OPTION_COST HR_PARAM_OPTION("cost", HR_PARAM_COST)
#define HR_OPTION_ID HR_PARAM_OPTION("id", HR_PARAM_ID)
#define HR_OPTION_LIMITS HR_PARAM_OPTION("limits", HR_PARAM_LIMITS)
#define HR_OPTION_AGE HR_PARAM_OPTION("age", HR_PARAM_AGE_MS)
#define HR_OPTION_STATUS HR_PARAM_OPTION("status", HR_PARAM_STATUS)

#define HR_ATTRIBUTES_HELP "An attribute is NAME=VALUE, such as api_key=k1 or route=payments.write.\n"

struct hr_request_command {
    const struct option *options;
    const char *help;
    unsigned required; /* HR_PARAM_BIT of cost, limits or status; or 0 */
};

/* Reads options and attributes. False: the command ends here, with *ret_exit. */
bool hr_request_parse(const struct hr_request_command *command, int argc, char **argv, struct hr_ask *ask,
                      struct hr_params *params, int *ret_exit);

#endif
