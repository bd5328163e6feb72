#include "region/transfer/replication.h"

#include "base/assert.h"
#include "base/defect.h"
#include "base/minmax.h"
#include "storage/format/reply_segment.h"
#include "storage/format/snapshots.h"

/* One step reads this much of a batch, of which little may be for the peer. */
#define STEP_BYTES (64U << 10)

/* The unacknowledged bytes that a node may have sent to all its peers. It receives about as many, and they must fit
 * into a ring between workers. One peer's minimum is small enough not to delay a hand-over. */
#define IN_FLIGHT_BYTES (592U << 10)
#define PEER_IN_FLIGHT_BYTES_MIN (40U << 10)

/* --- sending --- */

/* One batch that is being sent to one peer. */
struct copy {
    struct hr_hand *hand;
    const struct hr_migration *migration;
    const struct hr_peer *peer;
    struct hr_copying *progress;
};

/* Changes are sent even before the paced full copy, to keep current a copy from the previous holder. They are not sent
 * once the partition's hand-over to the peer has begun: its snapshots are newer than any batch built before. */
static bool goes_to(const struct copy *copy, uint32_t p)
{
    const struct hr_holdings *holdings = copy->hand->holdings;
    return hr_holdings_has(holdings, p) && hr_holdings_copy_flag(holdings, copy->peer, p) != 0 &&
           !hr_migration_is_giving(copy->migration, copy->peer, p) && !hr_defect(COPY_DROPPED);
}

static bool counter_goes_to(const void *copy, struct hr_id128 counter)
{
    return goes_to(copy, hr_partition_of(counter));
}

static void flush(const struct copy *copy)
{
    uint64_t number = hr_hand_put_snapshots(copy->hand, copy->peer, (struct hr_hand_head){.kind = HR_HAND_COPY});
    if (number != 0) {
        copy->progress->number = number;
    }
}

static void copy_segment(const struct copy *copy, const struct hr_record *record)
{
    flush(copy); /* a segment has a single save time, so segments are not mixed */
    if (hr_segment_open(record, &copy->hand->reader) == HR_OK) {
        hr_segment_filter(&copy->hand->reader, counter_goes_to, copy, &copy->hand->segment);
        flush(copy);
    }
}

/* A cap record's key is two bytes and the counter's id. One with a shorter key is local to the node, and not sent. */
static void copy_cap(const struct copy *copy, const struct hr_record *record)
{
    struct hr_le_reader reader = hr_le_reader_of(record->key);
    (void)hr_le_read_u16(&reader);
    uint8_t high = hr_le_read_u8(&reader), low = hr_le_read_u8(&reader);
    const struct hr_hand_head head = {.kind = HR_HAND_CAP, .partition = (uint32_t)(high << 4 | low >> 4)};
    if (record->key.bytes < 18 || !goes_to(copy, head.partition)) {
        return;
    }
    flush(copy);
    struct hr_le_writer writer = hr_hand_begin(copy->hand, head);
    hr_le_write_bytes(&writer, record->payload.at, record->payload.bytes);
    copy->progress->number = hr_hand_put(copy->hand, copy->peer, &writer);
}

static void copy_replies(const struct copy *copy, const struct hr_record *record)
{
    struct hr_reply_segment segment;
    struct hr_span bytes;
    uint16_t partition;
    if (hr_reply_segment_open(record, &segment) != HR_OK) {
        return;
    }
    flush(copy);
    struct hr_le_writer writer = hr_hand_begin(copy->hand, (struct hr_hand_head){.kind = HR_HAND_REPLIES});
    hr_le_write_i64(&writer, segment.saved_at);
    size_t empty = writer.used;
    while (hr_reply_segment_next(&segment, &partition, &bytes) == HR_OK) {
        if (partition < HR_PARTITIONS && goes_to(copy, partition)) {
            bool is_put = hr_reply_segment_copy(&segment, partition, bytes, &writer);
            hr_assert(is_put); /* this node wrote the segment, whose answers fit into one when expanded */
        }
    }
    if (writer.used > empty) {
        copy->progress->number = hr_hand_put(copy->hand, copy->peer, &writer);
    }
}

/* `record` is NULL if the slot lease has ended. */
static void copy_lease(const struct copy *copy, struct hr_id128 id, const struct hr_record *record)
{
    struct hr_hand *hand = copy->hand;
    if (record == NULL) {
        if (counter_goes_to(copy, id)) {
            hr_hand_add_lease_id(hand, HR_HAND_LEASE_END, id);
        }
    } else if (hr_lease_decode(record, &hand->lease) == HR_OK && counter_goes_to(copy, hand->lease.counter)) {
        hr_hand_add_lease(hand, &hand->lease);
    }
    if (!hr_hand_has_lease_room(hand)) {
        flush(copy);
    }
}

static void copy_op(const struct copy *copy, const struct hr_batch_op *op)
{
    struct hr_record record = {.key = {"", 0}};
    struct hr_id128 id;
    if (op->is_put && hr_record_read(op->key, op->value, &record) != HR_OK) {
        return; /* not a known record */
    }
    if (op->is_put && record.kind == HR_RECORD_COUNTER) {
        copy_segment(copy, &record);
    } else if (op->is_put && record.kind == HR_RECORD_CAP) {
        copy_cap(copy, &record);
    } else if (op->is_put && record.kind == HR_RECORD_REPLY) {
        copy_replies(copy, &record);
    } else if (hr_batch_op_is_of(op, HR_RECORD_LEASE, &id)) {
        copy_lease(copy, id, op->is_put ? &record : NULL);
    }
}

