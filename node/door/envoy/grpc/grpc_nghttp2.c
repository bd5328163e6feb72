#include "node/door/envoy/grpc/grpc_nghttp2.h"

#include <nghttp2/nghttp2.h>
#include <stdio.h>
#include <stdlib.h>

#include "node/door/envoy/config/config.h"
#include "node/door/envoy/grpc/grpc_call.h"

#define STREAMS_MAX 1024

/* Envoy's tracers copy an end user's headers into the call: up to 60 KiB by default, and some of them twice. No header
 * is kept, so these bound only the work for one call. A frame has 16 KiB. */
#define HEADERS_BYTES_MAX (512U << 10)
#define CONTINUATIONS_MAX 32
#define HEADER_OVERHEAD_BYTES 32 /* RFC 9113, 6.5.2 */
#define FRAME_HEAD_BYTES 9
#define FRAME_LENGTH_BYTES 3
#define FRAME_ID_OFFSET 5
#define RESETS_AHEAD_MAX 256
#define WINDOW_BYTES (4 << 20)
#define STREAM_BYTES ((ptrdiff_t)sizeof(struct stream) + 512) /* with what nghttp2 holds for it */
#define WATCH_POLL_NS (250 * HR_NS_PER_MS)

/* A frame that carries no request (a reset, ping, setting or window update, say) spends one credit. Time and responses
 * earn them back, so only a flood runs out. */
#define CREDITS_MAX 2000
#define CREDITS_PER_RESPONSE 4
#define NS_PER_CREDIT (5 * HR_NS_PER_MS)

struct stream {
    struct stream *previous, *next;
    int32_t id;
    size_t header_bytes;
    bool has_response, is_partial;
    struct hr_grpc_call call;
};

/* Where the peer is within a frame. nghttp2 consumes a part of one without a callback. */
struct framing {
    uint32_t head_bytes; /* that have arrived of the frame's header */
    uint32_t length;     /* of its payload */
    size_t left_bytes;   /* of the payload, or of the connection preface */
};

struct connection {
    struct hr_grpc_peer peer;
    struct framing framing;
    nghttp2_session *session;
    struct stream *streams;
    uint32_t partial_count; /* of the streams */
    uint32_t reset_count;
    int32_t resets[RESETS_AHEAD_MAX]; /* the streams that the bytes being read will reset */
    int64_t credits;
    hr_ns credited_at;
    bool has_preface, is_paused, is_draining, is_over;
};

/* --- sending --- */

/* nghttp2 only reads a header, but does not say so in its type. */
static nghttp2_nv header_of(struct hr_span name, struct hr_span value, uint8_t flags)
{
    union {
        const char *text;
        uint8_t *bytes;
    } name_at = {name.at}, value_at = {value.at};
    return (nghttp2_nv){name_at.bytes, value_at.bytes, name.bytes, value.bytes, flags};
}

#define FIXED_HEADER(name, value) \
    header_of(HR_SPAN(name), HR_SPAN(value), NGHTTP2_NV_FLAG_NO_COPY_NAME | NGHTTP2_NV_FLAG_NO_COPY_VALUE)

static nghttp2_nv number_header(struct hr_span name, unsigned number, char room[4])
{
    (void)snprintf(room, 4, "%u", number % 1000);
    return header_of(name, hr_span_of(room), NGHTTP2_NV_FLAG_NONE);
}

/* Returns how many of the two it filled in. */
static size_t status_headers(const struct hr_grpc_status *status, char room[4], nghttp2_nv ret_headers[2])
{
    if (status->code == HR_GRPC_OK) {
        ret_headers[0] = FIXED_HEADER("grpc-status", "0");
        return 1;
    }
    ret_headers[0] = number_header(HR_SPAN("grpc-status"), status->code, room);
    ret_headers[1] = header_of(HR_SPAN("grpc-message"), (struct hr_span){status->message, status->message_bytes},
                               NGHTTP2_NV_FLAG_NONE);
    return 2;
}

