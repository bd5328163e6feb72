#include <stdio.h>
#include <string.h>

#include "cli/client/client.h"
#include "cli/commands.h"
#include "node/text/attribute_text.h"
#include "node/text/time_text.h"
#include "node/text/value_text.h"
#include "rpc/api/response.h"

#define DEFAULT_NODE "127.0.0.1:7400"
#define TIMEOUT_MS_MAX 3600000

static const struct hr_help connection_help = {
    .before = "Every command that asks a node takes these options.\n",
    .after = "An option overrides the environment, and that overrides $HEADROOM_PROFILE. With --profile the\n"
             "environment is ignored.\n",
};

static bool parse_timeout(const char *text, void *timeout_ms)
{
    int64_t us = 0;
    if (!hr_duration_parse(hr_span_of(text), &us) || us < 1000 || us / 1000 > TIMEOUT_MS_MAX) {
        return false;
    }
    *(uint32_t *)timeout_ms = (uint32_t)(us / 1000);
    return true;
}

struct hr_operands hr_ask_parse(int argc, char **argv, const struct hr_help *help, const struct hr_option *own,
                                struct hr_ask *ret_ask)
{
    static struct hr_profile profile;
    const char *folder = NULL;
    bool is_brief = help != &connection_help;
    *ret_ask = (struct hr_ask){.timeout_ms = 5000, .credentials.profile = &profile};
    struct hr_client_credentials *credentials = &ret_ask->credentials;
    const struct hr_option connection[] = {
        {"json", NULL, "print the answer as JSON", .flag = &ret_ask->json},
        {"node", "HOST:PORT",
         "the node to ask (default: $HEADROOM_NODE, else " DEFAULT_NODE
         "); with several, separated by commas, the first that answers",
         .text = &ret_ask->node, .is_brief = is_brief,
         .heading = is_brief ? "Connection options, which `headroom help connection` explains:" : NULL},
        {"profile", "FOLDER",
         "the files nodes, token and ca.pem, as headroom init writes them (default: $HEADROOM_PROFILE; if no node is "
         "named, " HR_PROFILE_DEFAULT ")",
         .text = &folder, .min = 1},
        {"timeout", "TIME", "how long to wait, such as 250ms or 5s (default 5s)", .parse = parse_timeout,
         .to = &ret_ask->timeout_ms, .must = "be a time from 1ms to 1h, as 250ms or 5s"},
        {"token", "TOKEN", "for a node with tokens (default: $HEADROOM_TOKEN, which ps does not show)",
         .text = &credentials->token},
        {"tls", NULL, "use TLS, and trust the system's CAs (default: on if $HEADROOM_TLS is 1)",
         .flag = &credentials->tls},
        {"tls-ca", "FILE", "use TLS, and trust this CA (default: $HEADROOM_TLS_CA)", .text = &credentials->ca},
        {"tls-cert", "FILE", "use TLS with this client certificate (default: $HEADROOM_TLS_CERT)",
         .text = &credentials->certificate},
        {"tls-key", "FILE", "its key (default: $HEADROOM_TLS_KEY, else the certificate's file)",
         .text = &credentials->key},
        {0},
    };
    const struct hr_operands operands = hr_options_parse(argc, argv, help, own, connection);
    hr_profile_read(&profile, folder, ret_ask->node != NULL);
    return operands;
}

int hr_cmd_connection(int argc, char **argv)
{
    struct hr_ask ask;
    (void)hr_ask_parse(argc, argv, &connection_help, NULL, &ask);
    return hr_cmd_usage("connection is a topic of the help, not a command");
}

static int find_nodes(const struct hr_ask *ask, const char **ret_list)
{
    const struct hr_profile *profile = ask->credentials.profile;
    const char *list =
        ask->node != NULL ? ask->node : hr_profile_choose(profile, NULL, "HEADROOM_NODE", profile->nodes);
    const char *source = list == profile->nodes ? "a node of the profile" : "HEADROOM_NODE";
    if (profile->nodes_problem.what[0] != '\0') {
        return hr_cmd_fail(&profile->nodes_problem);
    }
    if (ask->node != NULL) {
        source = "--node";
    }
    if (list == NULL) {
        list = DEFAULT_NODE;
    }
    for (const char *at = list;; at++) {
        struct hr_address node;
        at += strspn(at, " ");
        const struct hr_span text = {at, strcspn(at, ",")};
        if (hr_address_parse(text, &node) != HR_OK || node.port == 0) {
            return hr_cmd_usage("%s must be HOST:PORT, as 127.0.0.1:7400 or [::1]:7400, not \"%.*s\"", source,
                                (int)text.bytes, text.at);
        }
        at += text.bytes;
        if (*at == '\0') {
            *ret_list = list;
            return HR_EXIT_DONE;
        }
    }
}

int hr_ask_open(const struct hr_ask *ask, struct hr_client *client)
{
    struct headroom_options options = {.timeout_ms = ask->timeout_ms};
    char token[HR_CREDENTIALS_TOKEN_BYTES];
    int status = find_nodes(ask, &options.nodes);
    if (status == HR_EXIT_DONE) {
        status = hr_credentials_options(&ask->credentials, token, &options);
    }
    if (status == HR_EXIT_DONE && !hr_client_open_with(client, options)) {
        status = hr_ask_fail(client, HR_CLIENT_REFUSED);
    }
    return status;
}

