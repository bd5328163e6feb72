#include "node/door/common/common.h"
#include "node/door/http/http.h"
#include "rpc/api/hex.h"

/* --- responses --- */

static struct hr_span packed_or_empty(const struct hr_packer *text)
{
    return hr_packer_fits(text) ? hr_packer_bytes(text) : HR_SPAN("");
}

static void send_response(struct hr_http_session *session, struct hr_http_pending *pending,
                          struct hr_http_response response, struct hr_packer *headers)
{
    if (response.status != 200) { /* the application says who may read its own response */
        hr_http_write_cors_headers(headers, pending->origin);
    }
    response.headers = packed_or_empty(headers);
    hr_http_respond(session, pending, &response);
    hr_http_buffer_free(session, &pending->decision);
    hr_http_buffer_free(session, &pending->literal);
}

static struct hr_http_response problem_of(unsigned status, const struct hr_packer *body)
{
    return (struct hr_http_response){
        .status = status, .content_type = HR_HTTP_PROBLEM_TYPE, .body = packed_or_empty(body)};
}

static void respond(struct hr_http_session *session, struct hr_http_pending *pending,
                    const struct hr_response_decision *decision)
{
    char headers_room[HR_HTTP_VERDICT_HEADERS_BYTES_MAX], body_room[HR_HTTP_PROBLEM_BYTES_MAX];
    struct hr_packer headers = {headers_room, sizeof(headers_room), 0}, body = {body_room, sizeof(body_room), 0};
    const struct hr_api_config *config = &session->channel->config->api;
    const struct hr_api_refusal *refusal = hr_api_refusal_for(&config->refusals, decision);
    struct hr_http_response response = {.status = hr_http_verdict_status(decision, refusal), .body = HR_SPAN("")};
    hr_http_write_verdict_headers(&headers, decision, config);

    if (refusal != NULL && refusal->body[0] != '\0') {
        response.content_type = refusal->content_type;
        response.body = hr_span_of(refusal->body);
        if (pending->form.route == HR_HTTP_ROUTE_AUTH_403) {
            hr_http_write_refusal_headers(&headers, refusal);
        }
    } else if (!decision->allowed) {
        hr_http_write_denial(&body, decision, response.status);
        response = problem_of(response.status, &body);
    }
    send_response(session, pending, response, &headers);
}

static void respond_full(struct hr_http_session *session, struct hr_http_pending *pending, struct hr_full_denial full)
{
    const struct hr_response_decision denial = {.decided_by = HR_SPAN(""),
                                                .reason = hr_span_of(full.reason),
                                                .retry_after_ms = (int64_t)full.retry_after_s * 1000};
    respond(session, pending, &denial);
}

static void respond_fault(struct hr_http_session *session, struct hr_http_pending *pending,
                          const struct hr_fault *fault)
{
    char headers_room[HR_HTTP_CORS_HEADERS_BYTES_MAX], body_room[HR_HTTP_PROBLEM_BYTES_MAX];
    struct hr_packer headers = {headers_room, sizeof(headers_room), 0}, body = {body_room, sizeof(body_room), 0};
    switch (hr_fault_kind_of(fault->code)) {
    case HR_FAULT_FULL:
        respond_full(session, pending, hr_full_denial_of(fault));
        return;
    case HR_FAULT_BAD_REQUEST:
        hr_http_write_problem(&body, 400, fault);
        send_response(session, pending, problem_of(400, &body), &headers);
        return;
    case HR_FAULT_OUTAGE:
        hr_http_respond_fault(session, pending, hr_http_status_of(fault->code), fault);
        hr_http_buffer_free(session, &pending->decision);
        hr_http_buffer_free(session, &pending->literal);
        return;
    }
}

/* --- checks --- */

void hr_forward_auth_begin(struct hr_http_session *session, const struct hr_http_request *request,
                           struct hr_span path_below)
{
    struct hr_channel *channel = session->channel;
    const struct hr_gateway_request from = {request, path_below, &session->peer, &channel->config->api};
    struct hr_http_pending *pending = hr_http_begin_response(session);
    struct hr_fault fault;
    pending->origin = hr_api_config_cors_origin(from.config, request->origin);
    if (!hr_http_is_checkable(&from, &fault)) {
        respond_fault(session, pending, &fault);
        return;
    }
    struct hr_packer params = hr_channel_begin_call(channel);
    if (hr_http_pack_literal_check(&params, &from) &&
        !hr_http_buffer_add(session, &pending->literal, hr_packer_bytes(&params))) {
        respond_full(session, pending, HR_DENIAL_FULL);
        return;
    }
    params = hr_channel_begin_call(channel);
    hr_http_pack_check(&params, &from);
    hr_channel_submit(channel, HR_METHOD_CHECK, hr_http_tag_of(pending), &params);
}

