#include "node/door/envoy/grpc/grpc_call.h"

#include <stdlib.h>
#include <strings.h>

#include "node/door/common/common.h"

/* Before each message: whether it is compressed, and its length in four bytes, highest first. */
#define PREFIX_BYTES 5

/* --- memory --- */

bool hr_grpc_peer_reserve(struct hr_grpc_peer *peer, ptrdiff_t bytes)
{
    size_t held_bytes = peer->held_bytes + (size_t)bytes;
    if (held_bytes > HR_GRPC_HELD_BYTES_MAX || !hr_channel_reserve(peer->channel, bytes)) {
        return false;
    }
    peer->held_bytes = held_bytes;
    return true;
}

static void release(struct hr_grpc_peer *peer, struct hr_grpc_buffer *buffer)
{
    if (buffer->room > 0) {
        (void)hr_grpc_peer_reserve(peer, -(ptrdiff_t)buffer->room);
        free(buffer->at);
        *buffer = (struct hr_grpc_buffer){NULL, 0, 0, 0};
    }
}

static struct hr_span contents(const struct hr_grpc_buffer *buffer)
{
    return buffer->at == NULL ? HR_SPAN("") : (struct hr_span){buffer->at + buffer->start, buffer->end - buffer->start};
}

static bool append(struct hr_grpc_peer *peer, struct hr_grpc_buffer *buffer, struct hr_span bytes)
{
    if (bytes.bytes == 0) {
        return true;
    }
    if (buffer->at == NULL || bytes.bytes > buffer->room - buffer->end) {
        struct hr_span kept = contents(buffer);
        size_t room = 2 * kept.bytes + bytes.bytes;
        char *at = malloc(room);
        if (at == NULL || !hr_grpc_peer_reserve(peer, (ptrdiff_t)room)) {
            free(at);
            return false;
        }
        memcpy(at, kept.at, kept.bytes);
        release(peer, buffer);
        *buffer = (struct hr_grpc_buffer){.end = kept.bytes, .room = room};
        buffer->at = at;
    }
    memcpy(buffer->at + buffer->end, bytes.at, bytes.bytes);
    buffer->end += bytes.bytes;
    return true;
}

/* Unfinished messages leave a quarter of the memory, so that other calls can begin and be answered. */
static bool append_input(struct hr_grpc_call *call, struct hr_span bytes)
{
    const size_t room = call->in.room;
    if (!append(call->peer, &call->in, bytes)) {
        return false;
    }
    const ptrdiff_t spare = (ptrdiff_t)call->peer->held_bytes / 3;
    return call->in.room == room ||
           (hr_grpc_peer_reserve(call->peer, spare) && hr_grpc_peer_reserve(call->peer, -spare));
}

static void consume(struct hr_grpc_peer *peer, struct hr_grpc_buffer *buffer, size_t bytes)
{
    buffer->start += bytes;
    if (buffer->start == buffer->end) {
        release(peer, buffer);
    }
}

void hr_grpc_call_init(struct hr_grpc_call *call, struct hr_grpc_peer *peer, uint64_t first_tag)
{
    *call = (struct hr_grpc_call){.http_status = 200, .peer = peer, .first_tag = first_tag};
}

void hr_grpc_call_deinit(struct hr_grpc_call *call)
{
    hr_envoy_exchange_free(call->exchange);
    release(call->peer, &call->in);
    release(call->peer, &call->out);
}

/* --- the response --- */

static void finish(struct hr_grpc_call *call, enum hr_grpc_code code, const char *message)
{
    if (!call->is_finished) {
        call->is_finished = true;
        hr_grpc_status_set(&call->status, code, hr_span_of(message));
    }
}

/* Finishes a call with an error that is counted and logged. */
static void refuse(struct hr_grpc_call *call, enum hr_grpc_code code, const char *message)
{
    if (!call->is_finished) {
        hr_channel_note_refusal(
            call->peer->channel,
            code == HR_GRPC_RESOURCE_EXHAUSTED ? HR_CODE_RESOURCE_EXHAUSTED : HR_CODE_INVALID_ARGUMENT, message);
    }
    finish(call, code, message);
}

/* Room for a message, behind the place of its prefix. */
static struct hr_packer begin_message(const struct hr_grpc_call *call)
{
    struct hr_packer message = hr_channel_begin_call(call->peer->channel);
    message.wanted = PREFIX_BYTES;
    return message;
}

