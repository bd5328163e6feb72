#include "region/transfer/stream.h"

#include <string.h>

#include "base/assert.h"
#include "base/le.h"
#include "base/minmax.h"

void hr_stream_init(struct hr_stream *stream, uint64_t own_boot, size_t bytes_max, struct hr_bump *bump)
{
    hr_assert(bytes_max >= HR_STREAM_MESSAGE_BYTES_MAX);
    *stream = (struct hr_stream){.own_boot = own_boot, .bytes_max = bytes_max};
    stream->ring = hr_bump_take(bump, bytes_max, 1, 64);
}

bool hr_stream_open(struct hr_stream *stream, uint64_t peer_boot)
{
    if (peer_boot <= stream->peer_boot) {
        return false;
    }
    stream->peer_boot = peer_boot;
    stream->begin = stream->end = 0;
    stream->first = stream->next = stream->unsent = 1;
    stream->awaited = 1;
    stream->resend_at = INT64_MAX;
    stream->resend_after = HR_STREAM_RESEND_NS_MIN;
    stream->reply_at = 0;
    stream->marks = (struct hr_stream_marks){0};
    stream->repeats = 0;
    stream->owes_ack = true;
    return true;
}

static uint64_t *end_of(struct hr_stream *stream, uint64_t number)
{
    return &stream->ends[number % HR_STREAM_MESSAGES_MAX];
}

static uint64_t begin_of(struct hr_stream *stream, uint64_t number)
{
    return number == stream->first ? stream->begin : *end_of(stream, number - 1);
}

size_t hr_stream_room(const struct hr_stream *stream)
{
    if (stream->peer_boot == 0 || stream->next - stream->first == HR_STREAM_MESSAGES_MAX) {
        return 0;
    }
    size_t room = stream->bytes_max - hr_stream_used(stream);
    return hr_min(room, HR_STREAM_MESSAGE_BYTES_MAX);
}

uint64_t hr_stream_put(struct hr_stream *stream, struct hr_span message)
{
    hr_assert(hr_stream_room(stream) > 0);
    hr_assert(message.bytes <= hr_stream_room(stream));
    size_t at = (size_t)(stream->end % stream->bytes_max), rest = stream->bytes_max - at;
    size_t first = hr_min(message.bytes, rest);
    memcpy(stream->ring + at, message.at, first);
    memcpy(stream->ring, message.at + first, message.bytes - first);
    stream->end += message.bytes;
    *end_of(stream, stream->next) = stream->end;
    return stream->next++;
}

static size_t bytes_of(struct hr_stream *stream, uint64_t number)
{
    return (size_t)(*end_of(stream, number) - begin_of(stream, number));
}

static void write_message(struct hr_stream *stream, uint64_t number, struct hr_le_writer *writer)
{
    size_t bytes = bytes_of(stream, number), at = (size_t)(begin_of(stream, number) % stream->bytes_max);
    size_t rest = stream->bytes_max - at, first = hr_min(bytes, rest);
    hr_le_write_u32(writer, (uint32_t)bytes);
    hr_le_write_bytes(writer, stream->ring + at, first);
    hr_le_write_bytes(writer, stream->ring, bytes - first);
}

/* Writes a packet with the next unsent messages, if any. */
static size_t write_packet(struct hr_stream *stream, uint8_t *out)
{
    struct hr_le_writer writer = hr_le_writer_of(out, HR_STREAM_PACKET_BYTES_MAX);
    hr_assert(stream->first <= stream->unsent);
    hr_assert(stream->unsent <= stream->next);
    hr_le_write_u64(&writer, stream->own_boot);
    hr_le_write_u64(&writer, stream->peer_boot);
    hr_le_write_u64(&writer, stream->unsent < stream->next ? stream->unsent : 0);
    hr_le_write_u64(&writer, stream->awaited);
    while (stream->unsent < stream->next && writer.used < HR_STREAM_SHARE_BYTES &&
           writer.used + 4 + bytes_of(stream, stream->unsent) <= HR_STREAM_PACKET_BYTES_MAX) {
        write_message(stream, stream->unsent++, &writer);
    }
    stream->owes_ack = false;
    return writer.used;
}

/* After a timeout, resends everything unacknowledged and doubles the timeout. */
static void go_back(struct hr_stream *stream, hr_ns now)
{
    if (now < stream->resend_at || stream->first == stream->unsent) {
        return;
    }
    stream->unsent = stream->first;
    stream->resend_after *= 2;
    if (stream->resend_after > HR_STREAM_RESEND_NS_MAX) {
        stream->resend_after = HR_STREAM_RESEND_NS_MAX;
    }
    stream->resend_at = INT64_MAX;
}

