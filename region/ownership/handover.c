#include "region/ownership/handover.h"

#include <assert.h>
#include <string.h>

#include "base/defect.h"
#include "base/le.h"
#include "limiter/persist/save.h"
#include "region/ownership/ownership_state.h"
#include "storage/format/reply_segment.h"
#include "storage/format/snapshots.h"

/* A message of images holds about so much; a partition is begun only when no more than this is on its way, so that the
 * switch at its end comes soon. */
#define CHUNK_BYTES (16U << 10)
#define QUEUE_BYTES_MAX (64U << 10)

/* Sent as fast as they can be, a million counters leave neither node any time for requests. So each byte of a partition
 * that is given earns a rest, of several times what it costs; but all of them together no more than 4 s.
 * Rests are taken once they add up to what a timer can tell. */
#define REST_NS_PER_BYTE 150
#define REST_NS_MAX HR_NS_PER_MS

/* Partitions dropped on one beat: so many, and of a large table what stands in so many cells. Requests wait meanwhile.
 */
#define DROPS_MAX 64
#define DROPPED_CELLS_MAX (16U << 10)

#define LEASE_PUT_BYTES (1 + 16 + HR_LEASE_BYTES)
#define LEASE_ID_BYTES (1 + 16)

static_assert(HR_HAND_HEAD_BYTES + 4 + HR_SEGMENT_BYTES_MAX + HR_HAND_LEASE_BYTES_MAX <= HR_STREAM_MESSAGE_BYTES_MAX,
              "a message of images");
static_assert(HR_HAND_HEAD_BYTES + HR_SEGMENT_BYTES_MAX <= HR_STREAM_MESSAGE_BYTES_MAX, "a message of replies");
static_assert(HR_HAND_HEAD_BYTES + HR_OWNERSHIP_REPLY_BYTES_MAX <= HR_STREAM_MESSAGE_BYTES_MAX, "a message of a reply");

struct head {
    uint8_t kind, flags;
    uint64_t lineage, version;
    uint32_t partition, epoch;
};

/* --- messages --- */

static void write_head(struct hr_le_writer *writer, const struct hr_ownership *tenure, enum hr_hand_kind kind,
                       const struct hr_departure *out)
{
    uint32_t flags = (out->is_give ? HR_HAND_GIVES : 0) | (out->is_empty ? HR_HAND_EMPTY : 0);
    hr_le_write_u8(writer, (uint8_t)kind);
    hr_le_write_u64(writer, tenure->current.lineage);
    hr_le_write_u64(writer, tenure->current.version);
    hr_le_write_u16(writer, (uint16_t)out->partition);
    hr_le_write_u32(writer, out->epoch);
    hr_le_write_u8(writer, (uint8_t)flags);
}

static bool read_head(struct hr_le_reader *reader, struct head *head)
{
    head->kind = hr_le_read_u8(reader);
    head->lineage = hr_le_read_u64(reader);
    head->version = hr_le_read_u64(reader);
    head->partition = hr_le_read_u16(reader);
    head->epoch = hr_le_read_u32(reader);
    head->flags = hr_le_read_u8(reader);
    return !reader->failed && head->kind >= HR_HAND_BEGIN && head->kind <= HR_HAND_REPLIES &&
           head->partition < HR_PARTITIONS && head->lineage != 0;
}

static uint64_t put(struct hr_ownership *tenure, struct hr_peer *peer, const struct hr_le_writer *writer)
{
    return hr_stream_put(&peer->stream, (struct hr_span){(char *)tenure->letter, writer->used},
                         (struct hr_span){"", 0});
}

static struct hr_le_writer begin_message(struct hr_ownership *tenure)
{
    return hr_le_writer_of(tenure->letter, HR_STREAM_MESSAGE_BYTES_MAX);
}

static void put_bare(struct hr_ownership *tenure, struct hr_peer *peer, enum hr_hand_kind kind)
{
    struct hr_le_writer writer = begin_message(tenure);
    write_head(&writer, tenure, kind, &peer->out);
    (void)put(tenure, peer, &writer);
}

static void clear_images(struct hr_handover_scratch *hand)
{
    hr_segment_clear(&hand->segment, hand->memory);
    hand->lease_bytes = 0;
}

/* Puts what was gathered, if anything was; the number of its message, or 0. */
static uint64_t put_images(struct hr_ownership *tenure, struct hr_peer *peer, enum hr_hand_kind kind,
                           const struct hr_departure *out)
{
    struct hr_handover_scratch *hand = &tenure->hand;
    if (hand->segment.used + hand->lease_bytes == 0) {
        return 0;
    }
    struct hr_le_writer writer = begin_message(tenure);
    write_head(&writer, tenure, kind, out);
    hr_le_write_u32(&writer, (uint32_t)hand->segment.used);
    hr_le_write_bytes(&writer, hand->memory, hand->segment.used);
    hr_le_write_bytes(&writer, hand->leases, hand->lease_bytes);
    clear_images(hand);
    return put(tenure, peer, &writer);
}

