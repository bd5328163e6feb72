/* Ask: what the commands that ask a node share: which node, for how long, and how to say what went wrong.
 *
 * Functions that give an exit status have printed their one line where it is not HR_EXIT_DONE.
 * Thread: the main one. */
#ifndef HR_NODE_CLI_CLIENT_ASK_H
#define HR_NODE_CLI_CLIENT_ASK_H

#include <stdbool.h>
#include <stdint.h>

#include "base/err.h"
#include "base/span.h"
#include "node/cli/client/client.h"
#include "node/cli/client/credentials.h"
#include "node/text/options.h"
#include "rpc/api/params.h"

/* The connection options. */
struct hr_ask {
    const char *node; /* one or several; NULL: HEADROOM_NODE, the profile's, or the default */
    uint32_t timeout_ms;
    bool json;
    struct hr_credentials credentials;
};

/* hr_options_parse with the command's own options, which may be NULL, and the connection options. */
struct hr_operands hr_ask_parse(int argc, char **argv, const struct hr_help *help, const struct hr_option *own,
                                struct hr_ask *ret_ask);

/* Connects, and presents the credentials. After any other status than HR_EXIT_DONE there is nothing to close. */
HR_MUST int hr_ask_open(const struct hr_ask *ask, struct hr_client *client);

/* Calls. params NULL: none. HR_EXIT_INVALID: the node refused for what was asked; HR_EXIT_UNREACHABLE: for its own
 * reasons, or did not answer. */
HR_MUST int hr_ask_call(struct hr_client *client, enum hr_method method, const struct hr_params *params,
                        struct hr_span *ret_result);

/* The two in one, for a command that asks once. The client is to be closed after HR_EXIT_DONE only. */
HR_MUST int hr_ask_once(const struct hr_ask *ask, struct hr_client *client, enum hr_method method,
                        const struct hr_params *params, struct hr_span *ret_result);

/* Asks once for a thing that is answered by one boolean, prints the answer, and gives HR_EXIT_DONE for true and
 * HR_EXIT_FAILED for false. */
struct hr_ask_flag {
    enum hr_method method;
    const char *key;      /* of the boolean */
    const char *yes, *no; /* the answers in words */
};
HR_MUST int hr_ask_flag(const struct hr_ask *ask, const struct hr_params *params, const struct hr_ask_flag *flag);

/* Says that the node's answer is not what the method answers. HR_EXIT_UNREACHABLE. */
int hr_ask_garbage(const struct hr_client *client);

/* Says what client->problem holds. */
int hr_ask_fail(const struct hr_client *client, enum hr_client_end end);

/* Reads NAME=VALUE operands into params. HR_EXIT_INVALID: one is wrong, or there is none. */
HR_MUST int hr_ask_attributes(struct hr_operands operands, struct hr_params *params);

#endif
