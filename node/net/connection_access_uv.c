#include <stdlib.h>

#include "node/net/connection_state.h"
#include "rpc/api/params.h"

/* Packets between nodes are sealed, so they need no token. */
#define ANYBODY (HR_ROLE_BIT(HR_ROLE_ANY) | HR_ROLE_BIT(HR_ROLE_PEER))
#define CLIENT (HR_ROLE_BIT(HR_ROLE_CHECK) | HR_ROLE_BIT(HR_ROLE_READ))
#define ADMIN (CLIENT | HR_ROLE_BIT(HR_ROLE_ADMIN))

/* Each worker logs refusals for one cause at one door at most this often, so that no caller can fill a disk. */
#define REFUSAL_LOG_NS (60 * HR_NS_PER_S)

/* NULL: the connection has no token, or the tokens file no longer lists it. */
static const struct hr_token *token_of(const struct hr_connection *connection)
{
    const struct hr_tokens *tokens = connection->all->config.doors->tokens;
    return tokens != NULL && connection->has_token ? hr_tokens_find(tokens, &connection->digest) : NULL;
}

static unsigned roles_of(const struct hr_connection *connection, const struct hr_token *token)
{
    if (connection->lacks_tls || connection->transport == HR_TRANSPORT_NODE_TLS) {
        return HR_ROLE_BIT(HR_ROLE_PEER);
    }
    if (connection->all->config.doors->tokens == NULL) {
        return ANYBODY | (connection->door == HR_DOOR_RPC ? ADMIN : CLIENT);
    }
    if (token == NULL) {
        return ANYBODY;
    }
    return ANYBODY | (token->role == HR_ROLE_ADMIN ? ADMIN : HR_ROLE_BIT(token->role));
}

void hr_connection_review_roles(struct hr_connection *connection)
{
    connection->roles = roles_of(connection, token_of(connection));
}

static void log_sparingly(const struct hr_connection *connection, struct hr_refusal_log *said, const char *event,
                          const char *why)
{
    struct hr_connections *all = connection->all;
    struct hr_now now = hr_clock_now(all->config.clock);
    said->count++;
    if (all->config.doors->log == NULL || now.steady < said->quiet_until) {
        return;
    }
    struct sockaddr_storage peer;
    int bytes = sizeof(peer);
    char from[INET6_ADDRSTRLEN] = "";
    if (uv_tcp_getpeername(&connection->tcp, (struct sockaddr *)&peer, &bytes) == 0) {
        (void)uv_ip_name((struct sockaddr *)&peer, from, sizeof(from)); /* else it stays empty */
    }
    const struct hr_token *token = token_of(connection);
    hr_log_write(
        all->config.doors->log,
        &(struct hr_log_event){now.wall, HR_LOG_WARN, event,
                               HR_LOG_FIELDS(hr_log_text("why", hr_span_of(why)),
                                             hr_log_text("door", hr_span_of(hr_door_name(connection->door))),
                                             hr_log_text("from", hr_span_of(from)),
                                             hr_log_text("token", hr_span_of(token != NULL ? token->name : "")),
                                             hr_log_uint("count", said->count))});
    *said = (struct hr_refusal_log){.quiet_until = now.steady + REFUSAL_LOG_NS};
}

static void log_refusal(const struct hr_connection *connection, enum hr_token_refusal why)
{
    static const char *const texts[] = {[HR_TOKEN_MISSING] = "no token was sent",
                                        [HR_TOKEN_INVALID] = "the token is not valid",
                                        [HR_TOKEN_LACKS_ROLE] = "the token lacks the role"};
    log_sparingly(connection, &connection->all->refusals[connection->door][why], "token_refused", texts[why]);
}

void hr_connection_log_refused_request(const struct hr_connection *connection, const char *why)
{
    log_sparingly(connection, &connection->all->refused_requests[connection->door], "request_refused", why);
}

enum hr_login hr_connection_login(struct hr_connection *connection, struct hr_span token)
{
    if (connection->all->config.doors->tokens == NULL) {
        return HR_LOGIN_UNUSED;
    }
    connection->has_token = token.bytes > 0;
    if (connection->has_token) {
        connection->digest = hr_token_digest(token);
    }
    const struct hr_token *found = token_of(connection);
    connection->roles = roles_of(connection, found);
    if (found != NULL && connection->door != HR_DOOR_OPERATOR) {
        hr_link_remove(&connection->evictable);
    }
    /* These two protocols log in by a command, which fails. In the others the request that has the token fails. */
    if (found == NULL && (connection->door == HR_DOOR_RPC || connection->door == HR_DOOR_REDIS)) {
        log_refusal(connection, HR_TOKEN_INVALID);
    }
    return found != NULL ? HR_LOGIN_ACCEPTED : HR_LOGIN_REJECTED;
}

