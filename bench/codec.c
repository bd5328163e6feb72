#include "bench/codec.h"

#include <stdlib.h>
#include <string.h>

#include "rpc/api/response.h"
#include "rpc/msgpack/unpack.h"

#define ANSWER_BYTES_MAX (4U << 20)
#define NUMBER_MAX (UINT32_MAX >> 2) /* a stream's number has 31 bits, and only the odd ones are a client's */

static void write_u32(void *at, uint32_t value)
{
    const unsigned char bytes[4] = {(unsigned char)(value >> 24), (unsigned char)(value >> 16),
                                    (unsigned char)(value >> 8), (unsigned char)value};
    memcpy(at, bytes, sizeof(bytes));
}

static uint32_t read_u32(const char *at)
{
    unsigned char bytes[4];
    memcpy(bytes, at, sizeof(bytes));
    return (uint32_t)bytes[0] << 24 | (uint32_t)bytes[1] << 16 | (uint32_t)bytes[2] << 8 | bytes[3];
}

/* --- HTTP/2 (RFC 9113) --- */

#define FRAME_HEAD_BYTES 9U
#define FRAME_STREAM_AT 5U
#define WINDOW_FIRST 65535 /* section 6.9.2 */
#define WINDOW_MORE (UINT32_C(1) << 30)

enum { FRAME_DATA, FRAME_HEADERS, FRAME_RST = 3, FRAME_SETTINGS, FRAME_PING = 6, FRAME_GOAWAY, FRAME_WINDOW };
enum { FLAG_END_STREAM = 1, FLAG_ACK = 1 };

struct frame {
    uint32_t bytes; /* of its payload */
    unsigned kind, flags;
    uint32_t stream;
    const char *payload;
};

/* False: it is not whole. */
static bool frame_read(struct hr_span bytes, struct frame *ret_frame)
{
    if (bytes.bytes < FRAME_HEAD_BYTES) {
        return false;
    }
    *ret_frame = (struct frame){.bytes = read_u32(bytes.at) >> 8,
                                .kind = (unsigned char)bytes.at[3],
                                .flags = (unsigned char)bytes.at[4],
                                .stream = read_u32(bytes.at + FRAME_STREAM_AT) & INT32_MAX,
                                .payload = bytes.at + FRAME_HEAD_BYTES};
    return bytes.bytes - FRAME_HEAD_BYTES >= ret_frame->bytes;
}

static void reply(struct codec_answer *answer, unsigned kind, unsigned flags, const void *payload, size_t bytes)
{
    unsigned char *at = answer->reply + answer->reply_bytes;
    write_u32(at, (uint32_t)bytes << 8 | kind);
    at[4] = (unsigned char)flags;
    write_u32(at + FRAME_STREAM_AT, 0);
    if (bytes > 0) {
        memcpy(at + FRAME_HEAD_BYTES, payload, bytes);
    }
    answer->reply_bytes += FRAME_HEAD_BYTES + bytes;
}

static void take_data(struct codec_stream *wire, const struct frame *frame, struct codec_answer *answer)
{
    wire->has_data[(frame->stream >> 1) % CODEC_FLIGHT_MAX] |= frame->bytes > 0;
    wire->unreturned += frame->bytes;
    if (wire->unreturned >= WINDOW_MORE) {
        char more[4];
        write_u32(more, WINDOW_MORE);
        reply(answer, FRAME_WINDOW, 0, more, sizeof(more));
        wire->unreturned -= WINDOW_MORE;
    }
}

static void end_stream(struct codec_stream *wire, const struct frame *frame, bool is_reset, struct codec_answer *answer)
{
    bool *has_data = &wire->has_data[(frame->stream >> 1) % CODEC_FLIGHT_MAX];
    answer->is_answer = true;
    answer->is_error = is_reset || !*has_data;
    answer->number = frame->stream >> 1;
    *has_data = false;
}