static bool has_lease_room(const struct hr_handover_scratch *hand)
{
    return hand->lease_bytes + LEASE_PUT_BYTES + LEASE_ID_BYTES <= HR_HAND_LEASE_BYTES_MAX;
}

static void gather_lease_id(struct hr_handover_scratch *hand, enum hr_hand_lease kind, struct hr_id128 id)
{
    struct hr_le_writer writer =
        hr_le_writer_of(hand->leases + hand->lease_bytes, HR_HAND_LEASE_BYTES_MAX - hand->lease_bytes);
    hr_le_write_u8(&writer, (uint8_t)kind);
    hr_le_write_id(&writer, id);
    hand->lease_bytes += writer.used;
}

static void gather_lease(struct hr_handover_scratch *hand, const struct hr_lease_snapshot *lease)
{
    gather_lease_id(hand, HR_HAND_LEASE_PUT, lease->id);
    hand->lease_bytes += hr_lease_encode(lease, hand->leases + hand->lease_bytes);
}

/* --- a whole partition, out --- */

static const struct hr_assignment *seat_of(const struct hr_ownership *tenure, uint32_t partition)
{
    return &tenure->current.seats[partition];
}

static bool holds(const struct hr_ownership *tenure, uint32_t partition)
{
    return (tenure->parts[partition] & HR_PART_HOLDS) != 0;
}

static bool is_to_be_given(const struct hr_ownership *tenure, const struct hr_peer *peer, uint32_t p)
{
    const struct hr_assignment *seat = seat_of(tenure, p);
    return seat->giver == tenure->self && seat->owner == peer->node && hr_assignment_is_moving(seat) &&
           !(tenure->parts[p] & HR_PART_GIVEN);
}

/* Which HR_PART_... of a holder says that the peer has a copy; 0: it is to have none. */
static uint8_t copy_of(const struct hr_ownership *tenure, const struct hr_peer *peer, uint32_t p)
{
    const struct hr_assignment *seat = seat_of(tenure, p);
    if (hr_assignment_keeper(seat, tenure->self) == peer->node) {
        return HR_PART_COPIED;
    }
    return hr_assignment_relief(seat) == peer->node ? HR_PART_COPIED_TOO : 0;
}

/* An owner that is yet to take over gets no whole copy beside what it is given. */
static bool may_be_copied(const struct hr_ownership *tenure, const struct hr_peer *peer, uint32_t p)
{
    const struct hr_assignment *seat = seat_of(tenure, p);
    return holds(tenure, p) && (seat->standby == peer->node || hr_assignment_relief(seat) == peer->node);
}

static bool is_to_be_copied(const struct hr_ownership *tenure, const struct hr_peer *peer, uint32_t p)
{
    return may_be_copied(tenure, peer, p) && !(tenure->parts[p] & copy_of(tenure, peer, p));
}

static void depart(struct hr_ownership *tenure, struct hr_peer *peer, uint32_t p, bool is_give)
{
    const struct hr_assignment *seat = seat_of(tenure, p);
    peer->out = (struct hr_departure){
        .is_active = true,
        .is_give = is_give,
        .is_empty = is_give && !holds(tenure, p) && seat->mode == HR_GIVER_ASKED,
        .partition = p,
        .epoch = seat->epoch,
        .scan = p,
        .has_given = peer->out.has_given,
        .has_copied = peer->out.has_copied,
    };
    hr_range_cursor_init(&peer->out.cursor, hr_partition_range(p));
    tenure->parts[p] |= is_give && holds(tenure, p) ? HR_PART_FROZEN : 0;
    tenure->parts[p] |= is_give ? 0 : copy_of(tenure, peer, p);
}

/* The next partition that is to go to a peer, from where the last one was. */
static bool find(struct hr_ownership *tenure, struct hr_peer *peer, bool is_give)
{
    for (uint32_t i = 0; i < HR_PARTITIONS; i++) {
        uint32_t p = (peer->out.scan + i) % HR_PARTITIONS;
        if (is_give ? is_to_be_given(tenure, peer, p) : is_to_be_copied(tenure, peer, p)) {
            depart(tenure, peer, p, is_give);
            return true;
        }
    }
    return false;
}

/* A newcomer has no lease until others have granted it one by the new charter: what it was given before that, nobody
 * could answer for. */
static bool can_answer(const struct hr_ownership *tenure, const struct hr_peer *peer)
{
    return peer->has_lease && peer->lineage == tenure->current.lineage && peer->version == tenure->current.version;
}

/* Those to be given go before those to be copied. What is given must be known to the own store, lest a restart took it
 * for its own again. */
