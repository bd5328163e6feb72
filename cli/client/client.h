/* Client: how the commands connect to a node, send requests and print answers. For every command that asks a node,
 * and for headroom-chaos.
 *
 * Thread: the main one, unless a section differs. Calls to a node block. */
#ifndef HR_CLI_CLIENT_CLIENT_H
#define HR_CLI_CLIENT_CLIENT_H

#include <limits.h>
#include <stdint.h>
#include <stdio.h>

#include "base/err.h"
#include "base/span.h"
#include "clients/c/headroom.h"
#include "node/net/tls_openssl.h"
#include "node/text/address_text.h"
#include "node/text/options.h"
#include "node/text/problem.h"
#include "rpc/api/method.h"
#include "rpc/api/params.h"
#include "rpc/api/response.h"

/* --- client.c ---
 * Client: libheadroom for the commands, which hold a request as struct hr_params and a failure as struct hr_problem.
 *
 * Opening, and each call, has the whole timeout. With one node a request is sent once. With several, one that is safe
 * to repeat fails over. */

struct hr_client {
    struct headroom *library;
    bool has_several_nodes;
    int fd;                            /* the connection's, to ask for its addresses */
    char where[HR_ADDRESS_TEXT_BYTES]; /* the node that was asked last */
    enum headroom_status status;       /* of the last call */
    struct hr_problem problem;         /* why it failed */
};

/* Both connect. False: client->problem says why, and there is nothing to close. */
HR_MUST bool hr_client_open(struct hr_client *client, const struct hr_address *node, uint32_t timeout_ms);
HR_MUST bool hr_client_open_with(struct hr_client *client, struct headroom_options options);

void hr_client_close(struct hr_client *client);

enum hr_client_end {
    HR_CLIENT_ANSWERED,    /* with a result */
    HR_CLIENT_REFUSED,     /* with an error */
    HR_CLIENT_UNREACHABLE, /* no answer */
};

/* The result is borrowed until the next call; it is one whole value, nested no deeper than HR_NESTING_MAX. */
HR_MUST enum hr_client_end hr_client_call(struct hr_client *client, enum hr_method method,
                                          const struct hr_params *params, struct hr_span *ret_result);

/* --- profile.c ---
 * Profile: a folder with what a client needs to connect, as `headroom init` writes it. `nodes` lists addresses,
 * separated by commas or white space. `token` and `ca.pem` are optional.
 * Memory: the caller's. */

#define HR_PROFILE_DEFAULT "/etc/headroom/client"
#define HR_PROFILE_FILE_BYTES_MAX 20000

/* A text is empty if its file is missing or cannot be read. The problems are kept for when a text is needed, because a
 * command may never connect, or may have a token of its own. */
struct hr_profile {
    char nodes[HR_PROFILE_FILE_BYTES_MAX + 1]; /* with commas between them */
    char token[HR_PROFILE_FILE_BYTES_MAX + 1];
    char ca[PATH_MAX];
    struct hr_problem nodes_problem, token_problem; /* `what` is empty if there is none */
    bool overrides_environment;
};

/* Reads the profile that `folder` or else $HEADROOM_PROFILE names. If neither does, and no node is named, it reads
 * HR_PROFILE_DEFAULT if that exists. `profile` must be zeroed, and stays so if there is none. */
void hr_profile_read(struct hr_profile *profile, const char *folder, bool has_node);

/* The value of one setting: `option`, else the environment's or the profile's, whichever ranks higher. NULL: none. */
const char *hr_profile_choose(const struct hr_profile *profile, const char *option, const char *variable,
                              const char *from_profile);

/* --- credentials.c ---
 * Credentials: how a command proves itself to a node, and checks the node: from its options, else the environment
 * or a profile. */

/* As given on the command line; NULL: not given. */
struct hr_client_credentials {
    const char *token;
    const char *ca, *certificate, *key;
    bool tls;
    const struct hr_profile *profile; /* never NULL */
};

/* Empty: there is none. */
struct hr_span hr_credentials_token(const struct hr_client_credentials *credentials);