size_t hr_stream_next_packet(struct hr_stream *stream, hr_ns now, uint8_t out[HR_STREAM_PACKET_BYTES_MAX])
{
    if (stream->peer_boot == 0) {
        return 0;
    }
    go_back(stream, now);
    if (stream->unsent < stream->next) {
        if (stream->resend_at == INT64_MAX) {
            stream->resend_at = now + stream->resend_after;
        }
        return write_packet(stream, out);
    }
    return stream->owes_ack ? write_packet(stream, out) : 0;
}

void hr_stream_hurry(struct hr_stream *stream)
{
    stream->unsent = stream->first;
    stream->resend_at = INT64_MAX;
}

hr_ns hr_stream_deadline(const struct hr_stream *stream)
{
    bool is_due = stream->peer_boot != 0 && (stream->unsent < stream->next || stream->owes_ack);
    return is_due ? 0 : stream->peer_boot == 0 || stream->first == stream->unsent ? INT64_MAX : stream->resend_at;
}

static void acknowledge(struct hr_stream *stream, uint64_t awaited, hr_ns now)
{
    if (awaited == stream->first && stream->first < stream->unsent) {
        stream->repeats++;
        if (stream->repeats == HR_STREAM_REPEATS) { /* fast retransmit: the receiver drops all after a lost message */
            stream->unsent = stream->first;
            stream->resend_at = INT64_MAX;
        }
    }
    if (awaited <= stream->first || awaited > stream->next) {
        return;
    }
    stream->repeats = 0;
    stream->begin = *end_of(stream, awaited - 1);
    stream->first = awaited;
    hr_assert(stream->begin <= stream->end);
    if (stream->unsent < awaited) {
        stream->unsent = awaited; /* the retransmission was unnecessary */
    }
    stream->resend_after = HR_STREAM_RESEND_NS_MIN;
    stream->resend_at = stream->first == stream->unsent ? INT64_MAX : now + stream->resend_after;
}

uint64_t hr_stream_peer_boot(struct hr_span body)
{
    struct hr_le_reader reader = hr_le_reader_of(body);
    uint64_t boot = hr_le_read_u64(&reader);
    return body.bytes < HR_STREAM_HEAD_BYTES || body.bytes > HR_STREAM_PACKET_BYTES_MAX ? 0 : boot;
}

/* Skips the messages already received. False if the awaited one is not in the packet. */
static bool skip_to(struct hr_stream_packet *packet, uint64_t number, uint64_t awaited)
{
    struct hr_span message;
    while (number < awaited && hr_stream_next_message(packet, &message)) {
        number++;
    }
    return number == awaited && packet->used < packet->bytes;
}

enum hr_err hr_stream_receive(struct hr_stream *stream, struct hr_span body, hr_ns now,
                              struct hr_stream_packet *ret_packet)
{
    if (body.bytes < HR_STREAM_HEAD_BYTES || body.bytes > HR_STREAM_PACKET_BYTES_MAX) {
        return HR_E_CORRUPT;
    }
    struct hr_le_reader reader = hr_le_reader_of(body);
    uint64_t sender_boot = hr_le_read_u64(&reader), receiver_boot = hr_le_read_u64(&reader);
    uint64_t number = hr_le_read_u64(&reader), awaited = hr_le_read_u64(&reader);
    if (stream->peer_boot == 0 || sender_boot != stream->peer_boot || receiver_boot != stream->own_boot) {
        return HR_E_NOT_FOUND;
    }
    if (number == 0 || awaited > stream->first) { /* only bare acknowledgements count as duplicates */
        acknowledge(stream, awaited, now);
    }
    *ret_packet = (struct hr_stream_packet){body.at, number == 0 ? reader.used : body.bytes, reader.used};
    if (number != 0 && !skip_to(ret_packet, number, stream->awaited)) {
        stream->owes_ack = true; /* a gap, or only duplicates */
        ret_packet->used = ret_packet->bytes;
    }
    return HR_OK;
}

bool hr_stream_next_message(struct hr_stream_packet *packet, struct hr_span *ret_message)
{
    struct hr_le_reader reader = hr_le_reader_of((struct hr_span){packet->at, packet->bytes});
    reader.used = packet->used;
    uint32_t bytes = hr_le_read_u32(&reader);
    *ret_message = hr_le_read_bytes(&reader, bytes);
    packet->used = reader.failed ? packet->bytes : reader.used;
    return !reader.failed;
}

void hr_stream_take(struct hr_stream *stream)
{
    hr_assert(stream->peer_boot != 0);
    stream->awaited++;
    stream->owes_ack = true;
}