static bool find_departure(struct hr_ownership *tenure, struct hr_peer *peer, hr_ns now)
{
    struct hr_departure *out = &peer->out;
    peer->is_resting = !out->has_given && peer->rested_at - now > REST_NS_MAX;
    bool may_give = !peer->is_resting && tenure->saved_seq >= tenure->charter_seq && can_answer(tenure, peer);
    if (may_give && !out->has_given && find(tenure, peer, true)) {
        return true;
    }
    out->has_given |= may_give;
    if (!out->has_copied && find(tenure, peer, false)) {
        return true;
    }
    out->has_copied = true;
    return false;
}

/* Something may be to do again. */
static void wake(struct hr_peer *peer)
{
    peer->out.has_given = peer->out.has_copied = false;
}

static bool is_valid(const struct hr_ownership *tenure, const struct hr_peer *peer)
{
    const struct hr_departure *out = &peer->out;
    const struct hr_assignment *seat = seat_of(tenure, out->partition);
    if (seat->epoch != out->epoch) {
        return false;
    }
    return out->is_give ? is_to_be_given(tenure, peer, out->partition) : may_be_copied(tenure, peer, out->partition);
}

static void stop(struct hr_ownership *tenure, struct hr_peer *peer)
{
    struct hr_departure *out = &peer->out;
    if (out->is_active) { /* what it was is to go again, if it is to go at all */
        uint8_t gone = out->is_give ? HR_PART_COPIED | HR_PART_FROZEN : copy_of(tenure, peer, out->partition);
        tenure->parts[out->partition] &= (uint8_t)~gone;
    }
    out->is_active = false;
    wake(peer);
}

static bool is_busy(const struct hr_ownership *tenure, uint32_t partition)
{
    const struct hr_ownership_replies *replies = &tenure->config.replies;
    return replies->is_busy != NULL && holds(tenure, partition) && replies->is_busy(replies->user, partition);
}

/* As many images as go into one message. */
static void send_images(struct hr_ownership *tenure, struct hr_peer *peer, struct hr_now now)
{
    struct hr_handover_scratch *hand = &tenure->hand;
    struct hr_departure *out = &peer->out;
    struct hr_limiter *limiter = hr_ownership_limiter_of(tenure, out->partition);
    enum hr_range_purpose purpose = out->is_give ? HR_RANGE_EXACT : HR_RANGE_UPPER_BOUND;
    clear_images(hand);
    while (hand->segment.used < CHUNK_BYTES && has_lease_room(hand)) {
        enum hr_range_kind kind =
            hr_limiter_range_next(limiter, &out->cursor, purpose, now, &hand->counter, &hand->lease);
        if (kind == HR_RANGE_END) {
            out->has_images = true;
            break;
        }
        if (kind == HR_RANGE_COUNTER) {
            if (!hr_defect(HANDOVER_LOSES)) {
                hr_segment_put(&hand->segment, &hand->counter);
            }
            continue;
        }
        if (!hr_id128_equal(hand->lease.counter, out->lease_counter)) {
            out->lease_counter = hand->lease.counter;
            gather_lease_id(hand, HR_HAND_LEASE_NONE, hand->lease.counter); /* but those that follow */
        }
        gather_lease(hand, &hand->lease);
    }
    out->bytes += hand->segment.used + hand->lease_bytes;
    (void)put_images(tenure, peer, HR_HAND_SNAPSHOTS, out);
}

static bool send_reply(struct hr_ownership *tenure, struct hr_peer *peer)
{
    const struct hr_ownership_replies *replies = &tenure->config.replies;
    struct hr_departure *out = &peer->out;
    struct hr_span reply;
    if (replies->next == NULL || !replies->next(replies->user, out->partition, &out->reply_cursor, &reply)) {
        return false;
    }
    struct hr_le_writer writer = begin_message(tenure);
    write_head(&writer, tenure, HR_HAND_REPLY, out);
    hr_le_write_bytes(&writer, reply.at, reply.bytes);
    (void)put(tenure, peer, &writer);
    return true;
}

/* With the END of a give the partition is the other's: this node has ceased before the message can leave. */
static void end_departure(struct hr_ownership *tenure, struct hr_peer *peer)
{
    struct hr_departure *out = &peer->out;
    if (out->is_give) {
        tenure->counts.held -= holds(tenure, out->partition);
        tenure->counts.given += holds(tenure, out->partition);
        tenure->parts[out->partition] &= (uint8_t) ~(HR_PART_HOLDS | HR_PART_FROZEN | HR_PART_COPIED);
        tenure->parts[out->partition] |= HR_PART_GIVEN;
        hr_ownership_note_change(tenure, false);
    }
    put_bare(tenure, peer, HR_HAND_END);
    out->is_active = false;
}

/* Not for one whose owner has died, for which nobody answers until it has arrived; nor for a copy, without which a
 * crash would forget. */
static void earn_rest(const struct hr_ownership *tenure, struct hr_peer *peer, hr_ns now)
{
    bool has_time = peer->out.is_give && holds(tenure, peer->out.partition);
    hr_ns rest = has_time ? (hr_ns)peer->out.bytes * REST_NS_PER_BYTE : 0;
    peer->rested_at = (peer->rested_at > now ? peer->rested_at : now) + (rest < REST_NS_MAX ? rest : REST_NS_MAX);
}

