#include "region/transfer/delivery.h"

#include "base/assert.h"
#include "base/defect.h"
#include "limiter/strict/lone_copies.h"
#include "region/transfer/shedding.h"
#include "storage/format/snapshots.h"

#define FETCHED_TOGETHER 16U

static bool is_wanted(const struct hr_delivery *delivery, uint32_t partition, bool is_give)
{
    const struct hr_assignment *assignment = &delivery->hand->view->map.assignments[partition];
    uint8_t self = delivery->hand->view->self, from = delivery->from->node;
    if (self == HR_NODE_NONE || from == HR_NODE_NONE || hr_holdings_has(delivery->hand->holdings, partition)) {
        return false;
    }
    if (is_give) {
        return assignment->owner == self && assignment->source == from;
    }
    bool is_keeper = hr_assignment_keeper(assignment, from) == self || hr_assignment_next_standby(assignment) == self;
    return is_keeper && (assignment->owner == from || assignment->source == from);
}

bool hr_delivery_is_wanted(const struct hr_delivery *delivery)
{
    const struct hr_hand_head *head = &delivery->head;
    return delivery->hand->view->map.assignments[head->partition].epoch == head->epoch &&
           is_wanted(delivery, head->partition, head->flags & HR_HAND_GIVES);
}

bool hr_delivery_may_copy(const struct hr_delivery *delivery, uint32_t partition)
{
    return !hr_custody_returns_strict_entries(&delivery->recovery->partitions[partition]) &&
           is_wanted(delivery, partition, false);
}

/* True if the message may change this id's partition. If custody forbids that, the copy is noted as incomplete. */
static bool may_apply(const struct hr_delivery *delivery, struct hr_id128 id)
{
    uint32_t p = hr_partition_of(id);
    bool may = p == delivery->head.partition;
    if (delivery->head.kind == HR_HAND_COPY) {
        may = is_wanted(delivery, p, false);
        if (may && hr_custody_is_offered(&delivery->recovery->partitions[p])) {
            delivery->hand->holdings->lone_copies[p] = HR_LONE_MISSING;
            return false;
        }
    }
    hr_assert(!may || !hr_holdings_has(delivery->hand->holdings, p));
    return may;
}

static struct hr_limiter *limiter_of(const struct hr_hand *hand, struct hr_id128 id)
{
    return hr_holdings_limiter(hand->holdings, hr_partition_of(id));
}

static bool is_copy(const struct hr_delivery *delivery)
{
    return !(delivery->head.flags & HR_HAND_GIVES);
}

/* `id` is the counter's, also for a lease. */
static void receive(struct hr_delivery *delivery, struct hr_id128 id, const struct hr_arrival *arrival)
{
    struct hr_hand *hand = delivery->hand;
    struct hr_limiter *limiter = limiter_of(hand, id);
    const uint32_t p = hr_partition_of(id);
    if (is_copy(delivery) && hr_shedding_is_missing(hand, p) && !hr_lone_is_arrival(limiter, arrival)) {
        return;
    }
    enum hr_err err = hr_limiter_receive(limiter, arrival, delivery->now);
    if (err == HR_OK || err == HR_E_NOT_FOUND) { /* NOT_FOUND: nothing here needs it, so it is no loss */
        return;
    }
    hand->left_out++;
    if (is_copy(delivery)) {
        hr_shedding_note_missing(hand, p);
    } else if (err == HR_E_FULL && arrival->is_retained) {
        delivery->lacks_room = true;
    } else {
        return;
    }
    if (hr_lone_is_arrival(limiter, arrival)) {
        hand->holdings->lone_copies[p] = HR_LONE_MISSING;
    }
}

/* Prefetches the cells of the segment's next counters. */
static void fetch_counters(const struct hr_hand *hand, struct hr_segment_reader *ahead)
{
    struct hr_id128 id;
    for (uint32_t i = 0; i < FETCHED_TOGETHER && hr_segment_next_id(ahead, &id) == HR_OK; i++) {
        hr_limiter_prepare_receive(limiter_of(hand, id), id);
    }
}

