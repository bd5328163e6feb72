#include "region/transfer/replication.h"

#include "base/defect.h"
#include "storage/format/reply_segment.h"
#include "storage/format/snapshots.h"

/* --- sending --- */

/* Changes do not wait for the full copy, which is paced: the standby may have a copy from the previous holder that they
 * keep current. Snapshots of a partition that is being handed over are newer than any batch built before. */
static bool goes_to(const struct hr_ownership *ownership, const struct hr_peer *peer, uint32_t p)
{
    const struct hr_departure *out = &peer->out;
    bool is_in_transfer = out->is_active && out->is_give && out->is_begun && out->partition == p;
    return hr_ownership_holds(ownership, p) && hr_ownership_copy_flag(ownership, peer, p) != 0 && !is_in_transfer &&
           !hr_defect(COPY_DROPPED);
}

static void flush_copy(struct hr_ownership *ownership, struct hr_peer *peer)
{
    const struct hr_departure none = {.partition = 0};
    uint64_t number = hr_hand_put_snapshots(ownership, peer, HR_HAND_COPY, &none);
    peer->copy_number = number != 0 ? number : peer->copy_number;
}

struct recipient {
    const struct hr_ownership *ownership;
    const struct hr_peer *peer;
};

static bool counter_goes_to(const void *user, struct hr_id128 counter)
{
    const struct recipient *to = user;
    return goes_to(to->ownership, to->peer, hr_partition_of(counter));
}

static void copy_segment(struct hr_ownership *ownership, struct hr_peer *peer, const struct hr_record *record)
{
    struct hr_handover_scratch *hand = &ownership->hand;
    flush_copy(ownership, peer); /* a segment has a single save time, so segments are not mixed */
    if (hr_segment_open(record, &hand->reader) == HR_OK) {
        hr_segment_filter(&hand->reader, counter_goes_to, &(struct recipient){ownership, peer}, &hand->segment);
        flush_copy(ownership, peer);
    }
}

/* A cap record's key is two bytes and the counter's id. Records of that kind with shorter keys are local to the
 * node. */
static void copy_cap(struct hr_ownership *ownership, struct hr_peer *peer, const struct hr_record *record)
{
    struct hr_le_reader reader = hr_le_reader_of(record->key);
    (void)hr_le_read_u16(&reader);
    uint8_t high = hr_le_read_u8(&reader), low = hr_le_read_u8(&reader);
    const struct hr_departure out = {.partition = (uint32_t)(high << 4 | low >> 4)};
    if (record->key.bytes < 18 || !goes_to(ownership, peer, out.partition)) {
        return;
    }
    flush_copy(ownership, peer);
    struct hr_le_writer writer = hr_hand_begin(ownership);
    hr_hand_write_head(&writer, ownership, HR_HAND_CAP, &out);
    hr_le_write_bytes(&writer, record->payload.at, record->payload.bytes);
    peer->copy_number = hr_hand_put(ownership, peer, &writer);
}

static void copy_replies(struct hr_ownership *ownership, struct hr_peer *peer, const struct hr_record *record)
{
    const struct hr_departure none = {.partition = 0};
    struct hr_reply_segment segment;
    struct hr_span bytes;
    uint16_t partition;
    if (hr_reply_segment_open(record, &segment) != HR_OK) {
        return;
    }
    flush_copy(ownership, peer);
    struct hr_le_writer writer = hr_hand_begin(ownership);
    hr_hand_write_head(&writer, ownership, HR_HAND_REPLIES, &none);
    hr_le_write_i64(&writer, segment.saved_at);
    size_t empty = writer.used;
    while (hr_reply_segment_next(&segment, &partition, &bytes) == HR_OK) {
        if (partition < HR_PARTITIONS && goes_to(ownership, peer, partition)) {
            hr_reply_segment_put(&writer, partition, bytes);
        }
    }
    if (writer.used > empty) {
        peer->copy_number = hr_hand_put(ownership, peer, &writer);
    }
}

static void copy_op(struct hr_ownership *ownership, struct hr_peer *peer, const struct hr_batch_op *op)
{
    struct hr_handover_scratch *hand = &ownership->hand;
    struct hr_record record = {.key = {"", 0}};
    struct hr_id128 id;
    if (op->is_put && hr_record_read(op->key, op->value, &record) != HR_OK) {
        return; /* not a known record */
    }
    if (op->is_put && record.kind == HR_RECORD_COUNTER) {
        copy_segment(ownership, peer, &record);
        return;
    }
    if (op->is_put && record.kind == HR_RECORD_CAP) {
        copy_cap(ownership, peer, &record);
        return;
    }
    if (op->is_put && record.kind == HR_RECORD_REPLY) {
        copy_replies(ownership, peer, &record);
        return;
    }
    if (!hr_batch_op_is_of(op, HR_RECORD_LEASE, &id)) {
        return;
    }
    if (!op->is_put) {
        if (goes_to(ownership, peer, hr_partition_of(id))) {
            hr_hand_add_lease_id(hand, HR_HAND_LEASE_END, id);
        }
    } else if (hr_lease_decode(&record, &hand->lease) == HR_OK &&
               goes_to(ownership, peer, hr_partition_of(hand->lease.counter))) {
        hr_hand_add_lease(hand, &hand->lease);
    }
    if (!hr_hand_has_lease_room(hand)) {
        flush_copy(ownership, peer);
    }
}