/* May another partition be begun? Once it is, nothing of it should have to wait for room. */
static bool is_queue_short(const struct hr_stream *stream)
{
    return hr_stream_used(stream) <= QUEUE_BYTES_MAX && stream->next - stream->first <= HR_STREAM_MESSAGES_MAX / 2;
}

/* One message of the partition on its way. False: it has to wait. */
static bool go_on(struct hr_ownership *tenure, struct hr_peer *peer, struct hr_now now)
{
    struct hr_departure *out = &peer->out;
    if (!is_valid(tenure, peer)) {
        stop(tenure, peer);
        return true;
    }
    if (!out->is_begun) {
        if (!is_queue_short(&peer->stream) || (out->is_give && is_busy(tenure, out->partition))) {
            return false;
        }
        out->is_begun = true;
        out->has_images = out->is_empty;
        put_bare(tenure, peer, HR_HAND_BEGIN);
        return true;
    }
    if (!out->has_images) {
        send_images(tenure, peer, now);
        return true;
    }
    if (out->is_empty || !send_reply(tenure, peer)) {
        earn_rest(tenure, peer, now.steady);
        end_departure(tenure, peer);
    }
    return true;
}

/* May there be a partition for the peer? */
static bool has_whole(const struct hr_peer *peer)
{
    return peer->out.is_active || !(peer->out.has_given && peer->out.has_copied);
}

static void pump_whole(struct hr_ownership *tenure, struct hr_peer *peer, struct hr_now now)
{
    while (has_whole(peer) && hr_stream_room(&peer->stream) == HR_STREAM_MESSAGE_BYTES_MAX) {
        bool has_one = peer->out.is_active ||
                       (!peer->is_lost && is_queue_short(&peer->stream) && find_departure(tenure, peer, now.steady));
        if (!has_one || !go_on(tenure, peer, now)) {
            return;
        }
    }
}

/* --- what changed, out --- */

/* Images of a partition that is being given are later than a batch that was built before. */
static bool goes_to(const struct hr_ownership *tenure, const struct hr_peer *peer, uint32_t p)
{
    const struct hr_departure *out = &peer->out;
    bool is_on_its_way = out->is_active && out->is_give && out->is_begun && out->partition == p;
    return holds(tenure, p) && (tenure->parts[p] & copy_of(tenure, peer, p)) && !is_on_its_way &&
           !hr_defect(COPY_DROPPED);
}

static void flush_copy(struct hr_ownership *tenure, struct hr_peer *peer)
{
    const struct hr_departure none = {.partition = 0};
    uint64_t number = put_images(tenure, peer, HR_HAND_COPY, &none);
    peer->copy_number = number != 0 ? number : peer->copy_number;
}

static void copy_segment(struct hr_ownership *tenure, struct hr_peer *peer, const struct hr_record *record)
{
    struct hr_handover_scratch *hand = &tenure->hand;
    bool is_forgotten;
    flush_copy(tenure, peer); /* of one segment all were saved at one time */
    if (hr_segment_open(record, &hand->reader) != HR_OK) {
        return;
    }
    while (hr_segment_next(&hand->reader, &hand->counter, &is_forgotten) == HR_OK) {
        if (!goes_to(tenure, peer, hr_partition_of(hand->counter.id))) {
            continue;
        }
        if (!hr_segment_has_room(&hand->segment)) {
            flush_copy(tenure, peer);
        }
        if (is_forgotten) {
            hr_segment_forget(&hand->segment, hand->counter.id, hand->reader.saved_at);
        } else {
            hr_segment_put(&hand->segment, &hand->counter);
        }
    }
    flush_copy(tenure, peer);
}

/* Records of caps go by the id of their counter, behind one byte; others of that kind are the node's own affair. */
static void copy_cap(struct hr_ownership *tenure, struct hr_peer *peer, const struct hr_record *record)
{
    struct hr_le_reader reader = hr_le_reader_of(record->key);
    (void)hr_le_read_u16(&reader);
    uint8_t high = hr_le_read_u8(&reader), low = hr_le_read_u8(&reader);
    const struct hr_departure out = {.partition = (uint32_t)(high << 4 | low >> 4)};
    if (record->key.bytes < 18 || !goes_to(tenure, peer, out.partition)) {
        return;
    }
    flush_copy(tenure, peer);
    struct hr_le_writer writer = begin_message(tenure);
    write_head(&writer, tenure, HR_HAND_CAP, &out);
    hr_le_write_bytes(&writer, record->payload.at, record->payload.bytes);
    peer->copy_number = put(tenure, peer, &writer);
}