static void send_message(struct hr_grpc_call *call, const struct hr_packer *message)
{
    size_t bytes = message->wanted - PREFIX_BYTES;
    message->at[0] = 0;
    for (unsigned i = 1; i < PREFIX_BYTES; i++) {
        message->at[i] = (char)(uint8_t)(bytes >> (8 * (PREFIX_BYTES - 1 - i)));
    }
    if (!hr_packer_fits(message) || !append(call->peer, &call->out, hr_packer_bytes(message))) {
        refuse(call, HR_GRPC_RESOURCE_EXHAUSTED, "no room for the response");
    }
}

bool hr_grpc_call_has_output(const struct hr_grpc_call *call)
{
    return call->out.room > 0;
}

size_t hr_grpc_call_take_output(struct hr_grpc_call *call, size_t room, uint8_t *ret_bytes)
{
    struct hr_span output = contents(&call->out);
    size_t bytes = output.bytes < room ? output.bytes : room;
    memcpy(ret_bytes, output.at, bytes);
    consume(call->peer, &call->out, bytes);
    return bytes;
}

/* --- methods --- */

static void respond(struct hr_grpc_call *call, const struct hr_envoy_response *response)
{
    struct hr_packer message = begin_message(call);
    if (hr_envoy_protobuf_pack(response, &message)) {
        send_message(call, &message);
        finish(call, HR_GRPC_OK, "");
    } else {
        refuse(call, HR_GRPC_RESOURCE_EXHAUSTED, "no room for the response");
    }
}

/* An end user's headers make up Envoy's message, so a message without room is denied, which is no outage. */
static void refuse_size(struct hr_grpc_call *call, const char *message)
{
    hr_channel_note_refusal(call->peer->channel, HR_CODE_RESOURCE_EXHAUSTED, message);
    if (call->method == HR_GRPC_RATE_LIMIT) {
        respond(call, &(struct hr_envoy_response){.is_over = !call->peer->channel->config->envoy.switches.is_shadow});
    }
    finish(call, HR_GRPC_RESOURCE_EXHAUSTED, message);
}

static void conclude_exchange(struct hr_grpc_call *call)
{
    if (!hr_envoy_exchange_is_done(call->exchange)) {
        return;
    }
    struct hr_envoy_response response;
    const struct hr_fault *fault = hr_envoy_exchange_result(call->exchange, &response);
    if (fault != NULL) {
        hr_grpc_status_of_fault(&call->status, fault);
    } else {
        respond(call, &response);
    }
    call->is_finished = true;
    hr_envoy_exchange_free(call->exchange);
    call->exchange = NULL;
}

static void run_rate_limit(struct hr_grpc_call *call, struct hr_span request)
{
    struct hr_channel *channel = call->peer->channel;
    (void)hr_channel_login(channel, (struct hr_span){call->token, call->token_bytes}); /* the role check tells */
    call->exchange = hr_envoy_protobuf_begin(channel, request, (struct hr_span){call->id, call->id_bytes},
                                             call->first_tag, &call->status);
    if (call->exchange != NULL) {
        conclude_exchange(call);
    } else if (call->status.code == HR_GRPC_RESOURCE_EXHAUSTED) {
        refuse_size(call, "no memory for another request");
    } else {
        call->is_finished = true;
        if (call->status.code == HR_GRPC_INVALID_ARGUMENT || call->status.code == HR_GRPC_UNKNOWN) {
            hr_channel_note_refusal(channel, HR_CODE_INVALID_ARGUMENT, "the message is no valid RateLimitRequest");
        }
    }
}

void hr_grpc_call_answer(struct hr_grpc_call *call, const struct hr_call_answer *answer)
{
    hr_envoy_exchange_answer(call->exchange, answer);
    conclude_exchange(call);
}

static void tell_health(struct hr_grpc_call *call, enum hr_health health)
{
    if (call->told != health && call->told != HR_HEALTH_NO_SUCH_SERVICE) {
        struct hr_packer message = begin_message(call);
        hr_health_pack(health, &message);
        send_message(call, &message);
        call->told = health;
    }
}

static enum hr_health health_of(const struct hr_grpc_call *call)
{
    return hr_channel_is_node_ready(call->peer->channel) ? HR_HEALTH_SERVING : HR_HEALTH_NOT_SERVING;
}