static ssize_t fill_data_frame(nghttp2_session *session, int32_t id, uint8_t *bytes, size_t room, uint32_t *flags,
                               nghttp2_data_source *source, void *user)
{
    struct hr_grpc_call *call = source->ptr;
    size_t taken = hr_grpc_call_take_output(call, room, bytes);
    (void)user;
    if (!call->is_finished || hr_grpc_call_has_output(call)) {
        return taken > 0 ? (ssize_t)taken : NGHTTP2_ERR_DEFERRED;
    }
    char code[4];
    nghttp2_nv trailers[2];
    size_t count = status_headers(&call->status, code, trailers);
    *flags |= NGHTTP2_DATA_FLAG_EOF | NGHTTP2_DATA_FLAG_NO_END_STREAM;
    return nghttp2_submit_trailer(session, id, trailers, count) == 0 ? (ssize_t)taken : NGHTTP2_ERR_CALLBACK_FAILURE;
}

static int submit_response(struct connection *connection, struct stream *stream)
{
    struct hr_grpc_call *call = &stream->call;
    nghttp2_nv headers[5] = {FIXED_HEADER(":status", "200"), FIXED_HEADER("content-type", "application/grpc")};
    if (hr_grpc_call_has_output(call)) {
        const nghttp2_data_provider body = {{.ptr = call}, fill_data_frame};
        return nghttp2_submit_response(connection->session, stream->id, headers, 2, &body);
    }
    char http_status[4], code[4];
    headers[0] = number_header(HR_SPAN(":status"), call->http_status, http_status);
    headers[2] = FIXED_HEADER("grpc-accept-encoding", "identity");
    size_t count = 3 + status_headers(&call->status, code, &headers[3]);
    return nghttp2_submit_response(connection->session, stream->id, headers, count, NULL);
}

static void set_partial(struct connection *connection, struct stream *stream, bool is_partial)
{
    connection->partial_count = connection->partial_count - stream->is_partial + is_partial;
    stream->is_partial = is_partial;
}

/* After each event of a call: hands what it has produced to nghttp2. */
static void advance(struct connection *connection, struct stream *stream)
{
    struct hr_channel *channel = connection->peer.channel;
    struct hr_grpc_call *call = &stream->call;
    if (connection->is_draining) {
        hr_grpc_call_drain(call);
    }
    set_partial(connection, stream, hr_grpc_call_is_partial(call));
    if (channel->wake_at == 0 && hr_grpc_call_is_watching(call)) {
        channel->wake_at = channel->now.steady + WATCH_POLL_NS;
    }
    if (!call->is_finished && !hr_grpc_call_has_output(call)) {
        return;
    }
    if (stream->has_response) {
        (void)nghttp2_session_resume_data(connection->session, stream->id); /* fails if it was not deferred */
        return;
    }
    stream->has_response = true;
    if (submit_response(connection, stream) != 0) {
        connection->is_over = true;
    }
}

static void flush(void *state)
{
    struct connection *connection = state;
    struct hr_channel *channel = connection->peer.channel;
    const uint8_t *bytes = NULL;
    ssize_t count = 0;
    while ((count = nghttp2_session_mem_send(connection->session, &bytes)) > 0) {
        hr_channel_write(channel, (struct hr_span){(const char *)bytes, (size_t)count});
    }
    bool is_in_frame = connection->framing.head_bytes > 0 || connection->framing.left_bytes > 0;
    channel->is_partial = !connection->has_preface || connection->partial_count > 0 || is_in_frame;
    if (count < 0 || connection->is_over ||
        !(nghttp2_session_want_read(connection->session) || nghttp2_session_want_write(connection->session))) {
        hr_channel_end(channel);
    }
}

static void abort_connection(struct connection *connection, uint32_t error_code)
{
    (void)nghttp2_session_terminate_session(connection->session, error_code); /* without memory, no GOAWAY */
    connection->is_over = true;
    flush(connection);
}

/* --- floods --- */

static void earn_credits(struct connection *connection, int64_t credits)
{
    connection->credits = credits < CREDITS_MAX - connection->credits ? connection->credits + credits : CREDITS_MAX;
}

static void earn_credits_of_time(struct connection *connection)
{
    int64_t credits = (connection->peer.channel->now.steady - connection->credited_at) / NS_PER_CREDIT;
    if (credits > 0) {
        connection->credited_at += credits * NS_PER_CREDIT;
        earn_credits(connection, credits);
    }
}

