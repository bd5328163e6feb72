#include "node/door/http/session.h"

#include <stdlib.h>

struct hr_http_pending *hr_http_begin_response(struct hr_http_session *session)
{
    uint32_t ticket = hr_answer_queue_take(&session->queue);
    struct hr_http_pending *pending = &session->pending[ticket % HR_HTTP_PIPELINE_MAX];
    *pending = (struct hr_http_pending){.form = session->form, .ticket = ticket};
    session->is_closing |= session->is_last;
    return pending;
}

uint64_t hr_http_tag_of(const struct hr_http_pending *pending)
{
    return (uint64_t)(pending->ticket % HR_HTTP_PIPELINE_MAX) * HR_ENVOY_TAGS;
}

struct hr_http_pending *hr_http_pending_of(struct hr_http_session *session, uint64_t tag)
{
    return &session->pending[tag / HR_ENVOY_TAGS];
}

/* Only the response to the newest request may close the connection: the others were charged already. */
static enum hr_http_persistence persistence_of(struct hr_http_session *session, const struct hr_http_pending *pending)
{
    bool is_newest = pending->ticket + 1 == session->queue.next && !session->needs_body;
    session->is_closing |= is_newest && session->is_draining;
    if (is_newest && session->is_closing) {
        return HR_HTTP_CLOSES;
    }
    return pending->form.is_1_0 ? HR_HTTP_SAYS_KEEP_ALIVE : HR_HTTP_STAYS_OPEN;
}

/* nginx's auth_request takes any status but 401 and 403 for an outage, at which it may let the request through. So what
 * a client can cause is sent as 403, with the true status in a header. */
static bool is_sent_as_403(const struct hr_http_pending *pending, unsigned status)
{
    return pending->form.route == HR_HTTP_ROUTE_AUTH_403 &&
           ((status >= 400 && status < 500 && status != 401) || status == 501);
}

void hr_http_respond(struct hr_http_session *session, const struct hr_http_pending *pending,
                     const struct hr_http_response *response)
{
    char room[HR_HTTP_STATUS_BYTES_MAX + sizeof("X-Headroom-Status: 429\r\n")];
    struct hr_packer head = {room, sizeof(room), 0};
    struct hr_http_response sent = *response;
    bool is_403 = is_sent_as_403(pending, response->status);
    sent.status = is_403 ? 403 : response->status;
    hr_http_date_set(&session->date, session->channel->now.wall);
    hr_http_write_head(&head, &sent, &session->date, persistence_of(session, pending));
    if (is_403) {
        HR_HTTP_PUT(&head, "X-Headroom-Status: ");
        hr_http_put_number(&head, response->status);
        HR_HTTP_PUT(&head, "\r\n");
    }
    const struct hr_span parts[] = {hr_packer_bytes(&head), sent.headers.bytes > 0 ? sent.headers : HR_SPAN(""),
                                    HR_SPAN("\r\n"), sent.body};
    bool has_body = sent.body.bytes > 0 && !pending->form.is_head;
    hr_answer_queue_put(&session->queue, session->channel, pending->ticket, parts, has_body ? 4 : 3);
}

static struct hr_span headers_of_fault(const struct hr_http_pending *pending, unsigned status)
{
    if (status == 405) {
        return pending->form.route == HR_HTTP_ROUTE_PAGE ? HR_SPAN("Allow: GET, HEAD\r\n") : HR_SPAN("Allow: POST\r\n");
    }
    return status == 503 ? HR_SPAN("Retry-After: 1\r\n") : HR_SPAN("");
}

void hr_http_respond_fault(struct hr_http_session *session, const struct hr_http_pending *pending, unsigned status,
                           const struct hr_fault *fault)
{
    char room[HR_HTTP_PROBLEM_BYTES_MAX];
    struct hr_packer body = {room, sizeof(room), 0};
    struct hr_http_response response = {status, HR_HTTP_PROBLEM_TYPE, headers_of_fault(pending, status), {room, 0}};
    if (session->channel->door == HR_DOOR_OPERATOR && pending->form.route == HR_HTTP_ROUTE_PAGE) {
        response.content_type = "text/plain; charset=utf-8";
        const struct hr_span title = hr_http_status_text(status);
        hr_pack_raw(&body, title.at, title.bytes);
        HR_HTTP_PUT(&body, "\n");
    } else {
        hr_http_write_problem(&body, status, fault);
    }
    response.body = hr_packer_bytes(&body);
    hr_http_respond(session, pending, &response);
}

void hr_http_refuse(struct hr_http_session *session, unsigned status, enum hr_code code, const char *why)
{
    struct hr_fault fault;
    hr_fault_set(&fault, code, why);
    hr_http_respond_fault(session, hr_http_begin_response(session), status, &fault);
}

static bool grow(struct hr_http_session *session, struct hr_http_buffer *buffer, size_t needed)
{
    size_t room = needed > 2 * (size_t)buffer->room ? needed : 2 * (size_t)buffer->room;
    ptrdiff_t more = (ptrdiff_t)(room - buffer->room);
    if (!hr_channel_reserve(session->channel, more)) {
        return false;
    }
    char *at = realloc(buffer->at, room);
    if (at == NULL) {
        (void)hr_channel_reserve(session->channel, -more);
        return false;
    }
    buffer->at = at;
    buffer->room = (uint32_t)room;
    return true;
}

bool hr_http_buffer_add(struct hr_http_session *session, struct hr_http_buffer *buffer, struct hr_span bytes)
{
    size_t needed = buffer->bytes + bytes.bytes;
    if (bytes.bytes == 0) {
        return true;
    }
    if (needed > buffer->room && !grow(session, buffer, needed)) {
        return false;
    }
    memcpy(buffer->at + buffer->bytes, bytes.at, bytes.bytes);
    buffer->bytes = (uint32_t)needed;
    return true;
}

void hr_http_buffer_free(struct hr_http_session *session, struct hr_http_buffer *buffer)
{
    if (buffer->at != NULL) {
        (void)hr_channel_reserve(session->channel, -(ptrdiff_t)buffer->room);
        free(buffer->at);
        *buffer = (struct hr_http_buffer){0};
    }
}