static void apply_counters(struct hr_delivery *delivery, enum hr_source source)
{
    struct hr_hand *hand = delivery->hand;
    struct hr_store_key key;
    const struct hr_record record = hr_hand_read_segment(&delivery->body, &key);
    bool is_forgotten;
    if (record.payload.bytes == 0) {
        return;
    }
    enum hr_err err = hr_segment_open(&record, &hand->reader);
    struct hr_segment_reader ahead = hand->reader;
    const struct hr_arrival arrival = {source, hr_hand_age(hand, delivery->from, ahead.saved_at, delivery->now.steady),
                                       .counter = &hand->counter, .is_retained = delivery->is_retained};
    for (uint32_t i = 0; err == HR_OK && (err = hr_segment_next(&hand->reader, &hand->counter, &is_forgotten)) == HR_OK;
         i++) {
        if (i % FETCHED_TOGETHER == 0) {
            fetch_counters(hand, &ahead);
        }
        if (!may_apply(delivery, hand->counter.id)) {
            hand->view->malformed += delivery->head.kind != HR_HAND_COPY;
        } else if (hr_defect(COPY_HALVED) && source == HR_FROM_COPY && (ahead.saved_at / HR_NS_PER_MS + i) % 2 == 0) {
            continue;
        } else if (is_forgotten) {
            hr_limiter_apply_forgotten(limiter_of(hand, hand->counter.id), hand->counter.id, delivery->now);
        } else {
            receive(delivery, hand->counter.id, &arrival);
        }
    }
    hand->view->malformed += err == HR_E_CORRUPT;
}

/* False: it is malformed. */
static bool apply_lease(struct hr_delivery *delivery, enum hr_source source)
{
    struct hr_hand *hand = delivery->hand;
    struct hr_le_reader *body = &delivery->body;
    struct hr_lease_snapshot *lease = &hand->lease;
    uint8_t kind = hr_le_read_u8(body);
    struct hr_id128 id = hr_le_read_id(body);
    struct hr_store_key key = hr_store_key_of_id(HR_RECORD_LEASE, id);
    struct hr_record record = {HR_RECORD_LEASE, hr_store_key_span(&key), {"", 0}};
    switch (body->failed ? 0 : kind) {
    case HR_HAND_LEASE_PUT:
    case HR_HAND_LEASE_PUT_AGED: /* of a limit with max_hold */
        record.payload = hr_le_read_bytes(body, kind == HR_HAND_LEASE_PUT ? HR_LEASE_BYTES : HR_LEASE_BYTES_MAX);
        if (hr_lease_decode(&record, lease) != HR_OK) {
            return false;
        }
        if (may_apply(delivery, lease->counter)) {
            const struct hr_age age = hr_hand_age(hand, delivery->from, lease->saved_at, delivery->now.steady);
            receive(delivery, lease->counter, &(struct hr_arrival){source, age, .lease = lease});
        }
        return true;
    case HR_HAND_LEASE_END:
        if (may_apply(delivery, id)) {
            (void)hr_limiter_release(limiter_of(hand, id), id, delivery->now); /* it may have ended here already */
        }
        return true;
    case HR_HAND_LEASE_NONE:
        if (may_apply(delivery, id)) {
            hr_limiter_apply_forgotten(limiter_of(hand, id), id, delivery->now);
        }
        return true;
    default:
        return false;
    }
}

void hr_delivery_apply_snapshots(struct hr_delivery *delivery, enum hr_source source)
{
    struct hr_le_reader *body = &delivery->body;
    apply_counters(delivery, source);
    while (!body->failed && body->used < body->bytes) {
        if (!apply_lease(delivery, source)) {
            body->failed = true;
        }
    }
    delivery->hand->view->malformed += body->failed;
}

void hr_delivery_apply_reply(const struct hr_delivery *delivery, uint32_t partition, struct hr_span reply)
{
    const struct hr_ownership_replies *replies = &delivery->hand->replies;
    const hr_ns now = delivery->now.steady;
    if (replies->apply != NULL) {
        replies->apply(replies->user, partition, reply, hr_hand_reply_age(delivery->hand, delivery->from, reply, now),
                       now);
    }
}
