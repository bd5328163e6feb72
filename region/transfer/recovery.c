#include "region/transfer/recovery.h"

#include "limiter/persist/merge.h"
#include "region/transfer/handover_message.h"

/* The holder must stay the holder for this long after it acknowledged a merge: five default flush intervals. */
#define CONFIRM_NS (500 * HR_NS_PER_MS)

#define STALLED_NS (5 * HR_NS_PER_S)

bool hr_recovery_is_active(const struct hr_ownership *ownership, hr_ns now)
{
    const struct hr_recovery *recovery = &ownership->recovery;
    return recovery->count > 0 &&
           (now - recovery->progress_at < STALLED_NS || now - ownership->adopted_at < STALLED_NS);
}

static void set_state(struct hr_recovery *recovery, uint32_t partition, enum hr_recovery_state state)
{
    recovery->count -= hr_recovery_keeps(recovery, partition);
    recovery->states[partition] = (uint8_t)state;
    recovery->count += hr_recovery_keeps(recovery, partition);
    recovery->is_begun &= recovery->partition != partition;
}

void hr_recovery_end(struct hr_ownership *ownership, uint32_t partition)
{
    if (hr_recovery_keeps(&ownership->recovery, partition)) {
        set_state(&ownership->recovery, partition, HR_RECOVERY_NONE);
        hr_ownership_note_change(ownership, ownership->recovery.count == 0);
    }
}

/* A node that restarted during a hand-over, on either side, may have been the last holder without knowing it. */
static bool is_in_move(const struct hr_ownership *ownership, const struct hr_partition_map *map, uint32_t partition)
{
    const struct hr_assignment *assignment = &map->assignments[partition];
    if (map->cluster_id == 0 || !hr_assignment_is_moving(assignment)) {
        return false;
    }
    bool is_source = map->members[assignment->source] == ownership->self_id && assignment->mode == HR_SOURCE_HOLDS;
    return map->members[assignment->owner] == ownership->self_id ||
           (is_source && !(ownership->parts[partition] & HR_PART_GIVEN));
}

static bool is_failover(const struct hr_partition_map *map, const struct hr_partition_map *next, uint32_t partition)
{
    const struct hr_assignment *old = &map->assignments[partition];
    return next->version == map->version + 1 && (next->evicted & hr_node_bit(old->owner)) &&
           !hr_assignment_is_moving(old) && old->epoch != next->assignments[partition].epoch;
}

void hr_recovery_review(struct hr_ownership *ownership, const struct hr_partition_map *next, uint32_t partition,
                        bool will_hold)
{
    struct hr_recovery *recovery = &ownership->recovery;
    const struct hr_partition_map *map = &ownership->current;
    const struct hr_assignment *old = &map->assignments[partition], *assignment = &next->assignments[partition];
    bool had = hr_ownership_holds(ownership, partition) || is_in_move(ownership, map, partition);
    bool has_moved =
        map->cluster_id != next->cluster_id || old->epoch != assignment->epoch || old->source != assignment->source;
    if (will_hold) {
        set_state(recovery, partition, HR_RECOVERY_NONE);
    } else if (had && has_moved &&
               (hr_ownership_holds(ownership, partition) || !is_in_move(ownership, next, partition))) {
        set_state(recovery, partition, HR_RECOVERY_UNSENT);
        recovery->held_epochs[partition] = hr_ownership_holds(ownership, partition) ? old->epoch : 0;
    } else if (has_moved && hr_recovery_keeps(recovery, partition)) {
        set_state(recovery, partition, HR_RECOVERY_UNSENT);
    }
    recovery->may_have_held[partition] &= !will_hold && is_in_move(ownership, next, partition);
    if (map->cluster_id != next->cluster_id) {
        recovery->held_epochs[partition] = recovery->failed_epochs[partition] = 0;
    } else if (is_failover(map, next, partition)) {
        recovery->failed_epochs[partition] = old->epoch;
    }
}

/* --- sending --- */

/* The partition's holder for as long as this map is current; NULL if it is moving. A move to this node waits for the
 * merge. */
static struct hr_peer *holder_of(struct hr_ownership *ownership, uint32_t partition)
{
    const struct hr_assignment *assignment = hr_ownership_assignment(ownership, partition);
    if (!hr_assignment_is_moving(assignment)) {
        return hr_ownership_peer_of(ownership, assignment->owner);
    }
    return assignment->owner == ownership->self ? hr_ownership_peer_of(ownership, assignment->source) : NULL;
}

void hr_recovery_resend(struct hr_ownership *ownership, struct hr_peer *peer)
{
    peer->merge_number = 0;
    for (uint32_t p = 0; p < HR_PARTITIONS && ownership->recovery.count > 0; p++) {
        if (hr_recovery_keeps(&ownership->recovery, p) && holder_of(ownership, p) == peer) {
            set_state(&ownership->recovery, p, HR_RECOVERY_UNSENT);
        }
    }
}