static void run_health(struct hr_grpc_call *call, struct hr_span request)
{
    bool is_known = false;
    if (!hr_health_read(request, &is_known)) {
        finish(call, HR_GRPC_INVALID_ARGUMENT, "the message is no HealthCheckRequest");
    } else if (call->method == HR_GRPC_WATCH) {
        tell_health(call, is_known ? health_of(call) : HR_HEALTH_NO_SUCH_SERVICE);
    } else if (is_known) {
        tell_health(call, health_of(call));
        finish(call, HR_GRPC_OK, "");
    } else {
        finish(call, HR_GRPC_NOT_FOUND, "there is no such service");
    }
}

bool hr_grpc_call_is_watching(const struct hr_grpc_call *call)
{
    return call->method == HR_GRPC_WATCH && call->has_request && !call->is_finished;
}

void hr_grpc_call_poll(struct hr_grpc_call *call)
{
    if (hr_grpc_call_is_watching(call)) {
        tell_health(call, health_of(call));
    }
}

static void run_reflection(struct hr_grpc_call *call, struct hr_span request)
{
    struct hr_packer message = begin_message(call);
    if (hr_reflection_answer(request, &message)) {
        send_message(call, &message);
    } else {
        finish(call, HR_GRPC_INVALID_ARGUMENT, "the message is no ServerReflectionRequest");
    }
}

void hr_grpc_call_drain(struct hr_grpc_call *call)
{
    if (hr_grpc_call_is_watching(call)) {
        tell_health(call, HR_HEALTH_NOT_SERVING);
    }
    if (call->has_headers && (call->method == HR_GRPC_WATCH || call->method == HR_GRPC_REFLECT)) {
        finish(call, HR_GRPC_UNAVAILABLE, "the node is stopping");
    }
}

/* --- the request --- */

static enum hr_grpc_method method_of(struct hr_span path)
{
    static const struct {
        const char *path;
        enum hr_grpc_method method;
    } methods[] = {
        {"/" HR_ENVOY_SERVICE "/ShouldRateLimit", HR_GRPC_RATE_LIMIT},
        {"/" HR_HEALTH_SERVICE "/Check", HR_GRPC_CHECK},
        {"/" HR_HEALTH_SERVICE "/Watch", HR_GRPC_WATCH},
        {"/" HR_REFLECTION_SERVICE "/ServerReflectionInfo", HR_GRPC_REFLECT},
        {"/" HR_REFLECTION_SERVICE_V1ALPHA "/ServerReflectionInfo", HR_GRPC_REFLECT},
    };
    for (size_t i = 0; i < sizeof(methods) / sizeof(methods[0]); i++) {
        if (hr_span_equal(path, hr_span_of(methods[i].path))) {
            return methods[i].method;
        }
    }
    return HR_GRPC_NO_METHOD;
}

/* Steps over a prefix in any letter case. */
static bool skip_prefix(struct hr_span *text, struct hr_span prefix)
{
    if (text->bytes < prefix.bytes || strncasecmp(text->at, prefix.at, prefix.bytes) != 0) {
        return false;
    }
    *text = (struct hr_span){text->at + prefix.bytes, text->bytes - prefix.bytes};
    return true;
}

static bool is_grpc_type(struct hr_span type)
{
    if (!skip_prefix(&type, HR_SPAN("application/grpc"))) {
        return false;
    }
    (void)skip_prefix(&type, HR_SPAN("+proto"));
    return type.bytes == 0 || type.at[0] == ';';
}

void hr_grpc_call_header(struct hr_grpc_call *call, struct hr_span name, struct hr_span value)
{
    if (call->has_headers) {
        return; /* a trailer */
    }
    if (hr_span_equal(name, HR_SPAN(":path"))) {
        call->method = method_of(value);
    } else if (hr_span_equal(name, HR_SPAN(":method"))) {
        call->is_post = hr_span_equal(value, HR_SPAN("POST"));
    } else if (hr_span_equal(name, HR_SPAN("content-type"))) {
        call->is_grpc = is_grpc_type(value);
    } else if (hr_span_equal(name, HR_SPAN("headroom-id")) && value.bytes <= sizeof(call->id)) {
        /* A format that Envoy has not expanded would give all requests one id, and so one answer. */
        call->id_bytes = memchr(value.at, '%', value.bytes) == NULL ? value.bytes : 0;
        memcpy(call->id, value.at, call->id_bytes);
    } else if (hr_span_equal(name, HR_SPAN("authorization")) && skip_prefix(&value, HR_SPAN("Bearer "))) {
        value = hr_http_trim(value);
        call->token_bytes = value.bytes < sizeof(call->token) ? value.bytes : sizeof(call->token); /* still too long */
        memcpy(call->token, value.at, call->token_bytes);
    }
}

