#include <stdio.h>
#include <stdlib.h>
#include <strings.h>

#include "node/door/common/common.h"
#include "node/door/envoy/envoy.h"
#include "node/door/http/dashboard.h"
#include "node/door/http/http.h"
#include "node/text/value_text.h"

#define API "/v1/"
#define AUTH API "auth"
#define AUTH_403 API "auth403"
#define OUTCOME API "outcome"
#define JSON_TYPE "application/json"

/* openapi.json, embedded by the build. */
extern const unsigned char hr_openapi[];
extern const size_t hr_openapi_bytes;

static bool starts_with(struct hr_span text, struct hr_span start)
{
    return text.bytes >= start.bytes && memcmp(text.at, start.at, start.bytes) == 0;
}

static struct hr_span after(struct hr_span text, struct hr_span start)
{
    return (struct hr_span){text.at + start.bytes, text.bytes - start.bytes};
}

static bool is_at_or_below(struct hr_span path, struct hr_span root)
{
    return starts_with(path, root) && (path.bytes == root.bytes || path.at[root.bytes] == '/');
}

enum hr_http_route hr_http_route_of(enum hr_door door, struct hr_span path)
{
    if (door != HR_DOOR_API) {
        return hr_http_dashboard_method(path) == HR_METHOD_UNKNOWN ? HR_HTTP_ROUTE_PAGE : HR_HTTP_ROUTE_METHOD;
    }
    if (is_at_or_below(path, HR_SPAN(AUTH))) {
        return HR_HTTP_ROUTE_AUTH;
    }
    if (is_at_or_below(path, HR_SPAN(AUTH_403))) {
        return HR_HTTP_ROUTE_AUTH_403;
    }
    if (starts_with(path, HR_SPAN(API))) {
        return HR_HTTP_ROUTE_METHOD;
    }
    return hr_span_equal(path, HR_SPAN("/json")) ? HR_HTTP_ROUTE_ENVOY : HR_HTTP_ROUTE_PAGE;
}

/* A gateway's connection carries the requests of many, so a token holds for one request. */
static void log_in(struct hr_http_session *session, struct hr_span token)
{
    if (token.bytes > 0 || session->has_token) {
        (void)hr_channel_login(session->channel, token);
    }
    session->has_token = token.bytes > 0;
}

static struct hr_span token_of(const struct hr_http_request *request)
{
    struct hr_span scheme = HR_SPAN("Bearer "), given = request->authorization;
    bool is_bearer = given.bytes > scheme.bytes && strncasecmp(given.at, scheme.at, scheme.bytes) == 0;
    return is_bearer ? hr_http_trim(after(given, scheme)) : request->headroom_token;
}

static void respond_page(struct hr_http_session *session, const struct hr_http_pending *pending,
                         const struct hr_page *page)
{
    struct hr_http_response response = {.status = page->status, .content_type = page->content_type, .body = page->body};
    hr_http_respond(session, pending, &response);
}

static bool find_page(struct hr_channel *channel, struct hr_span path, struct hr_page *ret_page)
{
    if (channel->door == HR_DOOR_API && hr_span_equal(path, HR_SPAN("/openapi.json"))) {
        *ret_page = (struct hr_page){200, JSON_TYPE, {(const char *)hr_openapi, hr_openapi_bytes}};
        return true;
    }
    if (channel->door == HR_DOOR_API && hr_span_equal(path, HR_SPAN("/healthcheck"))) {
        *ret_page = hr_envoy_healthcheck(channel);
        return true;
    }
    if (channel->door == HR_DOOR_API && starts_with(path, HR_SPAN(HR_HTTP_DASHBOARD_ROOT))) {
        return false;
    }
    if (hr_span_equal(path, HR_SPAN(HR_HTTP_DASHBOARD_ROOT "access"))) { /* tells the page which buttons to show */
        const char *access = channel->config->tokens_file[0] == '\0'            ? "\"no_tokens\""
                             : hr_channel_permits(channel, HR_ROLE_ADMIN, NULL) ? "\"admin\""
                                                                                : "\"not_admin\"";
        *ret_page = (struct hr_page){200, JSON_TYPE, hr_span_of(access)};
        return true;
    }
    return hr_channel_page(channel, path, ret_page);
}

