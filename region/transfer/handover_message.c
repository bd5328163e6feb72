#include "region/transfer/handover_message.h"

#include <assert.h>

#include "limiter/persist/merge.h"
#include "limiter/persist/save.h"
#include "storage/format/snapshots.h"

#define QUEUE_BYTES_MAX (64U << 10)

/* Counters that are prefetched together. */
#define FETCHED_TOGETHER 16U

#define LEASE_PUT_BYTES (1 + 16 + HR_LEASE_BYTES_MAX)
#define LEASE_ID_BYTES (1 + 16)

static_assert(HR_HAND_HEAD_BYTES + 4 + HR_SEGMENT_BYTES_MAX + HR_HAND_LEASE_BYTES_MAX <= HR_STREAM_MESSAGE_BYTES_MAX,
              "a message of snapshots");
static_assert(HR_HAND_HEAD_BYTES + HR_SEGMENT_BYTES_MAX <= HR_STREAM_MESSAGE_BYTES_MAX, "a message of replies");
static_assert(HR_HAND_HEAD_BYTES + HR_OWNERSHIP_REPLY_BYTES_MAX <= HR_STREAM_MESSAGE_BYTES_MAX, "a message of a reply");

void hr_hand_write_head(struct hr_le_writer *writer, const struct hr_ownership *ownership, enum hr_hand_kind kind,
                        const struct hr_departure *out)
{
    uint32_t flags = (out->is_give ? HR_HAND_GIVES : 0) | (out->is_empty ? HR_HAND_EMPTY : 0);
    hr_le_write_u8(writer, (uint8_t)kind);
    hr_le_write_u64(writer, ownership->current.cluster_id);
    hr_le_write_u64(writer, ownership->current.version);
    hr_le_write_u16(writer, (uint16_t)out->partition);
    hr_le_write_u32(writer, out->epoch);
    hr_le_write_u8(writer, (uint8_t)flags);
}

bool hr_hand_read_head(struct hr_le_reader *reader, struct hr_hand_head *head)
{
    head->kind = hr_le_read_u8(reader);
    head->cluster_id = hr_le_read_u64(reader);
    head->version = hr_le_read_u64(reader);
    head->partition = hr_le_read_u16(reader);
    head->epoch = hr_le_read_u32(reader);
    head->flags = hr_le_read_u8(reader);
    return !reader->failed && head->kind >= HR_HAND_BEGIN && head->kind <= HR_HAND_MERGE &&
           head->partition < HR_PARTITIONS && head->cluster_id != 0;
}

uint64_t hr_hand_put(struct hr_ownership *ownership, struct hr_peer *peer, const struct hr_le_writer *writer)
{
    return hr_stream_put(&peer->stream, (struct hr_span){(char *)ownership->message, writer->used},
                         (struct hr_span){"", 0});
}

struct hr_le_writer hr_hand_begin(struct hr_ownership *ownership)
{
    return hr_le_writer_of(ownership->message, HR_STREAM_MESSAGE_BYTES_MAX);
}

bool hr_hand_is_queue_short(const struct hr_stream *stream)
{
    return hr_stream_used(stream) <= QUEUE_BYTES_MAX && stream->next - stream->first <= HR_STREAM_MESSAGES_MAX / 2;
}

void hr_hand_clear_snapshots(struct hr_handover_scratch *hand)
{
    hr_segment_clear(&hand->segment, hand->memory);
    hand->lease_bytes = 0;
}

uint64_t hr_hand_put_snapshots(struct hr_ownership *ownership, struct hr_peer *peer, enum hr_hand_kind kind,
                               const struct hr_departure *out)
{
    struct hr_handover_scratch *hand = &ownership->hand;
    if (hand->segment.used + hand->lease_bytes == 0) {
        return 0;
    }
    struct hr_le_writer writer = hr_hand_begin(ownership);
    hr_hand_write_head(&writer, ownership, kind, out);
    hr_le_write_u32(&writer, (uint32_t)hand->segment.used);
    hr_le_write_bytes(&writer, hand->memory, hand->segment.used);
    hr_le_write_bytes(&writer, hand->leases, hand->lease_bytes);
    hr_hand_clear_snapshots(hand);
    return hr_hand_put(ownership, peer, &writer);
}