void hr_grpc_call_end_headers(struct hr_grpc_call *call)
{
    if (call->has_headers) {
        return;
    }
    call->has_headers = true;
    if (call->token_bytes > 0 && !call->peer->has_shown_token) { /* before the message: it may need much memory */
        struct hr_span token = {call->token, call->token_bytes};
        call->peer->has_shown_token = hr_channel_login(call->peer->channel, token) != HR_LOGIN_REJECTED;
    }
    if (!call->is_post || !call->is_grpc) {
        call->http_status = call->is_post ? 415 : 405;
        refuse(call, HR_GRPC_INTERNAL, "this port takes gRPC: POST with the content-type application/grpc");
    } else if (call->method == HR_GRPC_NO_METHOD) {
        refuse(call, HR_GRPC_UNIMPLEMENTED, "there is no such method");
    }
    call->peer->channel->requests += call->is_finished;
}

static bool wants_message(const struct hr_grpc_call *call)
{
    return !call->is_finished && (!call->has_request || call->method == HR_GRPC_REFLECT);
}

static void run(struct hr_grpc_call *call, struct hr_span request)
{
    call->has_request = true;
    call->peer->channel->requests++;
    if (call->method == HR_GRPC_RATE_LIMIT) {
        run_rate_limit(call, request);
    } else if (call->method == HR_GRPC_REFLECT) {
        run_reflection(call, request);
    } else {
        run_health(call, request);
    }
}

/* Runs the messages that are whole, and returns the rest. */
static struct hr_span run_messages(struct hr_grpc_call *call, struct hr_span left)
{
    while (wants_message(call) && left.bytes >= PREFIX_BYTES) {
        size_t bytes = 0;
        for (unsigned i = 1; i < PREFIX_BYTES; i++) {
            bytes = bytes << 8 | (uint8_t)left.at[i];
        }
        if (left.at[0] != 0) {
            refuse(call, HR_GRPC_UNIMPLEMENTED, "compressed messages are not supported");
        } else if (bytes > HR_GRPC_MESSAGE_BYTES_MAX) {
            refuse_size(call, "the message is longer than 1 MiB");
        } else if (bytes > left.bytes - PREFIX_BYTES) {
            break;
        } else {
            run(call, (struct hr_span){left.at + PREFIX_BYTES, bytes});
            left = (struct hr_span){left.at + PREFIX_BYTES + bytes, left.bytes - PREFIX_BYTES - bytes};
        }
    }
    return left;
}

void hr_grpc_call_body(struct hr_grpc_call *call, struct hr_span bytes)
{
    bool has_room = true;
    if (call->in.room == 0) { /* as a rule the message is whole, and is read where it is */
        struct hr_span rest = run_messages(call, bytes);
        has_room = !wants_message(call) || append_input(call, rest);
    } else if (append_input(call, bytes)) {
        struct hr_span all = contents(&call->in);
        consume(call->peer, &call->in, all.bytes - run_messages(call, all).bytes);
    } else {
        has_room = false;
    }
    if (!has_room) {
        release(call->peer, &call->in);
        refuse_size(call, "no room for the message");
    }
    if (!wants_message(call)) {
        release(call->peer, &call->in);
    }
}

bool hr_grpc_call_is_partial(const struct hr_grpc_call *call)
{
    return wants_message(call) && (call->method != HR_GRPC_REFLECT || !call->has_headers || call->in.room > 0);
}

void hr_grpc_call_end_body(struct hr_grpc_call *call)
{
    if (hr_grpc_call_is_partial(call)) {
        call->peer->channel->requests++;
        refuse(call, HR_GRPC_INTERNAL, "the request ends without a whole message");
    } else if (call->method == HR_GRPC_REFLECT) {
        finish(call, HR_GRPC_OK, "");
    }
}