/* Room for a token that is one byte too long, which the node will refuse, and a NUL. */
#define HR_CREDENTIALS_TOKEN_BYTES (HR_TOKEN_BYTES_MAX + 2)

/* Sets the token, which is kept in `token`, and TLS in libheadroom's options. Returns an exit status (cmd.h). */
HR_MUST int hr_credentials_options(const struct hr_client_credentials *credentials,
                                   char token[HR_CREDENTIALS_TOKEN_BYTES], struct headroom_options *options);

/* The same for the load generator, which has its own connections. *ret_context is the caller's to free; NULL: TLS is
 * not wanted. */
HR_MUST int hr_credentials_tls(const struct hr_client_credentials *credentials, struct hr_tls_context **ret_context);

/* --- ask.c ---
 * Ask: what the commands that ask a node share: which node, for how long, and how to say what went wrong.
 *
 * Functions that give an exit status have printed their one line where it is not HR_EXIT_DONE. */

/* The connection options. */
struct hr_ask {
    const char *node; /* one or several; NULL: HEADROOM_NODE, the profile's, or the default */
    uint32_t timeout_ms;
    bool json;
    struct hr_client_credentials credentials;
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

/* The same on a client that is open, and stays so. */
HR_MUST int hr_ask_flag_of(const struct hr_ask *ask, struct hr_client *client, const struct hr_params *params,
                           const struct hr_ask_flag *flag);

/* Says that the node's answer is not what the method answers. HR_EXIT_UNREACHABLE. */
int hr_ask_garbage(const struct hr_client *client);

/* Says what client->problem holds. */
int hr_ask_fail(const struct hr_client *client, enum hr_client_end end);

/* Reads NAME=VALUE operands into params. HR_EXIT_INVALID: one is wrong, or there is none. */
HR_MUST int hr_ask_attributes(struct hr_operands operands, struct hr_params *params);

/* --- decision_text.c ---
 * Decisions as `headroom check` prints them: for people, a line that says what was decided and why, and a row for each
 * limit touched; for scripts, one line of JSON, the fields in the order of a replay's answers, then node and region.
 * Thread: any. Memory: the stack. Whether all could be written is for the caller to ask of `out`. */

struct hr_decision_look {
    bool peek;   /* nothing was consumed: the words say what would be */
    bool colour; /* a terminal that shows it */
};

void hr_decision_print(FILE *out, const struct hr_response_decision *decision, const struct hr_decision_look *look);

/* False: not enough memory, as errno says; nothing was printed. */
bool hr_decision_print_json(FILE *out, const struct hr_response_decision *decision);

/* True if `out` is a terminal, unless NO_COLOR (no-color.org) is set, or TERM is unset or "dumb". */
bool hr_colour_is_wanted(FILE *out);

/* --- limits_diff.c ---
 * `headroom limits diff`. */

/* Loads the file with its lists, asks the node what a reload of it would do, and prints that. Returns an exit status.
 */
int hr_limits_diff_run(const struct hr_ask *ask, const char *path);

/* --- override_import.c ---
 * `headroom override import`: sends the lines of an overrides file in batches. */

/* Returns an exit status. */
int hr_override_import(const struct hr_ask *ask, struct hr_client *client, const char *path);

/* --- pipeline.c ---
 * Pipeline: sends several requests on a client's connection without waiting for each answer.
 * Memory: heap. */

struct hr_pipelined {
    const struct hr_params *params; /* NULL: it is left out */
    char *result;
    size_t result_bytes;
};

/* Runs `count` idempotent requests. Each result is the caller's to free. A request that has failed or is unanswered
 * leaves NULL: repeat it with hr_client_call, which fails over and names the cause. */
void hr_client_pipeline(struct hr_client *client, enum hr_method method, struct hr_pipelined *requests, uint32_t count);

/* --- request_options.c ---
 * Request options: the command line of the commands that send a request's attributes. */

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

/* --- status_summary.c --- */

/* Prints the verdict and the problems of a `status` result, so that they fit the terminal of standard output. */
HR_MUST enum hr_err hr_status_print_summary(struct hr_span result);

#endif