void hr_replication_begin(struct hr_replication *replication, uint32_t worker, const struct hr_store_batch *batch,
                          uint64_t ticket)
{
    hr_assert(worker < replication->hand->holdings->worker_count);
    replication->lent[worker] = (struct hr_lent_batch){batch, ticket};
    for (uint32_t i = 0; i < replication->hand->view->peer_count; i++) {
        replication->copying[worker][i] = (struct hr_copying){0, 0};
    }
}

static bool is_awaited(const struct hr_peer *peer)
{
    return peer->node != HR_NODE_NONE && !peer->is_lost;
}

static bool has_unsent(const struct hr_replication *replication, const struct hr_peer *peer, uint32_t worker)
{
    return replication->hand->streams[peer->slot].peer_boot != 0 &&
           replication->copying[worker][peer->slot].offset < replication->lent[worker].batch->bytes;
}

/* Requests wait for a partition that is being handed over, so that must not wait behind copies. */
static size_t in_flight_bytes_max(const struct copy *copy)
{
    const struct hr_migration_peer *to = &copy->migration->peers[copy->peer->slot];
    if (to->out.is_active || !to->has_given) {
        return PEER_IN_FLIGHT_BYTES_MIN;
    }
    const uint32_t other_nodes = copy->hand->view->map.count - 1U; /* only they get copies */
    hr_assert(other_nodes > 0);
    return hr_max(IN_FLIGHT_BYTES / other_nodes, PEER_IN_FLIGHT_BYTES_MIN);
}

/* One operation may produce a segment, in two messages at worst, with slot leases before and after it. */
static bool has_copy_room(const struct copy *copy)
{
    const struct hr_stream *stream = &copy->hand->streams[copy->peer->slot];
    return hr_stream_used(stream) <= in_flight_bytes_max(copy) &&
           stream->bytes_max - hr_stream_used(stream) >= HR_COPY_MESSAGES * (size_t)HR_STREAM_MESSAGE_BYTES_MAX &&
           stream->next - stream->first <= HR_STREAM_MESSAGES_MAX - HR_COPY_MESSAGES - 1;
}

bool hr_replication_pump(struct hr_replication *replication, const struct hr_peer *peer, uint32_t worker)
{
    const struct copy copy = {replication->hand, replication->migration, peer,
                              &replication->copying[worker][peer->slot]};
    struct hr_batch_op op;
    const size_t first = copy.progress->offset;
    bool is_paused = false;
    hr_hand_clear_snapshots(copy.hand);
    while (!is_paused && is_awaited(peer) && has_unsent(replication, peer, worker) && has_copy_room(&copy) &&
           hr_batch_next(replication->lent[worker].batch, &copy.progress->offset, &op)) {
        copy_op(&copy, &op);
        is_paused = copy.progress->offset - first >= STEP_BYTES;
    }
    flush(&copy);
    return is_paused;
}

/* True if every standby that is not lost has acknowledged the worker's batch. */
static bool is_copied(const struct hr_replication *replication, uint32_t worker)
{
    const struct hr_hand *hand = replication->hand;
    for (uint32_t i = 0; i < hand->view->peer_count; i++) {
        const struct hr_peer *peer = &hand->view->peers[i];
        uint64_t number = replication->copying[worker][i].number;
        bool is_taken = number == 0 || hr_stream_is_taken(&hand->streams[i], number);
        if (is_awaited(peer) && (has_unsent(replication, peer, worker) || !is_taken)) {
            return false;
        }
    }
    return true;
}

void hr_replication_release_batches(struct hr_replication *replication)
{
    const uint32_t worker_count = replication->hand->holdings->worker_count;
    for (uint32_t worker = 0; worker < worker_count; worker++) {
        if (replication->lent[worker].batch != NULL && is_copied(replication, worker)) {
            replication->lent[worker].batch = NULL;
        }
    }
    if (replication->lent[replication->first_worker].batch == NULL) {
        const uint32_t next = replication->first_worker + 1;
        replication->first_worker = next == worker_count ? 0 : next;
    }
}

void hr_replication_skip_batches(struct hr_replication *replication, const struct hr_peer *peer)
{
    for (uint32_t worker = 0; worker < replication->hand->holdings->worker_count; worker++) {
        replication->copying[worker][peer->slot] = (struct hr_copying){.offset = SIZE_MAX};
    }
}

/* --- receiving --- */

/* The age of copied replies is ignored: they are kept for their full time from now. */
static void take_replies(struct hr_delivery *delivery)
{
    const struct hr_record record = {HR_RECORD_REPLY, {"", 0}, hr_delivery_rest(delivery)};
    struct hr_reply_segment segment;
    struct hr_span bytes;
    uint16_t partition;
    enum hr_err err = hr_reply_segment_open(&record, &segment);
    while (err == HR_OK && (err = hr_reply_segment_next(&segment, &partition, &bytes)) == HR_OK) {
        if (partition < HR_PARTITIONS && hr_delivery_may_copy(delivery, partition)) {
            hr_delivery_apply_reply(delivery, partition, bytes);
        }
    }
    delivery->hand->view->malformed += err == HR_E_CORRUPT;
}

void hr_replication_receive(struct hr_delivery *delivery)
{
    if (delivery->head.kind == HR_HAND_COPY) {
        hr_delivery_apply_snapshots(delivery, HR_FROM_COPY);
    } else if (delivery->head.kind == HR_HAND_REPLIES) {
        take_replies(delivery);
    } else if (hr_delivery_may_copy(delivery, delivery->head.partition)) {
        hr_delivery_apply_reply(delivery, delivery->head.partition, hr_delivery_rest(delivery));
    }
}