static int on_begin_frame(nghttp2_session *session, const nghttp2_frame_hd *head, void *user)
{
    struct connection *connection = user;
    bool is_request = head->type == NGHTTP2_HEADERS || head->type == NGHTTP2_CONTINUATION ||
                      (head->type == NGHTTP2_DATA && head->length > 0);
    (void)session;
    connection->credits -= !is_request;
    return connection->credits < 0 ? NGHTTP2_ERR_CALLBACK_FAILURE : 0;
}

static void note_refusal(const struct connection *connection, const char *what, uint32_t error_code)
{
    char why[80];
    (void)snprintf(why, sizeof(why), "the HTTP/2 %s was ended with %s", what, nghttp2_http2_strerror(error_code));
    hr_channel_note_refusal(
        connection->peer.channel,
        error_code == NGHTTP2_REFUSED_STREAM ? HR_CODE_RESOURCE_EXHAUSTED : HR_CODE_INVALID_ARGUMENT, why);
}

static int on_frame_sent(nghttp2_session *session, const nghttp2_frame *frame, void *user)
{
    struct connection *connection = user;
    int32_t id = frame->hd.stream_id;
    if (frame->hd.type == NGHTTP2_GOAWAY && frame->goaway.error_code != NGHTTP2_NO_ERROR) {
        connection->peer.channel->is_broken = true;
        note_refusal(connection, "connection", frame->goaway.error_code);
    }
    if (frame->hd.type == NGHTTP2_RST_STREAM && frame->rst_stream.error_code != NGHTTP2_NO_ERROR) {
        note_refusal(connection, "stream", frame->rst_stream.error_code);
        connection->credits--; /* a peer can also flood by making us reset */
    }
    if (frame->hd.type != NGHTTP2_HEADERS || (frame->hd.flags & NGHTTP2_FLAG_END_STREAM) == 0) {
        return 0;
    }
    earn_credits(connection, CREDITS_PER_RESPONSE);
    /* The response is complete, so the rest of the request is not needed (RFC 9113, 8.1). */
    bool is_failed = nghttp2_session_get_stream_remote_close(session, id) == 0 &&
                     nghttp2_submit_rst_stream(session, NGHTTP2_FLAG_NONE, id, NGHTTP2_NO_ERROR) != 0;
    return is_failed ? NGHTTP2_ERR_CALLBACK_FAILURE : 0;
}

/* --- streams --- */

static int on_begin_headers(nghttp2_session *session, const nghttp2_frame *frame, void *user)
{
    struct connection *connection = user;
    int32_t id = frame->hd.stream_id;
    if (frame->headers.cat != NGHTTP2_HCAT_REQUEST) {
        return 0;
    }
    struct stream *stream = malloc(sizeof(*stream));
    if (stream == NULL || !hr_grpc_peer_reserve(&connection->peer, STREAM_BYTES)) {
        free(stream);
        (void)nghttp2_submit_rst_stream(session, NGHTTP2_FLAG_NONE, id, NGHTTP2_REFUSED_STREAM);
        return NGHTTP2_ERR_TEMPORAL_CALLBACK_FAILURE;
    }
    *stream = (struct stream){.next = connection->streams, .id = id};
    hr_grpc_call_init(&stream->call, &connection->peer, (uint64_t)id * HR_ENVOY_TAGS);
    if (connection->streams != NULL) {
        connection->streams->previous = stream;
    }
    connection->streams = stream;
    set_partial(connection, stream, true);
    return nghttp2_session_set_stream_user_data(session, id, stream) == 0 ? 0 : NGHTTP2_ERR_CALLBACK_FAILURE;
}

static void free_stream(struct connection *connection, struct stream *stream)
{
    set_partial(connection, stream, false);
    hr_grpc_call_deinit(&stream->call);
    (void)hr_grpc_peer_reserve(&connection->peer, -STREAM_BYTES);
    free(stream);
}

static int on_stream_close(nghttp2_session *session, int32_t id, uint32_t error_code, void *user)
{
    struct connection *connection = user;
    struct stream *stream = nghttp2_session_get_stream_user_data(session, id);
    (void)error_code;
    if (stream == NULL) {
        return 0;
    }
    (void)nghttp2_session_set_stream_user_data(session, id, NULL);
    *(stream->previous == NULL ? &connection->streams : &stream->previous->next) = stream->next;
    if (stream->next != NULL) {
        stream->next->previous = stream->previous;
    }
    free_stream(connection, stream);
    return 0;
}