bool hr_hand_has_lease_room(const struct hr_handover_scratch *hand)
{
    return hand->lease_bytes + LEASE_PUT_BYTES + LEASE_ID_BYTES <= HR_HAND_LEASE_BYTES_MAX;
}

void hr_hand_add_lease_id(struct hr_handover_scratch *hand, enum hr_hand_lease kind, struct hr_id128 id)
{
    struct hr_le_writer writer =
        hr_le_writer_of(hand->leases + hand->lease_bytes, HR_HAND_LEASE_BYTES_MAX - hand->lease_bytes);
    hr_le_write_u8(&writer, (uint8_t)kind);
    hr_le_write_id(&writer, id);
    hand->lease_bytes += writer.used;
}

void hr_hand_add_lease(struct hr_handover_scratch *hand, const struct hr_lease_snapshot *lease)
{
    hr_hand_add_lease_id(hand, lease->age_ns != 0 ? HR_HAND_LEASE_PUT_AGED : HR_HAND_LEASE_PUT, lease->id);
    hand->lease_bytes += hr_lease_encode(lease, hand->leases + hand->lease_bytes);
}

/* --- applying --- */

bool hr_hand_is_wanted(const struct hr_ownership *ownership, const struct hr_peer *peer, uint32_t partition,
                       uint32_t epoch, bool is_give)
{
    const struct hr_assignment *assignment = hr_ownership_assignment(ownership, partition);
    if (ownership->self == HR_NODE_NONE || peer->node == HR_NODE_NONE || assignment->epoch != epoch ||
        hr_ownership_holds(ownership, partition)) {
        return false;
    }
    if (is_give) {
        return assignment->owner == ownership->self && assignment->source == peer->node;
    }
    bool is_keeper = hr_assignment_keeper(assignment, peer->node) == ownership->self ||
                     hr_assignment_next_standby(assignment) == ownership->self;
    return is_keeper && (assignment->owner == peer->node || assignment->source == peer->node);
}

bool hr_hand_is_copy_from(const struct hr_ownership *ownership, const struct hr_peer *peer, uint32_t partition)
{
    return !hr_recovery_keeps(&ownership->recovery, partition) &&
           hr_hand_is_wanted(ownership, peer, partition, hr_ownership_assignment(ownership, partition)->epoch, false);
}

/* True if the message may change this id's partition. */
static bool may_apply(const struct hr_ownership *ownership, const struct hr_peer *peer, const struct hr_hand_head *head,
                      struct hr_id128 id)
{
    uint32_t partition = hr_partition_of(id);
    return head->kind == HR_HAND_COPY ? hr_hand_is_copy_from(ownership, peer, partition) : partition == head->partition;
}

static struct hr_limiter *limiter_of(const struct hr_ownership *ownership, struct hr_id128 id)
{
    return hr_ownership_limiter_of(ownership, hr_partition_of(id));
}

static void note_applied(struct hr_ownership *ownership, enum hr_err err)
{
    ownership->counts.left_out += err != HR_OK && err != HR_E_NOT_FOUND; /* a counter without a limit is irrelevant */
}

/* Copies are stored too, so that they survive a restart while the holder is unreachable. */
static void apply_counter(struct hr_ownership *ownership, const struct hr_peer *peer, const struct hr_hand_head *head,
                          struct hr_now now)
{
    const struct hr_counter_snapshot *counter = &ownership->hand.counter;
    struct hr_limiter *limiter = limiter_of(ownership, counter->id);
    if (head->kind == HR_HAND_COPY) {
        note_applied(ownership, hr_limiter_apply_and_save(limiter, counter, now));
    } else if (head->kind == HR_HAND_SNAPSHOTS && peer->in.is_merged) { /* saved when the transfer ends */
        note_applied(ownership, hr_limiter_merge_or_apply(limiter, counter, now));
    } else {
        note_applied(ownership, hr_limiter_apply(limiter, counter, 0, now));
    }
}

/* Prefetches the cells of the segment's next counters. */
static void fetch_counters(const struct hr_ownership *ownership, struct hr_segment_reader *ahead)
{
    struct hr_id128 id;
    for (uint32_t i = 0; i < FETCHED_TOGETHER && hr_segment_next_id(ahead, &id) == HR_OK; i++) {
        hr_limiter_prepare_restore(limiter_of(ownership, id), id);
    }
}