/* A frame that is about the whole connection. */
static enum codec_took take_control(struct codec_stream *wire, const struct frame *frame, struct codec_answer *answer)
{
    if (frame->kind == FRAME_SETTINGS && (frame->flags & FLAG_ACK) == 0) {
        reply(answer, FRAME_SETTINGS, FLAG_ACK, NULL, 0);
    } else if (frame->kind == FRAME_PING && (frame->flags & FLAG_ACK) == 0 && frame->bytes == 8) {
        reply(answer, FRAME_PING, FLAG_ACK, frame->payload, frame->bytes);
    } else if (frame->kind == FRAME_WINDOW && frame->stream == 0 && frame->bytes == 4) {
        wire->window += read_u32(frame->payload) & INT32_MAX;
    }
    return frame->kind == FRAME_GOAWAY ? CODEC_BROKEN : CODEC_TOOK;
}

static enum codec_took take_frame(struct codec_stream *wire, struct hr_span arrived, size_t *ret_consumed,
                                  struct codec_answer *answer)
{
    struct frame frame;
    if (!frame_read(arrived, &frame)) {
        return CODEC_MORE;
    }
    *ret_consumed = FRAME_HEAD_BYTES + frame.bytes;
    if (frame.kind == FRAME_DATA) {
        take_data(wire, &frame, answer);
    }
    bool may_end = frame.kind == FRAME_DATA || frame.kind == FRAME_HEADERS;
    if (frame.kind == FRAME_RST || (may_end && (frame.flags & FLAG_END_STREAM) != 0)) {
        end_stream(wire, &frame, frame.kind == FRAME_RST, answer);
        return CODEC_TOOK;
    }
    return may_end ? CODEC_TOOK : take_control(wire, &frame, answer);
}

/* Where the stream's number stands in each frame of the request. */
static bool find_streams(struct codec *codec, struct hr_span request)
{
    struct frame frame;
    for (size_t at = 0; at < request.bytes; at += FRAME_HEAD_BYTES + frame.bytes) {
        if (!frame_read((struct hr_span){request.at + at, request.bytes - at}, &frame) ||
            codec->place_count == CODEC_PLACES_MAX) {
            return false;
        }
        codec->places[codec->place_count++] = at + FRAME_STREAM_AT;
        codec->window_bytes += frame.kind == FRAME_DATA ? frame.bytes : 0;
    }
    return codec->window_bytes <= WINDOW_FIRST; /* a stream's own window is not kept count of */
}

#define GRPC_PREFIX_BYTES 5U
enum { TAG_RESPONSES = 1 << 3 | 2, TAG_STATUS = 1 << 3, TAG_LIMIT = 2 << 3 }; /* field number and wire type */

/* Of a GetRateLimitsResp. Fields come in the order of their numbers, and those that are zero are left out. So the first
 * response begins with its status if it is over the limit, with its limit if it is under, and else is an error. */
static enum codec_outcome gubernator_outcome(struct hr_span data)
{
    const unsigned char *bytes = (const unsigned char *)data.at;
    size_t at = GRPC_PREFIX_BYTES;
    if (at >= data.bytes || bytes[at] != TAG_RESPONSES) {
        return CODEC_FAILED;
    }
    do { /* its length, a varint */
        at++;
    } while (at < data.bytes && bytes[at] >= 0x80);
    if (++at >= data.bytes) {
        return CODEC_FAILED;
    }
    return bytes[at] == TAG_STATUS ? CODEC_DENIED : bytes[at] == TAG_LIMIT ? CODEC_ADMITTED : CODEC_FAILED;
}

static enum codec_outcome grpc_outcome(struct hr_span answer)
{
    struct frame frame;
    for (size_t at = 0; frame_read((struct hr_span){answer.at + at, answer.bytes - at}, &frame);
         at += FRAME_HEAD_BYTES + frame.bytes) {
        if (frame.kind == FRAME_DATA) {
            return gubernator_outcome((struct hr_span){frame.payload, frame.bytes});
        }
    }
    return CODEC_FAILED;
}