static void copy_replies(struct hr_ownership *tenure, struct hr_peer *peer, const struct hr_record *record)
{
    const struct hr_departure none = {.partition = 0};
    struct hr_reply_segment segment;
    struct hr_span bytes;
    uint16_t partition;
    if (hr_reply_segment_open(record, &segment) != HR_OK) {
        return;
    }
    flush_copy(tenure, peer);
    struct hr_le_writer writer = begin_message(tenure);
    write_head(&writer, tenure, HR_HAND_REPLIES, &none);
    hr_le_write_i64(&writer, segment.saved_at);
    size_t empty = writer.used;
    while (hr_reply_segment_next(&segment, &partition, &bytes) == HR_OK) {
        if (partition < HR_PARTITIONS && goes_to(tenure, peer, partition)) {
            hr_reply_segment_put(&writer, partition, bytes);
        }
    }
    if (writer.used > empty) {
        peer->copy_number = put(tenure, peer, &writer);
    }
}

static void copy_op(struct hr_ownership *tenure, struct hr_peer *peer, const struct hr_batch_op *op)
{
    struct hr_handover_scratch *hand = &tenure->hand;
    struct hr_record record = {.key = {"", 0}};
    struct hr_id128 id;
    if (op->is_put && hr_record_read(op->key, op->value, &record) != HR_OK) {
        return; /* not of this program */
    }
    if (op->is_put && record.kind == HR_RECORD_COUNTER) {
        copy_segment(tenure, peer, &record);
        return;
    }
    if (op->is_put && record.kind == HR_RECORD_CAP) {
        copy_cap(tenure, peer, &record);
        return;
    }
    if (op->is_put && record.kind == HR_RECORD_REPLY) {
        copy_replies(tenure, peer, &record);
        return;
    }
    if (!hr_batch_op_is_of(op, HR_RECORD_LEASE, &id)) {
        return;
    }
    if (!op->is_put) {
        if (goes_to(tenure, peer, hr_partition_of(id))) {
            gather_lease_id(hand, HR_HAND_LEASE_END, id);
        }
    } else if (hr_lease_decode(&record, &hand->lease) == HR_OK &&
               goes_to(tenure, peer, hr_partition_of(hand->lease.counter))) {
        gather_lease(hand, &hand->lease);
    }
    if (!has_lease_room(hand)) {
        flush_copy(tenure, peer);
    }
}

static bool has_all(const struct hr_ownership *tenure, const struct hr_peer *peer, uint32_t worker)
{
    return peer->id == 0 || peer->node == HR_NODE_NONE || peer->is_lost || peer->stream.peer_life == 0 ||
           peer->copying[worker].offset >= tenure->lent[worker].batch->bytes;
}

/* One operation may come to a segment, in two messages at worst, and leases before and after it. */
static bool has_copy_room(const struct hr_stream *stream)
{
    return hr_stream_room(stream) > 0 &&
           stream->bytes_max - hr_stream_used(stream) >= HR_COPY_MESSAGES * (size_t)HR_STREAM_MESSAGE_BYTES_MAX &&
           stream->next - stream->first <= HR_STREAM_MESSAGES_MAX - HR_COPY_MESSAGES - 1;
}

static void pump_copy(struct hr_ownership *tenure, struct hr_peer *peer, uint32_t worker)
{
    struct hr_copying *copying = &peer->copying[worker];
    struct hr_batch_op op;
    peer->copy_number = copying->number;
    clear_images(&tenure->hand);
    while (!has_all(tenure, peer, worker) && has_copy_room(&peer->stream) &&
           hr_batch_next(tenure->lent[worker].batch, &copying->offset, &op)) {
        copy_op(tenure, peer, &op);
    }
    flush_copy(tenure, peer);
    copying->number = peer->copy_number;
}

/* Has every standby that is not lost got the worker's batch? */
static bool is_copied(const struct hr_ownership *tenure, uint32_t worker)
{
    for (uint32_t i = 0; i < tenure->peer_count; i++) {
        const struct hr_peer *peer = &tenure->peers[i];
        uint64_t number = peer->copying[worker].number;
        bool is_taken = number == 0 || hr_stream_is_taken(&peer->stream, number);
        bool is_awaited = peer->id != 0 && peer->node != HR_NODE_NONE && !peer->is_lost;
        if (is_awaited && (!has_all(tenure, peer, worker) || !is_taken)) {
            return false;
        }
    }
    return true;
}

/* What is copied is its worker's again. */
static void give_batches_back(struct hr_ownership *tenure)
{
    for (uint32_t worker = 0; worker < tenure->config.worker_count; worker++) {
        if (tenure->lent[worker].batch != NULL && is_copied(tenure, worker)) {
            tenure->lent[worker].batch = NULL;
        }
    }
}

void hr_handover_pump(struct hr_ownership *tenure, struct hr_now now)
{
    for (uint32_t i = 0; i < tenure->peer_count; i++) {
        struct hr_peer *peer = &tenure->peers[i];
        peer->is_resting = false;
        if (peer->id == 0 || peer->node == HR_NODE_NONE || tenure->self == HR_NODE_NONE) {
            continue;
        }
        for (uint32_t worker = 0; worker < tenure->config.worker_count; worker++) {
            if (tenure->lent[worker].batch != NULL) {
                pump_copy(tenure, peer, worker);
            }
        }
        pump_whole(tenure, peer, now);
    }
    give_batches_back(tenure);
}

