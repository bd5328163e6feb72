#include "node/door/http/forward_auth.h"

#include "node/door/common/attributes.h"
#include "node/door/http/verdict.h"
#include "rpc/api/hex.h"

void hr_forward_auth_begin(struct hr_http_session *session, const struct hr_http_request *request,
                           struct hr_span path_below)
{
    struct hr_channel *channel = session->channel;
    const struct hr_http_pending *pending = hr_http_begin_response(session);
    struct hr_packer params = hr_channel_begin_call(channel);
    struct hr_fault fault;
    if (hr_http_pack_check(&params, request, path_below, &session->peer, &channel->config->api, &fault)) {
        hr_channel_submit(channel, HR_METHOD_CHECK, hr_http_tag_of(pending), &params);
    } else {
        hr_http_respond_fault(session, pending, 400, &fault);
    }
}

static void respond(struct hr_http_session *session, const struct hr_http_pending *pending,
                    const struct hr_response_decision *decision)
{
    char headers_room[HR_HTTP_VERDICT_HEADERS_BYTES_MAX], body_room[HR_HTTP_PROBLEM_BYTES_MAX];
    struct hr_packer headers = {headers_room, sizeof(headers_room), 0}, body = {body_room, sizeof(body_room), 0};
    struct hr_http_response response = {.status = hr_http_verdict_status(decision)};
    hr_http_write_verdict_headers(&headers, decision, &session->channel->config->api);
    if (!decision->allowed) {
        hr_http_write_denial(&body, decision);
        response.content_type = HR_HTTP_PROBLEM_TYPE;
    }
    response.headers = hr_packer_fits(&headers) ? hr_packer_bytes(&headers) : HR_SPAN("");
    response.body = hr_packer_fits(&body) ? hr_packer_bytes(&body) : HR_SPAN("");
    hr_http_respond(session, pending, &response);
}

/* False: the request was answered with an error. */
static bool read_decision(struct hr_http_session *session, const struct hr_http_pending *pending, struct hr_span packed,
                          struct hr_response_decision *ret_decision)
{
    struct hr_unpacker in = {packed};
    struct hr_fault fault;
    if (hr_unpack_decision(&in, ret_decision) == HR_OK) {
        return true;
    }
    hr_fault_set(&fault, HR_CODE_INTERNAL, "the decision cannot be read");
    hr_http_respond_fault(session, pending, 500, &fault);
    return false;
}

static void respond_if_due(struct hr_http_session *session, struct hr_http_pending *pending)
{
    struct hr_response_decision decision;
    if (pending->releases > 0 || pending->held_until != 0) {
        return;
    }
    if (read_decision(session, pending, (struct hr_span){pending->decision.at, pending->decision.bytes}, &decision)) {
        respond(session, pending, &decision);
    }
    hr_http_buffer_free(session, &pending->decision);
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
    if (!channel->config->api.hold_slots) {
        release_slots(channel, pending, &decision);
    }
    if (decision.delay_ms > 0 && !session->is_draining) {
        begin_delay(channel, pending, decision.delay_ms);
    }
    if (pending->releases == 0 && pending->held_until == 0) {
        respond(session, pending, &decision);
    } else if (!hr_http_buffer_add(session, &pending->decision, packed)) {
        hr_channel_end(channel);
    }
}

void hr_forward_auth_answer(struct hr_http_session *session, struct hr_http_pending *pending,
                            const struct hr_call_answer *answer)
{
    if (pending->releases > 0) { /* a lease that could not be released expires */
        pending->releases--;
        respond_if_due(session, pending);
    } else if (answer->fault != NULL) {
        hr_http_respond_fault(session, pending, hr_http_status_of(answer->fault->code), answer->fault);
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