static struct hr_span text_of(nghttp2_rcbuf *buffer)
{
    nghttp2_vec text = nghttp2_rcbuf_get_buf(buffer);
    return (struct hr_span){(const char *)text.base, text.len};
}

/* It also gets the headers that HTTP/2 forbids but Envoy forwards, such as a value that ends in a space. Without a
 * callback for those, nghttp2 would reset the stream. */
static int on_header(nghttp2_session *session, const nghttp2_frame *frame, nghttp2_rcbuf *name, nghttp2_rcbuf *value,
                     uint8_t flags, void *user)
{
    struct stream *stream = nghttp2_session_get_stream_user_data(session, frame->hd.stream_id);
    (void)flags;
    (void)user;
    if (stream == NULL) {
        return 0;
    }
    stream->header_bytes += text_of(name).bytes + text_of(value).bytes + HEADER_OVERHEAD_BYTES;
    if (stream->header_bytes > HEADERS_BYTES_MAX) {
        (void)nghttp2_submit_rst_stream(session, NGHTTP2_FLAG_NONE, stream->id, NGHTTP2_ENHANCE_YOUR_CALM);
        return NGHTTP2_ERR_TEMPORAL_CALLBACK_FAILURE;
    }
    hr_grpc_call_header(&stream->call, text_of(name), text_of(value));
    return 0;
}

static uint32_t big_endian(const uint8_t *bytes, size_t count)
{
    uint32_t number = 0;
    for (size_t i = 0; i < count; i++) {
        number = number << 8 | bytes[i];
    }
    return number;
}

static void find_resets(struct connection *connection, const uint8_t *bytes, size_t count)
{
    size_t at = connection->framing.head_bytes == 0 ? connection->framing.left_bytes : count;
    connection->reset_count = 0;
    while (at + FRAME_HEAD_BYTES <= count && connection->reset_count < RESETS_AHEAD_MAX) {
        if (bytes[at + FRAME_LENGTH_BYTES] == NGHTTP2_RST_STREAM) {
            connection->resets[connection->reset_count++] =
                (int32_t)(big_endian(bytes + at + FRAME_ID_OFFSET, 4) & INT32_MAX);
        }
        at += FRAME_HEAD_BYTES + big_endian(bytes + at, FRAME_LENGTH_BYTES);
    }
}

/* After a stall, a node reads calls that Envoy has given up and sent to another node. Their id does not spare them a
 * second charge if it has expired, or if this node has lost touch with the owner. A call without an id is not retried.
 */
static bool is_abandoned(const struct connection *connection, const struct stream *stream)
{
    for (uint32_t i = 0; stream->call.id_bytes > 0 && i < connection->reset_count; i++) {
        if (connection->resets[i] == stream->id) {
            return true;
        }
    }
    return false;
}

static int on_data(nghttp2_session *session, uint8_t flags, int32_t id, const uint8_t *bytes, size_t count, void *user)
{
    struct connection *connection = user;
    struct stream *stream = nghttp2_session_get_stream_user_data(session, id);
    (void)flags;
    if (stream != NULL && !is_abandoned(connection, stream)) {
        hr_grpc_call_body(&stream->call, (struct hr_span){(const char *)bytes, count});
        advance(connection, stream);
    }
    connection->is_paused = !hr_channel_has_room(connection->peer.channel);
    return connection->is_paused ? NGHTTP2_ERR_PAUSE : 0;
}

static int on_frame(nghttp2_session *session, const nghttp2_frame *frame, void *user)
{
    struct connection *connection = user;
    connection->has_preface = true;
    if (frame->hd.type == NGHTTP2_PING && (frame->hd.flags & NGHTTP2_FLAG_ACK) != 0 && connection->is_draining) {
        int32_t last = nghttp2_session_get_last_proc_stream_id(session);
        int err = nghttp2_submit_goaway(session, NGHTTP2_FLAG_NONE, last, NGHTTP2_NO_ERROR, NULL, 0);
        return err == 0 ? 0 : NGHTTP2_ERR_CALLBACK_FAILURE;
    }
    struct stream *stream = nghttp2_session_get_stream_user_data(session, frame->hd.stream_id);
    if (stream == NULL || (frame->hd.type != NGHTTP2_HEADERS && frame->hd.type != NGHTTP2_DATA)) {
        return 0;
    }
    hr_grpc_call_end_headers(&stream->call);
    if ((frame->hd.flags & NGHTTP2_FLAG_END_STREAM) != 0) {
        hr_grpc_call_end_body(&stream->call);
    }
    advance(connection, stream);
    return 0;
}