/* --- in --- */

static bool is_wanted(const struct hr_ownership *tenure, const struct hr_peer *peer, uint32_t partition, uint32_t epoch,
                      bool is_give)
{
    const struct hr_assignment *seat = seat_of(tenure, partition);
    if (tenure->self == HR_NODE_NONE || peer->node == HR_NODE_NONE || seat->epoch != epoch ||
        holds(tenure, partition)) {
        return false;
    }
    if (is_give) {
        return seat->owner == tenure->self && seat->giver == peer->node;
    }
    bool is_keeper =
        hr_assignment_keeper(seat, peer->node) == tenure->self || hr_assignment_relief(seat) == tenure->self;
    return is_keeper && (seat->owner == peer->node || seat->giver == peer->node);
}

static bool goes_on(const struct hr_ownership *tenure, const struct hr_peer *peer, const struct head *head)
{
    const struct hr_arrival *in = &peer->in;
    return in->is_active && in->is_wanted && in->partition == head->partition && in->epoch == head->epoch &&
           in->flags == head->flags && is_wanted(tenure, peer, in->partition, in->epoch, in->flags & HR_HAND_GIVES);
}

/* May the peer say what of a partition changed? */
static bool is_copy_from(const struct hr_ownership *tenure, const struct hr_peer *peer, uint32_t partition)
{
    return is_wanted(tenure, peer, partition, seat_of(tenure, partition)->epoch, false);
}

/* Is this id's partition one that the message may speak of? */
static bool may_apply(const struct hr_ownership *tenure, const struct hr_peer *peer, const struct head *head,
                      struct hr_id128 id)
{
    uint32_t partition = hr_partition_of(id);
    return head->kind == HR_HAND_COPY ? is_copy_from(tenure, peer, partition) : partition == head->partition;
}

static struct hr_limiter *limiter_of(const struct hr_ownership *tenure, struct hr_id128 id)
{
    return hr_ownership_limiter_of(tenure, hr_partition_of(id));
}

static void note_applied(struct hr_ownership *tenure, enum hr_err err)
{
    tenure->counts.left_out += err != HR_OK && err != HR_E_NOT_FOUND; /* without a limit it decides nothing */
}

/* What is a copy goes to this node's store, too: after a restart it is to be there, where the holder is out of reach.
 */
static void apply_counter(struct hr_ownership *tenure, const struct head *head, struct hr_now now)
{
    const struct hr_counter_snapshot *counter = &tenure->hand.counter;
    struct hr_limiter *limiter = limiter_of(tenure, counter->id);
    enum hr_err err = hr_limiter_apply(limiter, counter, 0, now);
    note_applied(tenure, err);
    if (err == HR_OK && head->kind == HR_HAND_COPY) { /* a whole one is saved when it is whole */
        hr_limiter_save_again(limiter, counter->id);
    }
}

static void apply_counters(struct hr_ownership *tenure, const struct hr_peer *peer, const struct head *head,
                           struct hr_span payload, struct hr_now now)
{
    struct hr_handover_scratch *hand = &tenure->hand;
    struct hr_store_key key = hr_segment_key(0);
    const struct hr_record record = {HR_RECORD_COUNTER, hr_store_key_span(&key), payload};
    bool is_forgotten;
    if (payload.bytes == 0) {
        return;
    }
    enum hr_err err = hr_segment_open(&record, &hand->reader);
    while (err == HR_OK && (err = hr_segment_next(&hand->reader, &hand->counter, &is_forgotten)) == HR_OK) {
        if (!may_apply(tenure, peer, head, hand->counter.id)) {
            tenure->counts.refused += head->kind != HR_HAND_COPY;
        } else if (is_forgotten) {
            hr_limiter_apply_forgotten(limiter_of(tenure, hand->counter.id), hand->counter.id, now);
        } else {
            apply_counter(tenure, head, now);
        }
    }
    tenure->counts.refused += err == HR_E_CORRUPT;
}