void hr_connection_explain_refusal(const struct hr_connection *connection, unsigned roles, enum hr_role role,
                                   struct hr_fault *ret_fault)
{
    if ((roles & HR_ROLE_BIT(HR_ROLE_ANY)) == 0) {
        hr_fault_set(ret_fault, HR_CODE_UNAUTHENTICATED,
                     connection->lacks_tls ? "this port requires TLS" : "this connection is for nodes only");
    } else if (connection->all->config.doors->tokens == NULL) {
        hr_fault_set(ret_fault, HR_CODE_PERMISSION_DENIED,
                     "admin methods are offered on this port only if the node file sets auth.tokens_file");
    } else if ((roles & ADMIN) == 0) {
        hr_fault_set(ret_fault, HR_CODE_UNAUTHENTICATED,
                     connection->has_token ? "the token is not valid" : "a token is required");
        log_refusal(connection, connection->has_token ? HR_TOKEN_INVALID : HR_TOKEN_MISSING);
    } else {
        hr_fault_set(ret_fault, HR_CODE_PERMISSION_DENIED, "this needs a token with the role ");
        hr_fault_add(ret_fault, hr_role_name(role));
        log_refusal(connection, HR_TOKEN_LACKS_ROLE);
    }
}

static void pack_identity(const struct hr_connection *connection, uint64_t msgid, struct hr_packer *out)
{
    const struct hr_token *token = token_of(connection);
    hr_pack_result_head(out, msgid);
    hr_pack_map(out, 2);
    hr_pack_text(out, HR_SPAN("name"));
    if (token == NULL) {
        hr_pack_nil(out);
    } else {
        hr_pack_text(out, hr_span_of(token->name));
    }
    hr_pack_text(out, HR_SPAN("role"));
    hr_pack_text(out, hr_span_of(hr_role_name(token == NULL ? HR_ROLE_ADMIN : token->role)));
}

static void serve_auth(struct hr_connection *connection, const struct hr_call *call, struct hr_packer *out)
{
    struct hr_params *params = malloc(sizeof(*params)); /* too large for the stack */
    struct hr_fault fault;
    bool is_read = params != NULL && hr_params_decode(HR_METHOD_AUTH, call->params, params, &fault);
    enum hr_login login = hr_connection_login(connection, is_read ? params->token : HR_SPAN(""));
    if (params == NULL) {
        hr_fault_set(&fault, HR_CODE_RESOURCE_EXHAUSTED, "not enough memory");
    } else if (is_read) {
        hr_fault_set(&fault, HR_CODE_UNAUTHENTICATED, "the token is not valid");
    }
    if (is_read && login != HR_LOGIN_REJECTED) {
        pack_identity(connection, call->msgid, out);
    } else {
        hr_pack_error(out, call->msgid, &fault);
    }
    free(params);
}

/* The name is copied first: the tokens may be reloaded while the call waits for the other workers. */
static enum hr_served serve_change(struct hr_connection *connection, const struct hr_token_digest *digest,
                                   const struct hr_call *call, struct hr_now now, struct hr_packer *out)
{
    const struct hr_connections_config *config = &connection->all->config;
    const struct hr_doors *doors = config->doors;
    const struct hr_token *found = doors->tokens != NULL ? hr_tokens_find(doors->tokens, digest) : NULL;
    const struct hr_token token = found != NULL ? *found : (struct hr_token){.name = ""};
    enum hr_served served = config->serve(config->user, call, now, out);
    bool has_answer = served == HR_SERVED_ANSWERED && hr_packer_fits(out);
    const struct hr_door_change change = {call->method, connection->door, hr_span_of(token.name), call->params,
                                          has_answer ? hr_packer_bytes(out) : HR_SPAN("")};
    doors->on_change(doors->on_change_user, &change);
    return served;
}

enum hr_served hr_connection_serve(struct hr_connection *connection, unsigned roles,
                                   const struct hr_token_digest *digest, const struct hr_call *call, struct hr_now now,
                                   struct hr_packer *out)
{
    struct hr_connections *all = connection->all;
    /* The only check that the operator's port submits is the dashboard's peek, which changes nothing. */
    bool is_peek = connection->door == HR_DOOR_OPERATOR && call->method == HR_METHOD_CHECK;
    enum hr_role role = is_peek ? HR_ROLE_READ : hr_method_info(call->method)->role;
    all->stats.requests[call->method]++;
    if ((roles & HR_ROLE_BIT(role)) == 0) {
        struct hr_fault fault;
        hr_connection_explain_refusal(connection, roles, role, &fault);
        hr_pack_error(out, call->msgid, &fault);
        return HR_SERVED_ANSWERED;
    }
    if (call->method == HR_METHOD_AUTH && connection->door == HR_DOOR_RPC) {
        serve_auth(connection, call, out);
        return HR_SERVED_ANSWERED;
    }
    if (hr_method_is_change(call->method, role) && all->config.doors->on_change != NULL) {
        return serve_change(connection, digest, call, now, out);
    }
    return all->config.serve(all->config.user, call, now, out);
}
