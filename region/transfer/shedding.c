#include "region/transfer/shedding.h"

#include "base/defect.h"
#include "limiter/memory/accounts.h"
#include "limiter/strict/lone_copies.h"

static void set_state(struct hr_hand *hand, uint32_t p, enum hr_copy_state state)
{
    hand->shed.missing -= hand->shed.states[p] != HR_COPY_KEPT;
    hand->shed.refused -= hand->shed.states[p] == HR_COPY_REFUSED;
    hand->shed.states[p] = (uint8_t)state;
    hand->shed.refused += state == HR_COPY_REFUSED;
    hand->shed.missing += state != HR_COPY_KEPT;
}

void hr_shedding_note_missing(struct hr_hand *hand, uint32_t partition)
{
    set_state(hand, partition, HR_COPY_MISSING);
    hand->holdings->has_copy[partition] = hr_defect(SHED_CLAIMED);
    hand->holdings->parts[partition] &= (uint8_t)~HR_PART_WHOLE;
}

void hr_shedding_refuse(struct hr_hand *hand, uint32_t partition)
{
    set_state(hand, partition, HR_COPY_REFUSED);
    hand->holdings->lone_copies[partition] = HR_LONE_MISSING;
}

/* When memory is nearly full, a full copy is taken only if it replaces a complete one, which needs little room. */
void hr_shedding_begin_arrival(struct hr_hand *hand, uint32_t partition, bool is_give)
{
    set_state(hand, partition, HR_COPY_KEPT);
    if (hand->holdings->lone_copies[partition] == HR_LONE_MISSING) {
        hand->holdings->lone_copies[partition] = HR_LONE_ARRIVING;
    }
    if (!is_give && !hand->holdings->has_copy[partition] && !hr_defect(COPIES_CROWD) &&
        hr_limiter_memory_level(hr_holdings_limiter(hand->holdings, partition)) >= HR_MEMORY_SHORT) {
        hr_shedding_note_missing(hand, partition);
    }
}

void hr_shedding_end_arrival(struct hr_hand *hand, uint32_t partition)
{
    if (hand->holdings->lone_copies[partition] == HR_LONE_ARRIVING) {
        hand->holdings->lone_copies[partition] = HR_LONE_KEPT;
    }
}

static bool is_standby(const struct hr_hand *hand, uint32_t p)
{
    const struct hr_assignment *assignment = &hand->view->map.assignments[p];
    return !hr_holdings_has(hand->holdings, p) &&
           (assignment->standby == hand->view->self || hr_assignment_next_standby(assignment) == hand->view->self);
}

/* The partition's owner, if this node is only its standby. NULL also if the partition is moving or its owner is silent:
 * the copy may then be needed soon. */
static const struct hr_peer *settled_owner(const struct hr_hand *hand, uint32_t p, hr_ns now)
{
    const struct hr_view *view = hand->view;
    const struct hr_assignment *assignment = &view->map.assignments[p];
    if (!is_standby(hand, p) || hr_assignment_is_moving(assignment)) {
        return NULL;
    }
    const struct hr_peer *owner = hr_view_peer(view, assignment->owner);
    return owner != NULL && !owner->is_lost && hr_peer_is_in_contact(owner, now) ? owner : NULL;
}

static bool request(struct hr_hand *hand, const struct hr_peer *owner, uint32_t p)
{
    const bool was_refused = hand->shed.states[p] == HR_COPY_REFUSED;
    if ((hand->shed.states[p] != HR_COPY_MISSING && !was_refused) ||
        hr_stream_room(&hand->streams[owner->slot]) < HR_HAND_HEAD_BYTES || !hr_hand_is_queue_short(hand, owner)) {
        return false;
    }
    struct hr_le_writer writer = hr_hand_begin(hand, (struct hr_hand_head){.kind = HR_HAND_RESEND, .partition = p});
    (void)hr_hand_put(hand, owner, &writer);
    set_state(hand, p, was_refused ? HR_COPY_KEPT : HR_COPY_REQUESTED);
    return true;
}

static bool has_room_to_request(const struct hr_holdings *holdings, uint32_t p, enum hr_memory_level level)
{
    return level == HR_MEMORY_AMPLE || (level < HR_MEMORY_FULL && holdings->lone_copies[p] == HR_LONE_MISSING);
}