static void apply_counters(struct hr_ownership *ownership, const struct hr_peer *peer, const struct hr_hand_head *head,
                           struct hr_span payload, struct hr_now now)
{
    struct hr_handover_scratch *hand = &ownership->hand;
    struct hr_store_key key = hr_segment_key(0);
    const struct hr_record record = {HR_RECORD_COUNTER, hr_store_key_span(&key), payload};
    bool is_forgotten;
    if (payload.bytes == 0) {
        return;
    }
    enum hr_err err = hr_segment_open(&record, &hand->reader);
    struct hr_segment_reader ahead = hand->reader;
    for (uint32_t i = 0; err == HR_OK && (err = hr_segment_next(&hand->reader, &hand->counter, &is_forgotten)) == HR_OK;
         i++) {
        if (i % FETCHED_TOGETHER == 0) {
            fetch_counters(ownership, &ahead);
        }
        if (!may_apply(ownership, peer, head, hand->counter.id)) {
            ownership->counts.refused += head->kind != HR_HAND_COPY;
        } else if (is_forgotten) {
            hr_limiter_apply_forgotten(limiter_of(ownership, hand->counter.id), hand->counter.id, now);
        } else {
            apply_counter(ownership, peer, head, now);
        }
    }
    ownership->counts.refused += err == HR_E_CORRUPT;
}

static bool apply_lease(struct hr_ownership *ownership, const struct hr_peer *peer, const struct hr_hand_head *head,
                        struct hr_le_reader *reader, struct hr_now now)
{
    struct hr_lease_snapshot *lease = &ownership->hand.lease;
    uint8_t kind = hr_le_read_u8(reader);
    struct hr_id128 id = hr_le_read_id(reader);
    struct hr_store_key key = hr_store_key_of_id(HR_RECORD_LEASE, id);
    struct hr_record record = {HR_RECORD_LEASE, hr_store_key_span(&key), {"", 0}};
    bool may = may_apply(ownership, peer, head, id);
    switch (reader->failed ? 0 : kind) {
    case HR_HAND_LEASE_PUT:
    case HR_HAND_LEASE_PUT_AGED: /* of a limit with max_hold, which needs protocol level 1 */
        record.payload = hr_le_read_bytes(reader, kind == HR_HAND_LEASE_PUT ? HR_LEASE_BYTES : HR_LEASE_BYTES_MAX);
        if (hr_lease_decode(&record, lease) != HR_OK) {
            return false;
        }
        if (may_apply(ownership, peer, head, lease->counter)) {
            note_applied(ownership, hr_limiter_apply_lease(limiter_of(ownership, lease->counter), lease, 0, now));
        }
        return true;
    case HR_HAND_LEASE_END:
        if (may) {
            hr_limiter_apply_lease_end(limiter_of(ownership, id), id, now);
        }
        return true;
    case HR_HAND_LEASE_NONE:
        if (may) {
            hr_limiter_apply_forgotten(limiter_of(ownership, id), id, now);
        }
        return true;
    default:
        return false;
    }
}

void hr_hand_apply_snapshots(struct hr_ownership *ownership, struct hr_peer *peer, const struct hr_hand_head *head,
                             struct hr_le_reader *reader, struct hr_now now)
{
    uint32_t bytes = hr_le_read_u32(reader);
    uint64_t left_out = ownership->counts.left_out;
    apply_counters(ownership, peer, head, hr_le_read_bytes(reader, bytes), now);
    while (!reader->failed && reader->used < reader->bytes) {
        if (!apply_lease(ownership, peer, head, reader, now)) {
            reader->failed = true;
        }
    }
    ownership->counts.refused += reader->failed;
    peer->in.is_short |= head->kind == HR_HAND_SNAPSHOTS && ownership->counts.left_out != left_out;
}

void hr_hand_apply_reply(struct hr_ownership *ownership, const struct hr_hand_head *head, struct hr_le_reader *reader,
                         hr_ns now)
{
    const struct hr_ownership_replies *replies = &ownership->config.replies;
    if (replies->apply != NULL) {
        struct hr_span reply = hr_le_read_bytes(reader, reader->bytes - reader->used);
        replies->apply(replies->user, head->partition, reply, now);
    }
}