static bool has_all(const struct hr_ownership *ownership, const struct hr_peer *peer, uint32_t worker)
{
    return peer->id == 0 || peer->node == HR_NODE_NONE || peer->is_lost || peer->stream.peer_boot == 0 ||
           peer->copying[worker].offset >= ownership->lent[worker].batch->bytes;
}

/* One operation may produce a segment, in two messages at worst, with slot leases before and after it. */
static bool has_copy_room(const struct hr_stream *stream)
{
    return hr_stream_room(stream) > 0 &&
           stream->bytes_max - hr_stream_used(stream) >= HR_COPY_MESSAGES * (size_t)HR_STREAM_MESSAGE_BYTES_MAX &&
           stream->next - stream->first <= HR_STREAM_MESSAGES_MAX - HR_COPY_MESSAGES - 1;
}

void hr_replication_pump(struct hr_ownership *ownership, struct hr_peer *peer, uint32_t worker)
{
    struct hr_copying *copying = &peer->copying[worker];
    struct hr_batch_op op;
    peer->copy_number = copying->number;
    hr_hand_clear_snapshots(&ownership->hand);
    while (!has_all(ownership, peer, worker) && has_copy_room(&peer->stream) &&
           hr_batch_next(ownership->lent[worker].batch, &copying->offset, &op)) {
        copy_op(ownership, peer, &op);
    }
    flush_copy(ownership, peer);
    copying->number = peer->copy_number;
}

/* True if every standby that is not lost has acknowledged the worker's batch. */
static bool is_copied(const struct hr_ownership *ownership, uint32_t worker)
{
    for (uint32_t i = 0; i < ownership->peer_count; i++) {
        const struct hr_peer *peer = &ownership->peers[i];
        uint64_t number = peer->copying[worker].number;
        bool is_taken = number == 0 || hr_stream_is_taken(&peer->stream, number);
        bool is_awaited = peer->id != 0 && peer->node != HR_NODE_NONE && !peer->is_lost;
        if (is_awaited && (!has_all(ownership, peer, worker) || !is_taken)) {
            return false;
        }
    }
    return true;
}

void hr_replication_release_batches(struct hr_ownership *ownership)
{
    for (uint32_t worker = 0; worker < ownership->config.worker_count; worker++) {
        if (ownership->lent[worker].batch != NULL && is_copied(ownership, worker)) {
            ownership->lent[worker].batch = NULL;
        }
    }
}

void hr_replication_skip_batches(struct hr_peer *peer)
{
    for (uint32_t worker = 0; worker < HR_WORKERS_MAX; worker++) {
        peer->copying[worker] = (struct hr_copying){.offset = SIZE_MAX};
    }
}

/* --- receiving --- */

/* The age of copied replies is ignored: they are kept for their full time from now. */
static void take_replies(struct hr_ownership *ownership, const struct hr_peer *peer, struct hr_span payload, hr_ns now)
{
    const struct hr_ownership_replies *replies = &ownership->config.replies;
    const struct hr_record record = {HR_RECORD_REPLY, {"", 0}, payload};
    struct hr_reply_segment segment;
    struct hr_span bytes;
    uint16_t partition;
    enum hr_err err = hr_reply_segment_open(&record, &segment);
    while (err == HR_OK && (err = hr_reply_segment_next(&segment, &partition, &bytes)) == HR_OK) {
        if (replies->apply != NULL && partition < HR_PARTITIONS && hr_hand_is_copy_from(ownership, peer, partition)) {
            replies->apply(replies->user, partition, bytes, now);
        }
    }
    ownership->counts.refused += err == HR_E_CORRUPT;
}

void hr_replication_receive(struct hr_ownership *ownership, struct hr_peer *peer, const struct hr_hand_head *head,
                            struct hr_le_reader *reader, struct hr_now now)
{
    if (head->kind == HR_HAND_COPY) {
        hr_hand_apply_snapshots(ownership, peer, head, reader, now);
    } else if (head->kind == HR_HAND_REPLIES) {
        take_replies(ownership, peer, hr_le_read_bytes(reader, reader->bytes - reader->used), now.steady);
    } else if (hr_hand_is_copy_from(ownership, peer, head->partition)) {
        hr_hand_apply_reply(ownership, head, reader, now.steady);
    }
}