/* --- the codec --- */

static bool new_session(struct connection *connection)
{
    nghttp2_session_callbacks *callbacks = NULL;
    nghttp2_option *option = NULL;
    bool is_made = nghttp2_session_callbacks_new(&callbacks) == 0 && nghttp2_option_new(&option) == 0;
    if (is_made) {
        nghttp2_session_callbacks_set_on_begin_frame_callback(callbacks, on_begin_frame);
        nghttp2_session_callbacks_set_on_begin_headers_callback(callbacks, on_begin_headers);
        nghttp2_session_callbacks_set_on_header_callback2(callbacks, on_header);
        nghttp2_session_callbacks_set_on_invalid_header_callback2(callbacks, on_header);
        nghttp2_session_callbacks_set_on_data_chunk_recv_callback(callbacks, on_data);
        nghttp2_session_callbacks_set_on_frame_recv_callback(callbacks, on_frame);
        nghttp2_session_callbacks_set_on_frame_send_callback(callbacks, on_frame_sent);
        nghttp2_session_callbacks_set_on_stream_close_callback(callbacks, on_stream_close);
        nghttp2_option_set_no_closed_streams(option, 1);
        nghttp2_option_set_max_continuations(option, CONTINUATIONS_MAX);
        /* The credits bound resets. nghttp2's own bound ignores responses, and would drop a busy Envoy that cancels a
         * few calls in a hundred. */
        nghttp2_option_set_stream_reset_rate_limit(option, UINT32_MAX, UINT32_MAX);
        is_made = nghttp2_session_server_new2(&connection->session, callbacks, connection, option) == 0;
    }
    nghttp2_option_del(option);
    nghttp2_session_callbacks_del(callbacks);
    return is_made;
}

static bool open_connection(void *state, struct hr_channel *channel)
{
    static const nghttp2_settings_entry settings[] = {
        {NGHTTP2_SETTINGS_MAX_CONCURRENT_STREAMS, STREAMS_MAX},
        {NGHTTP2_SETTINGS_MAX_HEADER_LIST_SIZE, HEADERS_BYTES_MAX},
        {NGHTTP2_SETTINGS_INITIAL_WINDOW_SIZE, WINDOW_BYTES},
        {NGHTTP2_SETTINGS_NO_RFC7540_PRIORITIES, 1},
    };
    struct connection *connection = state;
    *connection = (struct connection){.peer.channel = channel,
                                      .framing.left_bytes = NGHTTP2_CLIENT_MAGIC_LEN,
                                      .credits = CREDITS_MAX,
                                      .credited_at = channel->now.steady};
    if (!new_session(connection)) {
        return false;
    }
    if (nghttp2_submit_settings(connection->session, NGHTTP2_FLAG_NONE, settings,
                                sizeof(settings) / sizeof(settings[0])) != 0 ||
        nghttp2_session_set_local_window_size(connection->session, NGHTTP2_FLAG_NONE, 0, WINDOW_BYTES) != 0) {
        nghttp2_session_del(connection->session);
        return false;
    }
    return true;
}

static void close_connection(void *state)
{
    struct connection *connection = state;
    nghttp2_session_del(connection->session);
    while (connection->streams != NULL) {
        struct stream *stream = connection->streams;
        connection->streams = stream->next;
        free_stream(connection, stream);
    }
}

static void follow_frames(struct framing *framing, const uint8_t *bytes, size_t count)
{
    for (size_t at = 0; at < count;) {
        if (framing->left_bytes > 0) {
            size_t skipped = count - at < framing->left_bytes ? count - at : framing->left_bytes;
            framing->left_bytes -= skipped;
            at += skipped;
            continue;
        }
        if (framing->head_bytes < FRAME_LENGTH_BYTES) {
            framing->length = framing->length << 8 | bytes[at];
        }
        at++;
        if (++framing->head_bytes == FRAME_HEAD_BYTES) {
            *framing = (struct framing){.left_bytes = framing->length};
        }
    }
}