/* Drops or requests the partition's copy, by its worker's memory `level`, which it updates. False: it did neither. */
static bool review(struct hr_hand *hand, uint32_t p, enum hr_memory_level *level, struct hr_now now)
{
    struct hr_holdings *holdings = hand->holdings;
    if (!is_standby(hand, p) || !hr_shedding_is_missing(hand, p)) {
        set_state(hand, p, HR_COPY_KEPT);
    }
    const struct hr_peer *owner = settled_owner(hand, p, now.steady);
    if (owner == NULL) {
        return false;
    }
    if (has_room_to_request(holdings, p, *level)) {
        return !hr_defect(SHED_STAYS) && request(hand, owner, p);
    }
    const bool is_only_stored_here = owner->store == HR_STORE_FAILING;
    if (*level < HR_MEMORY_SHORT || is_only_stored_here || hr_defect(COPIES_CROWD)) {
        return false;
    }
    struct hr_limiter *limiter = hr_holdings_limiter(holdings, p);
    hr_shedding_note_missing(hand, p);
    (void)hr_limiter_range_shed(limiter, hr_partition_range(p), now); /* the next round drops any rest */
    *level = hr_limiter_memory_level(limiter);
    return true;
}

/* True if the node has the partition's counters only as a standby, or has no role and is yet to drop them. */
static bool is_dispensable(const struct hr_hand *hand, const struct hr_recovery *recovery, uint32_t p)
{
    const struct hr_assignment *assignment = &hand->view->map.assignments[p];
    const bool is_source = hr_assignment_is_moving(assignment) && assignment->source == hand->view->self;
    return !hr_holdings_has(hand->holdings, p) && assignment->owner != hand->view->self && !is_source &&
           !hr_recovery_keeps(recovery, p) && !hr_recovery_is_ahead(recovery, p);
}

/* The last resort: a missing count of this node's own closes a cap now, a missing copy only after a failover. */
static void drop_lone_copies(struct hr_hand *hand, const struct hr_recovery *recovery, struct hr_limiter *limiter,
                             struct hr_now now)
{
    enum hr_memory_level level = HR_MEMORY_FULL;
    for (uint32_t i = 0; level == HR_MEMORY_FULL && i < HR_PARTITIONS; i++) {
        uint32_t p = hand->shed.next++ % HR_PARTITIONS;
        if (hr_holdings_limiter(hand->holdings, p) == limiter && is_dispensable(hand, recovery, p) &&
            hr_lone_is_in_range(limiter, hr_partition_range(p))) {
            hr_shedding_note_missing(hand, p);
            hand->holdings->lone_copies[p] = HR_LONE_MISSING;
            (void)hr_limiter_range_drop(limiter, hr_partition_range(p), now);
            level = hr_limiter_memory_level(limiter);
        }
    }
}

void hr_shedding_make_room(struct hr_hand *hand, const struct hr_recovery *recovery, uint32_t partition,
                           struct hr_now now)
{
    struct hr_limiter *limiter = hr_holdings_limiter(hand->holdings, partition);
    enum hr_memory_level level = hr_limiter_memory_level(limiter);
    for (uint32_t i = 0; level >= HR_MEMORY_SHORT && i < HR_PARTITIONS && !hr_defect(ARRIVAL_CROWDED); i++) {
        uint32_t p = hand->shed.next++ % HR_PARTITIONS;
        if (hr_holdings_limiter(hand->holdings, p) == limiter && !hr_shedding_is_missing(hand, p) &&
            !hr_recovery_keeps(recovery, p)) {
            (void)review(hand, p, &level, now);
        }
    }
    if (level == HR_MEMORY_FULL && hr_lone_is_in_use(limiter)) {
        drop_lone_copies(hand, recovery, limiter, now);
    }
}

void hr_shedding_tick(struct hr_hand *hand, const struct hr_recovery *recovery, uint64_t count, struct hr_now now)
{
    const struct hr_holdings *holdings = hand->holdings;
    enum hr_memory_level levels[HR_WORKERS_MAX] = {HR_MEMORY_AMPLE};
    bool has_work = hand->shed.missing > 0;
    for (uint32_t worker = 0; worker < holdings->worker_count; worker++) {
        levels[worker] = hr_limiter_memory_level(holdings->limiters[worker]);
        has_work |= levels[worker] >= HR_MEMORY_SHORT;
    }
    hand->shed.is_reviewing = has_work;
    for (uint32_t i = 0; has_work && hand->view->self != HR_NODE_NONE && i < HR_PARTITIONS && count > 0; i++) {
        uint32_t p = hand->shed.next++ % HR_PARTITIONS;
        if (!hr_recovery_keeps(recovery, p)) {
            count -= review(hand, p, &levels[hr_slice_of(p, holdings->worker_count)], now);
        }
    }
}