/* --- RESP --- */

/* The line that begins at `at`, without its end. False: it has not ended. */
static bool take_line(struct hr_span arrived, size_t *at, struct hr_span *ret_line)
{
    const char *begin = arrived.at + *at;
    const char *end = *at < arrived.bytes ? memchr(begin, '\n', arrived.bytes - *at) : NULL;
    if (end == NULL) {
        return false;
    }
    *ret_line = (struct hr_span){begin, (size_t)(end - begin)};
    *at += ret_line->bytes + 1;
    return ret_line->bytes > 0;
}

/* A number behind a line's first character, at least 0 (a nil has -1). */
static size_t line_number(struct hr_span line)
{
    long number = strtol(line.at + 1, NULL, 10); /* stops at the '\r' that ends the line */
    return number > 0 ? (size_t)number : 0;
}

static enum codec_took take_values(struct hr_span arrived, size_t *ret_consumed, struct codec_answer *answer)
{
    size_t at = 0;
    for (size_t owed = 1; owed > 0; owed--) {
        struct hr_span line;
        if (!take_line(arrived, &at, &line)) {
            return CODEC_MORE;
        }
        answer->is_error |= line.at[0] == '-';
        if (line.at[0] == '*') {
            owed += line_number(line);
        } else if (line.at[0] == '$' && line.at[1] != '-') {
            at += line_number(line) + 2;
        } else if (strchr("+-:$", line.at[0]) == NULL) {
            return CODEC_BROKEN;
        }
    }
    if (at > arrived.bytes) {
        return CODEC_MORE;
    }
    *ret_consumed = at;
    answer->is_answer = true;
    return CODEC_TOOK;
}

static enum codec_outcome resp_outcome(struct hr_span answer)
{
    const char *first = memchr(answer.at, ':', answer.bytes); /* its line is whole */
    if (answer.at[0] != '*' || first == NULL) {
        return CODEC_FAILED;
    }
    return first[1] == '1' ? CODEC_ADMITTED : CODEC_DENIED;
}

/* --- HTTP/1.1 --- */

#define STATUS_AT (sizeof("HTTP/1.1 ") - 1)

/* The end of the first `text` in `bytes`, or NULL. */
static const char *find_after(struct hr_span bytes, const char *text)
{
    const char *at = memmem(bytes.at, bytes.bytes, text, strlen(text));
    return at != NULL ? at + strlen(text) : NULL;
}

static enum codec_outcome http_outcome(struct hr_span answer)
{
    long status = strtol(answer.at + STATUS_AT, NULL, 10);
    bool is_decision = find_after(answer, "\r\nRateLimit: ") != NULL;
    if (status == 429) {
        return is_decision ? CODEC_DENIED : CODEC_REFUSED;
    }
    return status / 100 == 2 && is_decision ? CODEC_ADMITTED : CODEC_FAILED;
}

static enum codec_took take_http(struct hr_span arrived, size_t *ret_consumed, struct codec_answer *answer)
{
    const char *body = find_after(arrived, "\r\n\r\n");
    if (body == NULL) {
        return CODEC_MORE;
    }
    const struct hr_span head = {arrived.at, (size_t)(body - arrived.at)};
    if (head.bytes < sizeof("HTTP/1.1 200\r\n\r\n") - 1 || !HR_SPAN_IS(head, "HTTP/1.1 ")) {
        return CODEC_BROKEN;
    }
    const char *length = find_after(head, "\r\nContent-Length: ");
    size_t body_bytes = length != NULL ? strtoul(length, NULL, 10) : 0;
    if (arrived.bytes - head.bytes < body_bytes) {
        return CODEC_MORE;
    }
    *ret_consumed = head.bytes + body_bytes;
    answer->is_answer = true;
    answer->is_error = http_outcome(head) >= CODEC_REFUSED;
    return CODEC_TOOK;
}

/* --- MessagePack-RPC --- */

