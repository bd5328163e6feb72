/* Stream: reliable, ordered, exactly-once messages to one peer, over packets that may be lost, duplicated, late or
 * reordered. Go-back-N: after a timeout everything unacknowledged is resent, and the receiver takes only the next
 * message.
 *
 * A stream connects one boot of this node with one boot of the peer. When the peer restarts, both sides drop what was
 * in flight, and hr_stream_open reports it. A receiver that is not ready for a message leaves it, and it is resent.
 *
 * A packet, little-endian: sender's boot 8, receiver's boot 8 (0: unknown), number of the first message 8 (0: none),
 * number of the next message awaited 8, then messages, each after its length 4. Small messages share a packet.
 *
 * Thread: the owner's. Pure. Memory: handed in, a ring of bytes for unacknowledged messages. */
#ifndef HR_REGION_TRANSFER_STREAM_H
#define HR_REGION_TRANSFER_STREAM_H

#include <stddef.h>
#include <stdint.h>

#include "base/bump.h"
#include "base/err.h"
#include "base/span.h"
#include "base/units.h"

#define HR_STREAM_MESSAGE_BYTES_MAX (72U << 10)
#define HR_STREAM_HEAD_BYTES 32
#define HR_STREAM_PACKET_BYTES_MAX (HR_STREAM_HEAD_BYTES + 4 + HR_STREAM_MESSAGE_BYTES_MAX)

/* Messages are added to a packet only until it reaches this size. */
#define HR_STREAM_SHARE_BYTES (16U << 10)

/* Messages in flight at once, besides the bound in bytes. */
#define HR_STREAM_MESSAGES_MAX 1024

/* This many duplicate acknowledgements trigger one early retransmission. */
#define HR_STREAM_REPEATS 3

#define HR_STREAM_RESEND_NS_MIN (50 * HR_NS_PER_MS)
#define HR_STREAM_RESEND_NS_MAX (400 * HR_NS_PER_MS)

struct hr_stream {
    uint64_t own_boot, peer_boot; /* peer_boot 0: not open */
    uint8_t *ring;
    size_t bytes_max;
    uint64_t begin, end;                   /* byte offsets of the ring's content, counted since the opening */
    uint64_t first, next, unsent;          /* message numbers: first unacknowledged, next to be queued, first unsent */
    uint64_t ends[HR_STREAM_MESSAGES_MAX]; /* each message's end offset, by number */
    uint64_t awaited;                      /* the number of the peer's next message */
    hr_ns resend_at, resend_after;
    hr_ns reply_stamp, reply_at; /* hr_hand_reply_age: a time on the peer's clock, and when it arrived; 0: none yet */
    struct hr_stream_marks {
        uint64_t sent, pass; /* hr_marks.changes at the start of the last complete pass, and of the current one */
        uint32_t left;       /* segments left in the current pass */
    } marks;                 /* hr_hand_send_marks */
    uint32_t repeats;
    bool owes_ack;
};

/* bytes_max: at least HR_STREAM_MESSAGE_BYTES_MAX. */
void hr_stream_init(struct hr_stream *stream, uint64_t own_boot, size_t bytes_max, struct hr_bump *bump);

/* Opens the stream for that boot of the peer. If the boot is later than the known one, drops everything queued and
 * returns true. Otherwise nothing changes. */
bool hr_stream_open(struct hr_stream *stream, uint64_t peer_boot);

/* The size of the largest message that fits; 0 if none does, or the stream is not open. */
size_t hr_stream_room(const struct hr_stream *stream);

/* Queues one message, for which there must be room, and returns its number. */
uint64_t hr_stream_put(struct hr_stream *stream, struct hr_span message);

/* True if the peer has acknowledged the message. Numbers start again each time the stream is opened. */
static inline bool hr_stream_is_taken(const struct hr_stream *stream, uint64_t number)
{
    return number < stream->first;
}

/* Unacknowledged bytes. */
static inline size_t hr_stream_used(const struct hr_stream *stream)
{
    return (size_t)(stream->end - stream->begin);
}

/* Writes the next packet that is due and returns its length; 0: none is due. */
size_t hr_stream_next_packet(struct hr_stream *stream, hr_ns now, uint8_t out[HR_STREAM_PACKET_BYTES_MAX]);

/* Makes everything unacknowledged due at once, because the peer may now be ready for it. */
void hr_stream_hurry(struct hr_stream *stream);

/* When the next packet may be due; INT64_MAX: never. */
hr_ns hr_stream_deadline(const struct hr_stream *stream);

/* The messages of a packet, from the awaited one on. */
struct hr_stream_packet {
    const char *at;
    size_t bytes, used;
};

/* Processes a packet; read its messages with hr_stream_next_message. First open the stream for
 * hr_stream_peer_boot(body). HR_E_CORRUPT: malformed. HR_E_NOT_FOUND: it belongs to another boot of either node. */
HR_MUST enum hr_err hr_stream_receive(struct hr_stream *stream, struct hr_span body, hr_ns now,
                                      struct hr_stream_packet *ret_packet);

/* The packet's next message; false at the end. Call hr_stream_take once it is applied, or it is resent with all later
 * ones. */
bool hr_stream_next_message(struct hr_stream_packet *packet, struct hr_span *ret_message);
void hr_stream_take(struct hr_stream *stream);

/* The sender's boot; 0 if the packet is malformed. */
uint64_t hr_stream_peer_boot(struct hr_span body);

#endif