static size_t read_frames(void *state, struct hr_span arrived)
{
    struct connection *connection = state;
    const uint8_t *bytes = (const uint8_t *)arrived.at;
    if (!hr_channel_has_room(connection->peer.channel)) {
        return 0;
    }
    earn_credits_of_time(connection);
    find_resets(connection, bytes, arrived.bytes);
    connection->is_paused = false;
    ssize_t used = nghttp2_session_mem_recv(connection->session, bytes, arrived.bytes);
    if (used >= 0 && connection->is_paused && nghttp2_session_mem_recv(connection->session, bytes + used, 0) < 0) {
        used = NGHTTP2_ERR_CALLBACK_FAILURE; /* in ending the frame at which it paused */
    }
    if (used >= 0 && connection->credits >= 0) {
        follow_frames(&connection->framing, bytes, (size_t)used);
        return (size_t)used;
    }
    bool is_flood =
        connection->credits < 0 || used == NGHTTP2_ERR_FLOODED || used == NGHTTP2_ERR_TOO_MANY_CONTINUATIONS;
    connection->peer.channel->is_broken = true;
    abort_connection(connection, is_flood ? NGHTTP2_ENHANCE_YOUR_CALM : NGHTTP2_PROTOCOL_ERROR);
    return arrived.bytes;
}

static void put_answer(void *state, const struct hr_call_answer *answer)
{
    struct connection *connection = state;
    struct stream *stream =
        nghttp2_session_get_stream_user_data(connection->session, (int32_t)(answer->tag / HR_ENVOY_TAGS));
    if (stream != NULL) { /* else the peer has cancelled it */
        hr_grpc_call_answer(&stream->call, answer);
        advance(connection, stream);
    }
}

static void poll_watches(void *state)
{
    struct connection *connection = state;
    for (struct stream *stream = connection->streams; stream != NULL; stream = stream->next) {
        hr_grpc_call_poll(&stream->call);
        advance(connection, stream);
    }
}

/* The first GOAWAY refuses nothing. The one that does follows the ping's answer, behind all requests that were on their
 * way (RFC 9113, 6.8). */
static void drain(void *state)
{
    struct connection *connection = state;
    connection->is_draining = true;
    connection->peer.channel->wake_at = 0;
    for (struct stream *stream = connection->streams; stream != NULL; stream = stream->next) {
        advance(connection, stream);
    }
    (void)nghttp2_submit_shutdown_notice(connection->session); /* without memory, the layer ends it after its grace */
    flush(connection);                                         /* or nghttp2 would send the ping first */
    (void)nghttp2_submit_ping(connection->session, NGHTTP2_FLAG_NONE, NULL);
}

static void refuse(void *state, enum hr_door_refusal why)
{
    (void)why;
    abort_connection(state, NGHTTP2_ENHANCE_YOUR_CALM);
}

static void *load_folder(const struct hr_node_config *config, struct hr_problem *ret_problem)
{
    return hr_envoy_folder_load(&config->envoy, ret_problem);
}

static void unload_folder(void *tree)
{
    hr_envoy_tree_free(tree);
}

static uint64_t fingerprint_folder(const struct hr_node_config *config)
{
    return hr_envoy_folder_fingerprint(&config->envoy);
}

/* Empty SETTINGS, then GOAWAY with REFUSED_STREAM before any stream. */
static const char busy[] = "\0\0\0\4\0\0\0\0\0"
                           "\0\0\10\7\0\0\0\0\0\0\0\0\0\0\0\0\7";

const struct hr_codec hr_grpc_codec = {
    .state_bytes = sizeof(struct connection),
    .busy = {busy, sizeof(busy) - 1},
    .open = open_connection,
    .read = read_frames,
    .put_answer = put_answer,
    .flush = flush,
    .timer = poll_watches,
    .drain = drain,
    .refuse = refuse,
    .close = close_connection,
    .load = load_folder,
    .unload = unload_folder,
    .fingerprint = fingerprint_folder,
};