static void serve_page(struct hr_http_session *session, const struct hr_http_request *request, struct hr_span path)
{
    struct hr_page page;
    struct hr_http_response file;
    bool is_read = session->form.is_head || hr_span_equal(request->method, HR_SPAN("GET"));
    if (is_read && session->channel->door == HR_DOOR_OPERATOR && hr_http_dashboard_file(path, &file)) {
        hr_http_respond(session, hr_http_begin_response(session), &file);
        return;
    }
    bool is_found = find_page(session->channel, path, &page);
    if (!is_read && (is_found || session->channel->door == HR_DOOR_OPERATOR)) {
        hr_http_refuse(session, 405, HR_CODE_UNIMPLEMENTED, "use GET");
    } else if (!is_found) {
        hr_http_refuse(session, 404, HR_CODE_NOT_FOUND, "there is no such path; /openapi.json lists them");
    } else {
        respond_page(session, hr_http_begin_response(session), &page);
    }
}

static bool is_dashboard(const struct hr_http_session *session)
{
    return session->channel->door == HR_DOOR_OPERATOR;
}

static enum hr_method method_at(const struct hr_http_session *session, struct hr_span path)
{
    if (is_dashboard(session)) {
        return hr_http_dashboard_method(path);
    }
    return session->form.route == HR_HTTP_ROUTE_ENVOY ? HR_METHOD_CHECK : hr_method_find(after(path, HR_SPAN(API)));
}

/* False: it was refused. */
static bool accept_call(struct hr_http_session *session, const struct hr_http_request *request, struct hr_span path)
{
    struct hr_fault fault;
    session->is_peek = hr_span_equal(path, HR_SPAN(API "peek"));
    session->method = session->is_peek ? HR_METHOD_CHECK : method_at(session, path);
    enum hr_role role =
        is_dashboard(session) ? hr_http_dashboard_role(session->method) : hr_method_info(session->method)->role;
    if (session->method == HR_METHOD_UNKNOWN || hr_method_is_binary(session->method)) {
        hr_http_refuse(session, 404, HR_CODE_UNIMPLEMENTED, "there is no such method; /openapi.json lists them");
    } else if (!hr_span_equal(request->method, HR_SPAN("POST"))) {
        hr_http_refuse(session, 405, HR_CODE_UNIMPLEMENTED, "use POST");
    } else if (request->is_cross_site) { /* any content type is taken, so a browser would not ask first */
        hr_http_refuse(session, 403, HR_CODE_PERMISSION_DENIED, "pages of other sites may not call this API");
    } else if (!hr_channel_permits(session->channel, role, &fault)) {
        hr_http_respond_fault(session, hr_http_begin_response(session), hr_http_status_of(fault.code), &fault);
    } else {
        return true;
    }
    return false;
}

/* A `report` with the attributes that forward auth reads from the same headers. It has a path of its own, because
 * gateways pass their clients' headers to /v1/auth. No page of another site can send the header with the status. */
static void begin_report(struct hr_http_session *session, const struct hr_http_request *request)
{
    struct hr_channel *channel = session->channel;
    const struct hr_http_pending *pending = hr_http_begin_response(session);
    struct hr_packer params = hr_channel_begin_call(channel);
    struct hr_fault fault;
    const struct hr_gateway_request from = {request, HR_SPAN(""), &session->peer, &channel->config->api};
    if (hr_http_is_checkable(&from, &fault)) {
        hr_http_pack_report(&params, &from);
        hr_channel_submit(channel, HR_METHOD_REPORT, hr_http_tag_of(pending), &params);
    } else {
        hr_http_respond_fault(session, pending, 400, &fault);
    }
}