static bool apply_lease(struct hr_ownership *tenure, const struct hr_peer *peer, const struct head *head,
                        struct hr_le_reader *reader, struct hr_now now)
{
    struct hr_lease_snapshot *lease = &tenure->hand.lease;
    uint8_t kind = hr_le_read_u8(reader);
    struct hr_id128 id = hr_le_read_id(reader);
    struct hr_store_key key = hr_store_key_of_id(HR_RECORD_LEASE, id);
    struct hr_record record = {HR_RECORD_LEASE, hr_store_key_span(&key), {"", 0}};
    bool may = may_apply(tenure, peer, head, id);
    switch (reader->failed ? 0 : kind) {
    case HR_HAND_LEASE_PUT:
        record.payload = hr_le_read_bytes(reader, HR_LEASE_BYTES);
        if (hr_lease_decode(&record, lease) != HR_OK) {
            return false;
        }
        if (may_apply(tenure, peer, head, lease->counter)) {
            note_applied(tenure, hr_limiter_apply_lease(limiter_of(tenure, lease->counter), lease, 0, now));
        }
        return true;
    case HR_HAND_LEASE_END:
        if (may) {
            hr_limiter_apply_lease_end(limiter_of(tenure, id), id, now);
        }
        return true;
    case HR_HAND_LEASE_NONE:
        if (may) {
            hr_limiter_apply_forgotten(limiter_of(tenure, id), id, now);
        }
        return true;
    default:
        return false;
    }
}

static void take_images(struct hr_ownership *tenure, struct hr_peer *peer, const struct head *head,
                        struct hr_le_reader *reader, struct hr_now now)
{
    uint32_t bytes = hr_le_read_u32(reader);
    uint64_t left_out = tenure->counts.left_out;
    apply_counters(tenure, peer, head, hr_le_read_bytes(reader, bytes), now);
    while (!reader->failed && reader->used < reader->bytes) {
        if (!apply_lease(tenure, peer, head, reader, now)) {
            reader->failed = true;
        }
    }
    tenure->counts.refused += reader->failed;
    peer->in.is_short |= head->kind == HR_HAND_SNAPSHOTS && tenure->counts.left_out != left_out;
}

static void begin_arrival(struct hr_ownership *tenure, struct hr_peer *peer, const struct head *head)
{
    bool is_give = (head->flags & HR_HAND_GIVES) != 0;
    peer->in = (struct hr_arrival){
        .is_active = true,
        .is_wanted = is_wanted(tenure, peer, head->partition, head->epoch, is_give),
        .flags = head->flags,
        .partition = head->partition,
        .epoch = head->epoch,
    };
    tenure->parts[head->partition] &= (uint8_t) ~(peer->in.is_wanted ? HR_PART_WHOLE : 0);
    if (peer->in.is_wanted && !(head->flags & HR_HAND_EMPTY)) {
        hr_limiter_range_begin(hr_ownership_limiter_of(tenure, head->partition), hr_partition_range(head->partition));
    }
}

/* From here on the partition is this node's. Its standby gets a copy of what came. */
static void hold(struct hr_ownership *tenure, uint32_t partition, hr_ns now)
{
    tenure->parts[partition] = HR_PART_HOLDS;
    tenure->counts.held++;
    tenure->counts.taken++;
    hr_limiter_range_take_over(hr_ownership_limiter_of(tenure, partition), hr_partition_range(partition), now);
    hr_ownership_note_change(tenure, false);
    for (uint32_t i = 0; i < tenure->peer_count; i++) {
        wake(&tenure->peers[i]);
        tenure->peers[i].pulse_at = 0; /* so that the leader learns of it, and whoever has a request for it */
    }
}

static void end_arrival(struct hr_ownership *tenure, struct hr_peer *peer, const struct head *head, struct hr_now now)
{
    struct hr_limiter *limiter = hr_ownership_limiter_of(tenure, head->partition);
    bool is_done = goes_on(tenure, peer, head);
    peer->in.is_active = false;
    if (!is_done) {
        return;
    }
    if (!(head->flags & HR_HAND_EMPTY)) { /* what cannot go just now says too much at worst */
        (void)hr_limiter_range_end(limiter, hr_partition_range(head->partition), now);
    }
    if (head->flags & HR_HAND_GIVES) {
        hold(tenure, head->partition, now.steady);
    } else {
        hr_limiter_range_own(limiter, hr_partition_range(head->partition));
        tenure->parts[head->partition] |= peer->in.is_short ? 0 : HR_PART_WHOLE;
    }
}

static void take_reply(struct hr_ownership *tenure, const struct head *head, struct hr_le_reader *reader, hr_ns now)
{
    const struct hr_ownership_replies *replies = &tenure->config.replies;
    if (replies->apply != NULL) {
        struct hr_span reply = hr_le_read_bytes(reader, reader->bytes - reader->used);
        replies->apply(replies->user, head->partition, reply, now);
    }
}

/* Of a copy's age nothing is said: its answers are kept for the whole time from now. */
static void take_replies(struct hr_ownership *tenure, const struct hr_peer *peer, struct hr_span payload, hr_ns now)
{
    const struct hr_ownership_replies *replies = &tenure->config.replies;
    const struct hr_record record = {HR_RECORD_REPLY, {"", 0}, payload};
    struct hr_reply_segment segment;
    struct hr_span bytes;
    uint16_t partition;
    enum hr_err err = hr_reply_segment_open(&record, &segment);
    while (err == HR_OK && (err = hr_reply_segment_next(&segment, &partition, &bytes)) == HR_OK) {
        if (replies->apply != NULL && partition < HR_PARTITIONS && is_copy_from(tenure, peer, partition)) {
            replies->apply(replies->user, partition, bytes, now);
        }
    }
    tenure->counts.refused += err == HR_E_CORRUPT;
}