/* Most results are the one before, byte for byte. To step through each would keep the client as busy as the server,
 * while the echo's answers, which it is compared with, are only counted. Returns its bytes; 0: it is another, or not
 * whole. */
static size_t take_alike(const struct codec_stream *wire, struct hr_span arrived, uint64_t *ret_msgid)
{
    struct hr_unpacker in = {arrived};
    if (wire->result_bytes == 0 || wire->session.frame.at > 0 || arrived.bytes < 2 ||
        !HR_SPAN_IS(arrived, "\x94\x01")) {
        return 0;
    }
    hr_unpack_step(&in, 2);
    if (hr_unpack_whole(&in, ret_msgid) != HR_OK || hr_unpack_nil(&in) != HR_OK || in.left.bytes < wire->result_bytes ||
        memcmp(in.left.at, wire->result, wire->result_bytes) != 0) {
        return 0;
    }
    return arrived.bytes - in.left.bytes + wire->result_bytes;
}

static enum codec_took take_any_response(struct codec_stream *wire, struct hr_span arrived, size_t *ret_consumed,
                                         struct codec_answer *answer)
{
    struct hr_session_event event;
    hr_session_next(&wire->session, arrived, &event);
    *ret_consumed = event.consumed;
    if (event.kind == HR_SESSION_MORE) {
        return CODEC_MORE;
    }
    struct hr_unpacker error = {event.error};
    answer->is_answer = event.kind == HR_SESSION_RESPONSE;
    answer->is_error = answer->is_answer && hr_unpack_nil(&error) != HR_OK;
    answer->number = (uint32_t)event.msgid;
    if (answer->is_answer && event.result.bytes <= sizeof(wire->result)) {
        wire->result_bytes = event.result.bytes;
        memcpy(wire->result, event.result.at, event.result.bytes);
    }
    return answer->is_answer ? CODEC_TOOK : CODEC_BROKEN;
}

static enum codec_took take_response(struct codec_stream *wire, struct hr_span arrived, size_t *ret_consumed,
                                     struct codec_answer *answer)
{
    uint64_t msgid = 0;
    *ret_consumed = take_alike(wire, arrived, &msgid);
    answer->is_answer = *ret_consumed > 0;
    answer->number = (uint32_t)msgid;
    return answer->is_answer ? CODEC_TOOK : take_any_response(wire, arrived, ret_consumed, answer);
}

static enum codec_outcome rpc_outcome(struct hr_span answer)
{
    struct hr_unpacker in = {answer};
    struct hr_span error;
    uint64_t msgid;
    bool is_allowed = false, is_degraded = false;
    hr_unpack_step(&in, 2); /* the array's head, and the type of the message */
    if (hr_unpack_whole(&in, &msgid) != HR_OK) {
        return CODEC_FAILED;
    }
    if (hr_unpack_text(&in, &error) == HR_OK) {
        static const char full[] = "RESOURCE_EXHAUSTED:";
        return error.bytes >= strlen(full) && HR_SPAN_IS(error, full) ? CODEC_REFUSED : CODEC_FAILED;
    }
    if (hr_unpack_nil(&in) != HR_OK || hr_unpack_flag(in.left, HR_SPAN("allowed"), &is_allowed) != HR_OK) {
        return CODEC_FAILED;
    }
    if (hr_unpack_flag(in.left, HR_SPAN("degraded"), &is_degraded) == HR_OK && is_degraded) {
        return is_allowed ? CODEC_ADMITTED_DEGRADED : CODEC_DENIED_DEGRADED;
    }
    return is_allowed ? CODEC_ADMITTED : CODEC_DENIED;
}

/* --- all of them --- */

enum codec_outcome codec_outcome(const struct codec *codec, struct hr_span answer)
{
    switch (codec->kind) {
    case CODEC_RPC:
        return rpc_outcome(answer);
    case CODEC_RESP:
        return resp_outcome(answer);
    case CODEC_HTTP:
        return http_outcome(answer);
    case CODEC_GRPC:
        return grpc_outcome(answer);
    case CODEC_FIXED:
        break;
    }
    return CODEC_FAILED;
}

