#include "node/door/http/codec.h"

#include "base/minmax.h"
#include "node/door/common/common.h"
#include "node/door/http/http.h"
#include "rpc/msgpack/frame.h"

struct bounds {
    size_t head_bytes, body_bytes;
};

/* Caddy and Traefik pass on heads of 1 MiB, and repeat the target in a header. */
static const struct bounds api_bounds = {HR_UNCONSUMED_BYTES_MAX, HR_FRAME_BYTES_MAX};
static const struct bounds operator_bounds = {8192, 1024};
static const struct bounds dashboard_call_bounds = {8192, HR_FRAME_BYTES_MAX};

static const struct bounds *bounds_of(const struct hr_http_session *session)
{
    if (session->channel->door == HR_DOOR_API) {
        return &api_bounds;
    }
    return session->form.route == HR_HTTP_ROUTE_METHOD ? &dashboard_call_bounds : &operator_bounds;
}

static bool open_session(void *state, struct hr_channel *channel)
{
    struct hr_http_session *session = state;
    session->channel = channel;
    session->peer = hr_http_peer_of(channel->peer.bytes, &channel->config->api);
    return true;
}

static void end_request(struct hr_http_session *session)
{
    session->in_body = session->needs_body = session->channel->is_partial = false;
    session->channel->requests++;
    session->gap_bytes = 0;
    hr_http_buffer_free(session, &session->body);
}

/* After this nobody knows where the next request begins. */
static void fail_request(struct hr_http_session *session, struct hr_http_fault fault)
{
    bool is_answered = session->in_body && !session->needs_body;
    bool is_malformed = fault.status == 400 || fault.status == 501 || fault.status == 505;
    end_request(session);
    session->is_closing = true;
    session->channel->is_broken |= is_malformed;
    if (!is_answered) {
        enum hr_code code = fault.status == 408 ? HR_CODE_DEADLINE_EXCEEDED : HR_CODE_RESOURCE_EXHAUSTED;
        hr_http_refuse(session, fault.status, is_malformed ? HR_CODE_INVALID_ARGUMENT : code, fault.why);
    }
}

static void complete_request(struct hr_http_session *session, struct hr_span body)
{
    if (session->needs_body) {
        session->needs_body = false;
        hr_http_route_body(session, body);
    }
    end_request(session);
}

static void ask_for_body(struct hr_http_session *session)
{
    const struct hr_span go_on = HR_SPAN("HTTP/1.1 100 Continue\r\n\r\n");
    hr_answer_queue_put(&session->queue, session->channel, hr_answer_queue_take(&session->queue), &go_on, 1);
}

static void begin_request(struct hr_http_session *session, const struct hr_http_request *request, struct hr_span path)
{
    enum hr_http_route route = session->form.route;
    bool drops_any_body = route == HR_HTTP_ROUTE_AUTH || route == HR_HTTP_ROUTE_AUTH_403;
    session->form.is_head = hr_span_equal(request->method, HR_SPAN("HEAD"));
    session->form.is_1_0 = request->is_1_0;
    session->is_last = !request->keeps_alive;
    session->body_bytes_left = drops_any_body ? SIZE_MAX : bounds_of(session)->body_bytes;
    if (request->content_length > session->body_bytes_left) {
        fail_request(session, (struct hr_http_fault){413, "the body is larger than 1 MiB"});
        return;
    }
    /* A client that is answered in place of 100 Continue may send its body or not. */
    bool awaits_continue = request->has_body && request->expects_continue;
    session->is_last |= awaits_continue;
    session->needs_body = hr_http_route_head(session, request, path);
    if (awaits_continue && session->needs_body) {
        session->is_last = !request->keeps_alive;
        ask_for_body(session);
    }
    session->in_body = session->channel->is_partial = request->has_body && (session->needs_body || !awaits_continue);
    if (!session->in_body) {
        complete_request(session, HR_SPAN(""));
    }
}

/* Some clients send one empty line after a request (RFC 9112, 2.2). Any other begins the next request, and its time. */
static void note_gap(struct hr_http_session *session, size_t bytes)
{
    session->gap_bytes += bytes;
    session->channel->is_partial = session->gap_bytes > sizeof("\r\n") - 1 || session->channel->requests == 0;
}

static size_t read_head(struct hr_http_session *session, struct hr_span arrived)
{
    const struct hr_channel *channel = session->channel;
    struct hr_http_head head;
    size_t consumed =
        hr_http_read_head(&session->reader, arrived, &channel->config->api, bounds_of(session)->head_bytes, &head);
    struct hr_span path = hr_http_target_path(head.request.target);
    session->form = (struct hr_http_form){.route = hr_http_route_of(channel->door, path)};
    if (head.fault.status != 0) {
        fail_request(session, head.fault);
    } else if (head.is_whole) {
        begin_request(session, &head.request, path);
    } else {
        note_gap(session, consumed);
    }
    return consumed;
}