bool hr_http_route_head(struct hr_http_session *session, const struct hr_http_request *request, struct hr_span path)
{
    enum hr_http_route route = session->form.route;
    if (route == HR_HTTP_ROUTE_AUTH || route == HR_HTTP_ROUTE_AUTH_403) {
        struct hr_span root = route == HR_HTTP_ROUTE_AUTH ? HR_SPAN(AUTH) : HR_SPAN(AUTH_403);
        log_in(session, request->headroom_token);
        hr_forward_auth_begin(session, request, after(path, root));
        return false;
    }
    if (route == HR_HTTP_ROUTE_METHOD && hr_span_equal(path, HR_SPAN(OUTCOME))) {
        log_in(session, request->headroom_token);
        begin_report(session, request);
        return false;
    }
    log_in(session, token_of(request));
    if (route == HR_HTTP_ROUTE_PAGE) {
        serve_page(session, request, path);
        return false;
    }
    return accept_call(session, request, path);
}

static void finish_exchange(struct hr_http_session *session, struct hr_http_pending *pending)
{
    if (hr_envoy_exchange_is_done(pending->exchange)) {
        struct hr_page page = hr_envoy_json_page(session->channel, pending->exchange);
        respond_page(session, pending, &page);
        hr_envoy_exchange_free(pending->exchange);
        pending->exchange = NULL;
    }
}

static void begin_exchange(struct hr_http_session *session, struct hr_http_pending *pending, struct hr_span body)
{
    struct hr_page refusal;
    pending->exchange = hr_envoy_json_begin(session->channel, body, hr_http_tag_of(pending), &refusal);
    if (pending->exchange == NULL) {
        respond_page(session, pending, &refusal);
    } else {
        finish_exchange(session, pending);
    }
}

/* Returns 0, or the status of the fault. */
static unsigned pack_call(const struct hr_http_session *session, struct hr_span body, struct hr_packer *params,
                          struct hr_fault *ret_fault)
{
    if (!hr_http_pack_params(params, body, session->is_peek, ret_fault)) {
        return 400;
    }
    if (!hr_packer_fits(params)) {
        hr_fault_set(ret_fault, HR_CODE_RESOURCE_EXHAUSTED, "the body is too large");
        return 413;
    }
    return is_dashboard(session) && !hr_http_dashboard_restrict(session->method, params, ret_fault) ? 400 : 0;
}

static void begin_call(struct hr_http_session *session, const struct hr_http_pending *pending, struct hr_span body)
{
    struct hr_packer params = hr_channel_begin_call(session->channel);
    struct hr_fault fault;
    unsigned status = pack_call(session, body, &params, &fault);
    if (status != 0) {
        hr_http_respond_fault(session, pending, status, &fault);
    } else {
        hr_channel_submit(session->channel, session->method, hr_http_tag_of(pending), &params);
    }
}

void hr_http_route_body(struct hr_http_session *session, struct hr_span body)
{
    struct hr_http_pending *pending = hr_http_begin_response(session);
    if (pending->form.route == HR_HTTP_ROUTE_ENVOY) {
        begin_exchange(session, pending, body);
    } else {
        begin_call(session, pending, body);
    }
}

static void respond_result(struct hr_http_session *session, const struct hr_http_pending *pending,
                           struct hr_span result)
{
    char *json = NULL;
    size_t bytes = 0;
    FILE *out = open_memstream(&json, &bytes);
    bool is_written = out != NULL && hr_value_print_json(out, result) == HR_OK && fputc('\n', out) != EOF;
    if (out != NULL && fclose(out) == 0 && is_written) {
        respond_page(session, pending, &(struct hr_page){200, JSON_TYPE, {json, bytes}});
    } else {
        struct hr_fault fault;
        hr_fault_set(&fault, HR_CODE_INTERNAL, "the result cannot be written as JSON");
        hr_http_respond_fault(session, pending, 500, &fault);
    }
    free(json);
}

void hr_http_route_answer(struct hr_http_session *session, const struct hr_call_answer *answer)
{
    struct hr_http_pending *pending = hr_http_pending_of(session, answer->tag);
    if (pending->form.route == HR_HTTP_ROUTE_ENVOY) {
        hr_envoy_exchange_answer(pending->exchange, answer);
        finish_exchange(session, pending);
    } else if (pending->form.route != HR_HTTP_ROUTE_METHOD) {
        hr_forward_auth_answer(session, pending, answer);
    } else if (answer->fault != NULL) {
        hr_http_respond_fault(session, pending, hr_http_status_of(answer->fault->code), answer->fault);
    } else {
        respond_result(session, pending, answer->result);
    }
}