/* Queues one message of the current partition. */
static void send_chunk(struct hr_ownership *ownership, struct hr_peer *peer, struct hr_now now)
{
    struct hr_recovery *recovery = &ownership->recovery;
    struct hr_handover_scratch *hand = &ownership->hand;
    const struct hr_departure about = {.partition = recovery->partition,
                                       .epoch = recovery->held_epochs[recovery->partition]};
    struct hr_limiter *limiter = hr_ownership_limiter_of(ownership, about.partition);
    if (!recovery->is_begun) {
        hr_range_cursor_init(&recovery->cursor, hr_partition_range(about.partition));
    }
    hr_hand_clear_snapshots(hand);
    while (hand->segment.used < HR_HAND_CHUNK_BYTES &&
           hr_limiter_range_next(limiter, &recovery->cursor, HR_RANGE_MERGE, now, &hand->counter, &hand->lease) !=
               HR_RANGE_END) {
        hr_segment_put(&hand->segment, &hand->counter);
    }
    bool is_last = hand->segment.used < HR_HAND_CHUNK_BYTES;
    if (hand->segment.used > 0) {
        recovery->is_begun = true;
        peer->merge_number = hr_hand_put_snapshots(ownership, peer, HR_HAND_MERGE, &about);
        peer->merge_open_at = now.steady;
    }
    recovery->progress_at = now.steady;
    recovery->budget -= is_last;
    if (!recovery->is_begun) {
        hr_recovery_end(ownership, about.partition);
    } else if (is_last) {
        set_state(recovery, about.partition, HR_RECOVERY_SENT);
    }
}

/* Moves on to a partition that can be sent, and returns its holder. NULL: there is none. */
static struct hr_peer *find_unsent(struct hr_ownership *ownership)
{
    struct hr_recovery *recovery = &ownership->recovery;
    for (uint32_t i = 0; i < HR_PARTITIONS; i++) {
        bool is_unsent = recovery->states[recovery->partition] == HR_RECOVERY_UNSENT;
        struct hr_peer *peer = is_unsent ? holder_of(ownership, recovery->partition) : NULL;
        if (peer != NULL && !peer->is_lost && peer->stream.peer_boot != 0) {
            return peer;
        }
        recovery->partition = (recovery->partition + 1) % HR_PARTITIONS;
        recovery->is_begun = false;
    }
    return NULL;
}

void hr_recovery_pump(struct hr_ownership *ownership, struct hr_now now)
{
    struct hr_recovery *recovery = &ownership->recovery;
    while (recovery->budget > 0) {
        struct hr_peer *peer = find_unsent(ownership);
        if (peer == NULL) {
            recovery->budget = 0;
        } else if (hr_ownership_peer_level(ownership, peer) == 0) {
            hr_recovery_end(ownership, recovery->partition); /* it cannot merge */
        } else if (hr_hand_is_queue_short(&peer->stream)) {
            send_chunk(ownership, peer, now);
        } else {
            return;
        }
    }
}

static bool has_confirmed(const struct hr_ownership *ownership, const struct hr_peer *peer)
{
    return peer != NULL && peer->heard_at - peer->merge_open_at >= CONFIRM_NS && peer->has_lease &&
           peer->cluster_id == ownership->current.cluster_id && peer->version == ownership->current.version;
}

void hr_recovery_tick(struct hr_ownership *ownership, uint64_t budget, hr_ns now)
{
    ownership->recovery.budget = budget;
    for (uint32_t i = 0; i < ownership->peer_count; i++) {
        struct hr_peer *peer = &ownership->peers[i];
        if (!hr_stream_is_taken(&peer->stream, peer->merge_number)) {
            peer->merge_open_at = now;
        }
    }
    for (uint32_t p = 0; p < HR_PARTITIONS; p++) {
        if (ownership->recovery.states[p] == HR_RECOVERY_SENT && has_confirmed(ownership, holder_of(ownership, p))) {
            hr_recovery_end(ownership, p);
        }
    }
}

/* --- receiving --- */

void hr_recovery_receive(struct hr_ownership *ownership, const struct hr_hand_head *head, struct hr_le_reader *reader,
                         struct hr_now now)
{
    if ((ownership->parts[head->partition] & (HR_PART_HOLDS | HR_PART_FROZEN)) != HR_PART_HOLDS) {
        return; /* the sender will learn of the newer map, and send it to the next holder */
    }
    struct hr_handover_scratch *hand = &ownership->hand;
    struct hr_limiter *limiter = hr_ownership_limiter_of(ownership, head->partition);
    struct hr_store_key key = hr_segment_key(0);
    uint32_t bytes = hr_le_read_u32(reader);
    const struct hr_record record = {HR_RECORD_COUNTER, hr_store_key_span(&key), hr_le_read_bytes(reader, bytes)};
    bool predates_failover = head->epoch != 0 && head->epoch <= ownership->recovery.failed_epochs[head->partition];
    bool is_forgotten;
    enum hr_err err = reader->failed ? HR_E_CORRUPT : hr_segment_open(&record, &hand->reader);
    while (err == HR_OK && (err = hr_segment_next(&hand->reader, &hand->counter, &is_forgotten)) == HR_OK) {
        if (is_forgotten || hr_partition_of(hand->counter.id) != head->partition) {
            err = HR_E_CORRUPT;
        } else {
            ownership->counts.left_out +=
                hr_limiter_merge(limiter, &hand->counter, predates_failover, now) == HR_E_FULL;
        }
    }
    ownership->counts.refused += err == HR_E_CORRUPT;
}