/* A body that arrives in one piece is not copied. */
struct gathering {
    struct hr_http_session *session;
    struct hr_span piece; /* the latest, which is not in the session's buffer yet */
    bool lacks_room;
};

static void gather(void *context, struct hr_span piece)
{
    struct gathering *gathering = context;
    struct hr_http_session *session = gathering->session;
    if (session->needs_body) {
        gathering->lacks_room |= !hr_http_buffer_add(session, &session->body, gathering->piece);
        gathering->piece = piece;
    }
}

static size_t read_body(struct hr_http_session *session, struct hr_span arrived)
{
    struct gathering gathering = {.session = session, .piece = HR_SPAN("")};
    struct hr_http_body body = {.take = gather, .context = &gathering};
    arrived.bytes = hr_min(arrived.bytes, session->body_bytes_left);
    size_t consumed = hr_http_read_body(&session->reader, arrived, &body);
    session->body_bytes_left -= consumed;
    if (!body.is_whole || session->body.bytes > 0) {
        gather(&gathering, HR_SPAN(""));
    }
    if (body.fault.status != 0) {
        fail_request(session, body.fault);
    } else if (gathering.lacks_room) {
        fail_request(session, (struct hr_http_fault){503, "the node has no room for the body"});
    } else if (body.is_whole) {
        struct hr_span kept = {session->body.at, session->body.bytes};
        complete_request(session, kept.bytes > 0 ? kept : gathering.piece);
    } else if (session->body_bytes_left == 0) {
        fail_request(session, (struct hr_http_fault){413, "the body is larger than 1 MiB"});
    }
    return consumed;
}

/* A request may take two tickets: one for 100 Continue. */
static bool may_begin_request(struct hr_http_session *session)
{
    return !session->is_closing && session->queue.next - session->queue.due + 2 <= HR_HTTP_PIPELINE_MAX &&
           hr_channel_has_room(session->channel);
}

static void end_if_done(struct hr_http_session *session)
{
    if (session->is_closing && !session->in_body && hr_answer_queue_is_empty(&session->queue)) {
        hr_channel_end(session->channel);
    }
}

static size_t read_requests(void *state, struct hr_span arrived)
{
    struct hr_http_session *session = state;
    size_t consumed = 0, step = 1;
    while (step > 0 && consumed < arrived.bytes && (session->in_body || may_begin_request(session))) {
        struct hr_span rest = {arrived.at + consumed, arrived.bytes - consumed};
        step = session->in_body ? read_body(session, rest) : read_head(session, rest);
        consumed += step;
    }
    end_if_done(session);
    return session->is_closing && !session->in_body ? arrived.bytes : consumed;
}

static void put_answer(void *state, const struct hr_call_answer *answer)
{
    hr_http_route_answer(state, answer);
    end_if_done(state);
}

static void wake(void *state)
{
    hr_forward_auth_wake(state);
    end_if_done(state);
}

static void drain(void *state)
{
    struct hr_http_session *session = state;
    session->is_draining = true;
    wake(session);
}

static void refuse(void *state, enum hr_door_refusal why)
{
    struct hr_http_session *session = state;
    if (!session->is_closing && hr_answer_queue_is_empty(&session->queue)) {
        fail_request(session, why == HR_REFUSAL_SLOW
                                  ? (struct hr_http_fault){408, "the request took too long to arrive"}
                                  : (struct hr_http_fault){503, "the node has no room for the request"});
    }
}

static void close_session(void *state)
{
    struct hr_http_session *session = state;
    for (uint32_t i = 0; i < HR_HTTP_PIPELINE_MAX; i++) {
        hr_http_buffer_free(session, &session->pending[i].decision);
        hr_http_buffer_free(session, &session->pending[i].literal);
        hr_envoy_exchange_free(session->pending[i].exchange);
    }
    hr_http_buffer_free(session, &session->body);
    hr_answer_queue_deinit(&session->queue);
}

#define BUSY "HTTP/1.1 503 Service Unavailable\r\nContent-Length: 0\r\nRetry-After: 1\r\nConnection: close\r\n\r\n"

const struct hr_codec hr_http_codec = {
    .state_bytes = sizeof(struct hr_http_session),
    .busy = {BUSY, sizeof(BUSY) - 1},
    .open = open_session,
    .read = read_requests,
    .put_answer = put_answer,
    .timer = wake,
    .drain = drain,
    .refuse = refuse,
    .close = close_session,
};