bool hr_handover_take(struct hr_ownership *tenure, struct hr_peer *peer, struct hr_span message, struct hr_now now)
{
    const struct hr_partition_map *current = &tenure->current;
    struct hr_le_reader reader = hr_le_reader_of(message);
    struct head head;
    if (!read_head(&reader, &head)) {
        tenure->counts.refused++;
        return true;
    }
    if (hr_partition_map_outranks(head.lineage, head.version, current->lineage, current->version)) {
        return false;
    }
    if (head.lineage != current->lineage) {
        return true;
    }
    switch ((enum hr_hand_kind)head.kind) {
    case HR_HAND_BEGIN:
        begin_arrival(tenure, peer, &head);
        break;
    case HR_HAND_SNAPSHOTS:
        if (goes_on(tenure, peer, &head)) {
            take_images(tenure, peer, &head, &reader, now);
        }
        break;
    case HR_HAND_REPLY:
        if (goes_on(tenure, peer, &head)) {
            take_reply(tenure, &head, &reader, now.steady);
        }
        break;
    case HR_HAND_END:
        end_arrival(tenure, peer, &head, now);
        break;
    case HR_HAND_CAP:
        if (is_copy_from(tenure, peer, head.partition)) {
            take_reply(tenure, &head, &reader, now.steady);
        }
        break;
    case HR_HAND_REPLIES:
        take_replies(tenure, peer, hr_le_read_bytes(&reader, reader.bytes - reader.used), now.steady);
        break;
    case HR_HAND_COPY:
        take_images(tenure, peer, &head, &reader, now);
        break;
    }
    return true;
}

/* --- ends --- */

void hr_ownership_spare_copies(struct hr_peer *peer)
{
    for (uint32_t worker = 0; worker < HR_WORKERS_MAX; worker++) {
        peer->copying[worker] = (struct hr_copying){.offset = SIZE_MAX};
    }
}

void hr_ownership_lose_copies(struct hr_ownership *tenure, struct hr_peer *peer)
{
    for (uint32_t p = 0; p < HR_PARTITIONS && peer->node != HR_NODE_NONE; p++) {
        tenure->parts[p] &= (uint8_t)~copy_of(tenure, peer, p);
    }
    if (peer->out.is_active && !peer->out.is_give) {
        peer->out.is_active = false;
    }
    wake(peer);
    hr_ownership_spare_copies(peer);
}

void hr_handover_restart(struct hr_ownership *tenure, struct hr_peer *peer)
{
    stop(tenure, peer);
    peer->in.is_active = false;
    for (uint32_t p = 0; p < HR_PARTITIONS && peer->node != HR_NODE_NONE; p++) {
        if (seat_of(tenure, p)->giver == tenure->self && seat_of(tenure, p)->owner == peer->node) {
            tenure->parts[p] &= (uint8_t)~HR_PART_GIVEN;
        }
        tenure->parts[p] &= (uint8_t) ~(seat_of(tenure, p)->owner == peer->node ? HR_PART_WHOLE : 0);
    }
    hr_ownership_lose_copies(tenure, peer);
}

void hr_handover_review(struct hr_ownership *tenure)
{
    for (uint32_t i = 0; i < tenure->peer_count; i++) {
        struct hr_peer *peer = &tenure->peers[i];
        if (peer->out.is_active && (peer->node == HR_NODE_NONE || !is_valid(tenure, peer))) {
            stop(tenure, peer);
        }
        wake(peer);
    }
}

static uint64_t drops_max(const struct hr_ownership *tenure)
{
    uint64_t cells = hr_limiter_cell_count(hr_ownership_limiter_of(tenure, 0)) * tenure->config.worker_count;
    uint64_t drops = 1 + (uint64_t)DROPPED_CELLS_MAX * HR_PARTITIONS / cells;
    return drops < DROPS_MAX ? drops : DROPS_MAX;
}

void hr_handover_drop(struct hr_ownership *tenure, struct hr_now now)
{
    const struct hr_ownership_replies *replies = &tenure->config.replies;
    uint64_t tries = tenure->dropped_count > 0 ? drops_max(tenure) : 0;
    for (uint32_t i = 0; i < HR_PARTITIONS && tries > 0; i++) {
        uint32_t p = tenure->drop_at++ % HR_PARTITIONS;
        if (!(tenure->parts[p] & HR_PART_DROPPED)) {
            continue;
        }
        tries--;
        if (!hr_limiter_range_drop(hr_ownership_limiter_of(tenure, p), hr_partition_range(p), now)) {
            continue;
        }
        if (replies->drop != NULL) {
            replies->drop(replies->user, p);
        }
        tenure->parts[p] &= (uint8_t)~HR_PART_DROPPED;
        tenure->dropped_count--;
    }
}