static bool find_msgid(struct codec *codec, struct hr_span request)
{
    codec->places[codec->place_count++] = 3;
    return request.bytes > 7 && memcmp(request.at, "\x94\x00\xce", 3) == 0;
}

bool codec_init(struct codec *codec, const char *name, struct hr_span request)
{
    static const char fixed[] = "fixed:";
    *codec = (struct codec){.kind = CODEC_FIXED};
    if (strncmp(name, fixed, strlen(fixed)) == 0) {
        codec->answer_bytes = strtoul(name + strlen(fixed), NULL, 10);
        return codec->answer_bytes > 0 && codec->answer_bytes <= ANSWER_BYTES_MAX;
    }
    if (strcmp(name, "rpc") == 0) {
        codec->kind = CODEC_RPC;
        return find_msgid(codec, request);
    }
    if (strcmp(name, "grpc") == 0) {
        codec->kind = CODEC_GRPC;
        return find_streams(codec, request);
    }
    if (strcmp(name, "http") == 0) {
        codec->kind = CODEC_HTTP;
        return true;
    }
    codec->kind = CODEC_RESP;
    return strcmp(name, "resp") == 0;
}

struct hr_span codec_hello(const struct codec *codec)
{
    /* The preface; settings: no pushes, and each stream may send all at once; and so may the connection. */
    static const char http2[] = "PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n"
                                "\0\0\x0c\4\0\0\0\0\0"
                                "\0\2\0\0\0\0"
                                "\0\4\x7f\xff\xff\xff"
                                "\0\0\4\x8\0\0\0\0\0"
                                "\x7f\xff\0\0";
    return codec->kind == CODEC_GRPC ? HR_SPAN(http2) : (struct hr_span){NULL, 0};
}

void codec_stream_init(struct codec_stream *wire, const struct codec *codec)
{
    const struct hr_session_limits limits = {.frame_bytes_max = ANSWER_BYTES_MAX, .in_flight_max = 1};
    *wire = (struct codec_stream){.codec = codec, .window = WINDOW_FIRST};
    hr_session_init(&wire->session, &limits);
}

bool codec_number(struct codec_stream *wire, char *request, uint32_t number)
{
    const struct codec *codec = wire->codec;
    if (number > NUMBER_MAX || (codec->kind == CODEC_GRPC && wire->window < (int64_t)codec->window_bytes)) {
        return false;
    }
    wire->window -= codec->window_bytes;
    for (uint32_t i = 0; i < codec->place_count; i++) {
        write_u32(request + codec->places[i], codec->kind == CODEC_GRPC ? number << 1 | 1 : number);
    }
    return true;
}

enum codec_took codec_take(struct codec_stream *wire, struct hr_span arrived, size_t *ret_consumed,
                           struct codec_answer *ret_answer)
{
    *ret_consumed = 0;
    ret_answer->is_answer = ret_answer->is_error = false;
    ret_answer->reply_bytes = 0;
    if (arrived.bytes == 0) {
        return CODEC_MORE;
    }
    if (wire->codec->kind == CODEC_RPC) {
        return take_response(wire, arrived, ret_consumed, ret_answer);
    }
    if (wire->codec->kind == CODEC_GRPC) {
        return take_frame(wire, arrived, ret_consumed, ret_answer);
    }
    ret_answer->number = wire->next;
    enum codec_took took = CODEC_MORE;
    if (wire->codec->kind == CODEC_RESP) {
        took = take_values(arrived, ret_consumed, ret_answer);
    } else if (wire->codec->kind == CODEC_HTTP) {
        took = take_http(arrived, ret_consumed, ret_answer);
    } else if (arrived.bytes >= wire->codec->answer_bytes) {
        *ret_consumed = wire->codec->answer_bytes;
        ret_answer->is_answer = true;
        took = CODEC_TOOK;
    }
    wire->next += took == CODEC_TOOK;
    return took;
}