int hr_ask_fail(const struct hr_client *client, enum hr_client_end end)
{
    bool would_fail_anywhere = end == HR_CLIENT_REFUSED && client->status <= HEADROOM_UNIMPLEMENTED;
    (void)hr_cmd_fail(&client->problem);
    return would_fail_anywhere ? HR_EXIT_INVALID : HR_EXIT_UNREACHABLE;
}

int hr_ask_garbage(const struct hr_client *client)
{
    struct hr_problem problem;
    hr_problem_what(&problem, "cannot decode the node's answer");
    hr_problem_where(&problem, "%s", client->where);
    (void)hr_cmd_fail(&problem);
    return HR_EXIT_UNREACHABLE;
}

int hr_ask_call(struct hr_client *client, enum hr_method method, const struct hr_params *params,
                struct hr_span *ret_result)
{
    static const struct hr_params none;
    enum hr_client_end end = hr_client_call(client, method, params != NULL ? params : &none, ret_result);
    return end == HR_CLIENT_ANSWERED ? HR_EXIT_DONE : hr_ask_fail(client, end);
}

int hr_ask_once(const struct hr_ask *ask, struct hr_client *client, enum hr_method method,
                const struct hr_params *params, struct hr_span *ret_result)
{
    int status = hr_ask_open(ask, client);
    if (status != HR_EXIT_DONE) {
        return status;
    }
    status = hr_ask_call(client, method, params, ret_result);
    if (status != HR_EXIT_DONE) {
        hr_client_close(client);
    }
    return status;
}

static int print_flag(const struct hr_ask *ask, struct hr_client *client, const struct hr_ask_flag *flag,
                      struct hr_span result)
{
    bool is_set = false;
    if (hr_unpack_flag(result, hr_span_of(flag->key), &is_set) != HR_OK) {
        return hr_ask_garbage(client);
    }
    if (!ask->json) {
        (void)puts(is_set ? flag->yes : flag->no);
    } else if (hr_value_print_json(stdout, result) == HR_OK) {
        (void)fputc('\n', stdout);
    }
    return is_set ? HR_EXIT_DONE : HR_EXIT_FAILED;
}

int hr_ask_flag_of(const struct hr_ask *ask, struct hr_client *client, const struct hr_params *params,
                   const struct hr_ask_flag *flag)
{
    struct hr_span result;
    const int status = hr_ask_call(client, flag->method, params, &result);
    return status == HR_EXIT_DONE ? print_flag(ask, client, flag, result) : status;
}

int hr_ask_flag(const struct hr_ask *ask, const struct hr_params *params, const struct hr_ask_flag *flag)
{
    struct hr_client client;
    int status = hr_ask_open(ask, &client);
    if (status == HR_EXIT_DONE) {
        status = hr_ask_flag_of(ask, &client, params, flag);
        hr_client_close(&client);
    }
    return status;
}

static bool has_attribute(const struct hr_params *params, struct hr_span name)
{
    for (uint32_t i = 0; i < params->attribute_count; i++) {
        if (hr_span_equal(params->attributes[i].name, name)) {
            return true;
        }
    }
    return false;
}

static int add_attribute(const char *argument, struct hr_params *params)
{
    const char *equals = strchr(argument, '=');
    if (equals == NULL) {
        return hr_cmd_usage("an attribute must be NAME=VALUE, not \"%s\"", argument);
    }
    static char rooms[HR_ATTRIBUTES_MAX][HR_ATTRIBUTE_VALUE_BYTES_MAX]; /* a command has one list of attributes */
    struct hr_attribute attribute = {{argument, (size_t)(equals - argument)}, hr_span_of(equals + 1)};
    attribute.value = hr_attribute_shorten(attribute.name, attribute.value, rooms[params->attribute_count]);
    if (!hr_attribute_name_is_valid(attribute.name)) {
        return hr_cmd_usage("an attribute's name must be 1 to 64 of A-Z, a-z, 0-9, _ . -, not \"%.*s\"",
                            (int)(equals - argument), argument);
    }
    if (!hr_attribute_value_is_valid(attribute.value)) {
        return hr_cmd_usage("a value must be UTF-8: attribute %.*s", (int)(equals - argument), argument);
    }
    if (has_attribute(params, attribute.name)) {
        return hr_cmd_usage("the attribute %.*s is given twice", (int)(equals - argument), argument);
    }
    params->attributes[params->attribute_count++] = attribute;
    return HR_EXIT_DONE;
}

int hr_ask_attributes(struct hr_operands operands, struct hr_params *params)
{
    if (operands.count == 0) {
        return hr_cmd_usage("no attribute was given: NAME=VALUE");
    }
    if (operands.count > HR_ATTRIBUTES_MAX) {
        return hr_cmd_usage("at most %d attributes", HR_ATTRIBUTES_MAX);
    }
    int status = HR_EXIT_DONE;
    for (uint32_t i = 0; i < operands.count && status == HR_EXIT_DONE; i++) {
        status = add_attribute(operands.at[i], params);
    }
    params->present |= HR_PARAM_BIT(HR_PARAM_ATTRIBUTES);
    return status;
}