/* An allow rule has charged nothing, so the check of the path's other reading can take its place. */
static void check_literal_path(struct hr_http_session *session, struct hr_http_pending *pending)
{
    struct hr_packer params = hr_channel_begin_call(session->channel);
    hr_pack_raw(&params, pending->literal.at, pending->literal.bytes);
    hr_http_buffer_free(session, &pending->literal);
    hr_channel_submit(session->channel, HR_METHOD_CHECK, hr_http_tag_of(pending), &params);
}

/* --- decisions --- */

/* False: the request was answered with an error. */
static bool read_decision(struct hr_http_session *session, struct hr_http_pending *pending, struct hr_span packed,
                          struct hr_response_decision *ret_decision)
{
    struct hr_unpacker in = {packed};
    struct hr_fault fault;
    if (hr_unpack_decision(&in, ret_decision) == HR_OK) {
        return true;
    }
    hr_fault_set(&fault, HR_CODE_INTERNAL, "the decision cannot be read");
    respond_fault(session, pending, &fault);
    return false;
}

static void respond_if_due(struct hr_http_session *session, struct hr_http_pending *pending)
{
    struct hr_response_decision decision;
    if (pending->releases > 0 || pending->held_until != 0) {
        return;
    }
    const struct hr_span kept = {pending->decision.at, pending->decision.bytes};
    if (kept.bytes == 0) { /* there was no memory to keep it */
        respond_full(session, pending, HR_DENIAL_FULL);
    } else if (read_decision(session, pending, kept, &decision)) {
        respond(session, pending, &decision);
    }
}

static void release_slots(struct hr_channel *channel, struct hr_http_pending *pending,
                          const struct hr_response_decision *decision)
{
    for (uint32_t i = 0; i < decision->row_count; i++) {
        char digits[HR_LEASE_TEXT_BYTES];
        if (!decision->rows[i].has_lease) {
            continue;
        }
        struct hr_packer params = hr_channel_begin_call(channel);
        hr_hex_write(decision->rows[i].lease, digits);
        hr_pack_map(&params, 1);
        hr_pack_text(&params, HR_SPAN("lease"));
        hr_pack_text(&params, (struct hr_span){digits, sizeof(digits)});
        hr_channel_submit(channel, HR_METHOD_RELEASE, hr_http_tag_of(pending), &params);
        pending->releases++;
    }
}

static void wake_by(struct hr_channel *channel, hr_ns at)
{
    if (channel->wake_at == 0 || at < channel->wake_at) {
        channel->wake_at = at;
    }
}

static void begin_delay(struct hr_channel *channel, struct hr_http_pending *pending, int64_t delay_ms)
{
    int64_t max_ms = (int64_t)channel->config->api.max_delay_ns / HR_NS_PER_MS;
    pending->held_until = channel->now.steady + (delay_ms < max_ms ? delay_ms : max_ms) * HR_NS_PER_MS;
    wake_by(channel, pending->held_until);
}

static void take_decision(struct hr_http_session *session, struct hr_http_pending *pending, struct hr_span packed)
{
    struct hr_channel *channel = session->channel;
    struct hr_response_decision decision;
    if (!read_decision(session, pending, packed, &decision)) {
        return;
    }
    if (pending->literal.bytes > 0 && decision.allowed && hr_span_equal(decision.reason, HR_SPAN("rule"))) {
        check_literal_path(session, pending);
        return;
    }
    bool holds_slots = channel->config->api.hold_slots, is_delayed = decision.delay_ms > 0 && !session->is_draining;
    if (!holds_slots) {
        release_slots(channel, pending, &decision);
    }
    if (pending->releases == 0 && !is_delayed) {
        respond(session, pending, &decision);
    } else if (!hr_http_buffer_add(session, &pending->decision, packed)) {
        if (holds_slots) {
            release_slots(channel, pending, &decision);
        }
        respond_if_due(session, pending);
    } else if (is_delayed) {
        begin_delay(channel, pending, decision.delay_ms);
    }
}

void hr_forward_auth_answer(struct hr_http_session *session, struct hr_http_pending *pending,
                            const struct hr_call_answer *answer)
{
    if (pending->releases > 0) { /* a lease that could not be released expires */
        pending->releases--;
        respond_if_due(session, pending);
    } else if (answer->fault != NULL) {
        respond_fault(session, pending, answer->fault);
    } else {
        take_decision(session, pending, answer->result);
    }
}

void hr_forward_auth_wake(struct hr_http_session *session)
{
    session->channel->wake_at = 0;
    for (uint32_t ticket = session->queue.due; ticket != session->queue.next; ticket++) {
        struct hr_http_pending *pending = &session->pending[ticket % HR_HTTP_PIPELINE_MAX];
        if (pending->held_until > session->channel->now.steady && !session->is_draining) {
            wake_by(session->channel, pending->held_until);
        } else if (pending->held_until != 0) {
            pending->held_until = 0;
            respond_if_due(session, pending);
        }
    }
}
