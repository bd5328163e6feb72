#include "region/transfer/migration.h"

#include "base/defect.h"

/* Sent at full speed, a million counters leave neither node any time for requests. So each byte earns a pause of
 * several times its cost, but a partition at most 1 ms, which is 4 s for all. Pauses are taken once they add up to the
 * timer's resolution. Hand-overs and full copies are paced separately, so that neither starves the other. */
#define PAUSE_NS_PER_BYTE 150
#define PAUSE_NS_MAX HR_NS_PER_MS

/* --- sending --- */

static void put_bare(struct hr_ownership *ownership, struct hr_peer *peer, enum hr_hand_kind kind)
{
    struct hr_le_writer writer = hr_hand_begin(ownership);
    hr_hand_write_head(&writer, ownership, kind, &peer->out);
    if (kind == HR_HAND_END && hr_ownership_peer_level(ownership, peer) >= 1) {
        hr_le_write_u32(&writer, ownership->recovery.failed_epochs[peer->out.partition]);
    }
    (void)hr_hand_put(ownership, peer, &writer);
}

static bool is_to_be_given(const struct hr_ownership *ownership, const struct hr_peer *peer, uint32_t p)
{
    const struct hr_assignment *assignment = hr_ownership_assignment(ownership, p);
    return assignment->source == ownership->self && assignment->owner == peer->node &&
           hr_assignment_is_moving(assignment) && !(ownership->parts[p] & HR_PART_GIVEN);
}

/* An incoming owner gets no full copy besides the hand-over. */
static bool may_be_copied(const struct hr_ownership *ownership, const struct hr_peer *peer, uint32_t p)
{
    const struct hr_assignment *assignment = hr_ownership_assignment(ownership, p);
    return hr_ownership_holds(ownership, p) &&
           (assignment->standby == peer->node || hr_assignment_next_standby(assignment) == peer->node);
}

static bool is_to_be_copied(const struct hr_ownership *ownership, const struct hr_peer *peer, uint32_t p)
{
    return may_be_copied(ownership, peer, p) && !(ownership->parts[p] & hr_ownership_copy_flag(ownership, peer, p));
}

static void depart(struct hr_ownership *ownership, struct hr_peer *peer, uint32_t p, bool is_give, hr_ns now)
{
    const struct hr_assignment *assignment = hr_ownership_assignment(ownership, p);
    peer->out = (struct hr_departure){
        .is_active = true,
        .is_give = is_give,
        .is_empty = is_give && !hr_ownership_holds(ownership, p) && assignment->mode == HR_SOURCE_ASKED,
        .partition = p,
        .epoch = assignment->epoch,
        .scan = p,
        .has_given = peer->out.has_given,
        .has_copied = peer->out.has_copied,
    };
    if (is_give && !peer->out.is_empty && !hr_ownership_holds(ownership, p)) {
        ownership->counts.uncopied += !ownership->has_copy[p];
        hr_limiter_range_take_over(hr_ownership_limiter_of(ownership, p), hr_partition_range(p), now);
    }
    hr_range_cursor_init(&peer->out.cursor, hr_partition_range(p));
    ownership->parts[p] |= is_give && hr_ownership_holds(ownership, p) ? HR_PART_FROZEN : 0;
    ownership->parts[p] |= is_give ? 0 : hr_ownership_copy_flag(ownership, peer, p);
}

/* Starts the next transfer to the peer, searching on from the previous partition. False: there is none. */
static bool find(struct hr_ownership *ownership, struct hr_peer *peer, bool is_give, hr_ns now)
{
    for (uint32_t i = 0; i < HR_PARTITIONS; i++) {
        uint32_t p = (peer->out.scan + i) % HR_PARTITIONS;
        if (peer->is_recovering && hr_ownership_holds(ownership, p)) {
            continue; /* it would overwrite what the peer has yet to merge */
        }
        if (is_give ? is_to_be_given(ownership, peer, p) : is_to_be_copied(ownership, peer, p)) {
            depart(ownership, peer, p, is_give, now);
            return true;
        }
    }
    return false;
}

/* A newcomer has no ownership lease until the others have the new map. A partition handed to it earlier would be
 * unavailable. */
static bool can_answer(const struct hr_ownership *ownership, const struct hr_peer *peer)
{
    return peer->has_lease && peer->cluster_id == ownership->current.cluster_id &&
           peer->version == ownership->current.version;
}

static bool must_pause(struct hr_peer *peer, hr_ns until, hr_ns now)
{
    bool must = until - now > PAUSE_NS_MAX;
    if (must && (peer->resume_at == 0 || until < peer->resume_at)) {
        peer->resume_at = until;
    }
    return must;
}

/* Hand-overs go before copies. They wait until the map is stored, or a restart would make this node hold the partition
 * again. */
static bool find_departure(struct hr_ownership *ownership, struct hr_peer *peer, hr_ns now)
{
    struct hr_departure *out = &peer->out;
    if (!out->has_given && !must_pause(peer, peer->give_at, now) && ownership->saved_seq >= ownership->map_seq &&
        can_answer(ownership, peer)) {
        out->has_given = !find(ownership, peer, true, now);
    }
    if (!out->is_active && !out->has_copied && !must_pause(peer, peer->copy_at, now)) {
        out->has_copied = !find(ownership, peer, false, now);
    }
    return out->is_active;
}

void hr_migration_wake(struct hr_peer *peer)
{
    peer->out.has_given = peer->out.has_copied = false;
}

bool hr_migration_is_valid(const struct hr_ownership *ownership, const struct hr_peer *peer)
{
    const struct hr_departure *out = &peer->out;
    const struct hr_assignment *assignment = hr_ownership_assignment(ownership, out->partition);
    if (assignment->epoch != out->epoch) {
        return false;
    }
    return out->is_give ? is_to_be_given(ownership, peer, out->partition)
                        : may_be_copied(ownership, peer, out->partition);
}

void hr_migration_abort(struct hr_ownership *ownership, struct hr_peer *peer)
{
    struct hr_departure *out = &peer->out;
    if (out->is_active) { /* it restarts if the map still calls for it */
        uint8_t gone =
            out->is_give ? HR_PART_COPIED | HR_PART_FROZEN : hr_ownership_copy_flag(ownership, peer, out->partition);
        ownership->parts[out->partition] &= (uint8_t)~gone;
    }
    out->is_active = false;
    hr_migration_wake(peer);
}

static bool is_busy(const struct hr_ownership *ownership, uint32_t partition)
{
    const struct hr_ownership_replies *replies = &ownership->config.replies;
    return replies->is_busy != NULL && hr_ownership_holds(ownership, partition) &&
           replies->is_busy(replies->user, partition);
}

/* Queues one message of snapshots. */
static void send_snapshots(struct hr_ownership *ownership, struct hr_peer *peer, struct hr_now now)
{
    struct hr_handover_scratch *hand = &ownership->hand;
    struct hr_departure *out = &peer->out;
    struct hr_limiter *limiter = hr_ownership_limiter_of(ownership, out->partition);
    enum hr_range_purpose purpose = out->is_give ? HR_RANGE_EXACT : HR_RANGE_UPPER_BOUND;
    hr_hand_clear_snapshots(hand);
    while (hand->segment.used < HR_HAND_CHUNK_BYTES && hr_hand_has_lease_room(hand)) {
        enum hr_range_kind kind =
            hr_limiter_range_next(limiter, &out->cursor, purpose, now, &hand->counter, &hand->lease);
        if (kind == HR_RANGE_END) {
            out->has_snapshots = true;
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
            hr_hand_add_lease_id(hand, HR_HAND_LEASE_NONE, hand->lease.counter); /* replaced by those that follow */
        }
        hr_hand_add_lease(hand, &hand->lease);
    }
    out->bytes += hand->segment.used + hand->lease_bytes;
    (void)hr_hand_put_snapshots(ownership, peer, HR_HAND_SNAPSHOTS, out);
}

static bool send_reply(struct hr_ownership *ownership, struct hr_peer *peer)
{
    const struct hr_ownership_replies *replies = &ownership->config.replies;
    struct hr_departure *out = &peer->out;
    struct hr_span reply;
    if (replies->next == NULL || !replies->next(replies->user, out->partition, &out->reply_cursor, &reply)) {
        return false;
    }
    struct hr_le_writer writer = hr_hand_begin(ownership);
    hr_hand_write_head(&writer, ownership, HR_HAND_REPLY, out);
    hr_le_write_bytes(&writer, reply.at, reply.bytes);
    (void)hr_hand_put(ownership, peer, &writer);
    return true;
}

/* END passes the partition on. This node stops holding it before the message can leave. */
static void end_departure(struct hr_ownership *ownership, struct hr_peer *peer)
{
    struct hr_departure *out = &peer->out;
    if (out->is_give) {
        ownership->has_copy[out->partition] |= hr_ownership_holds(ownership, out->partition);
        ownership->counts.held -= hr_ownership_holds(ownership, out->partition);
        ownership->counts.given += hr_ownership_holds(ownership, out->partition);
        ownership->parts[out->partition] &= (uint8_t) ~(HR_PART_HOLDS | HR_PART_FROZEN | HR_PART_COPIED);
        ownership->parts[out->partition] |= HR_PART_GIVEN;
        hr_ownership_note_change(ownership, false);
    }
    put_bare(ownership, peer, HR_HAND_END);
    out->is_active = false;
}

/* No pause is earned for a partition whose owner died: it is unavailable until it has arrived. */
static void earn_pause(const struct hr_ownership *ownership, struct hr_peer *peer, hr_ns now)
{
    hr_ns *until = peer->out.is_give ? &peer->give_at : &peer->copy_at;
    hr_ns rest = hr_ownership_holds(ownership, peer->out.partition) ? (hr_ns)peer->out.bytes * PAUSE_NS_PER_BYTE : 0;
    *until = (*until > now ? *until : now) + (rest < PAUSE_NS_MAX ? rest : PAUSE_NS_MAX);
}

/* Queues the next message of the outgoing transfer. False: it must wait. */
static bool send_next(struct hr_ownership *ownership, struct hr_peer *peer, struct hr_now now)
{
    struct hr_departure *out = &peer->out;
    if (!hr_migration_is_valid(ownership, peer)) {
        hr_migration_abort(ownership, peer);
        return true;
    }
    if (!out->is_begun) {
        if (!hr_hand_is_queue_short(&peer->stream) || (out->is_give && is_busy(ownership, out->partition))) {
            return false;
        }
        out->is_begun = true;
        out->has_snapshots = out->is_empty;
        put_bare(ownership, peer, HR_HAND_BEGIN);
        return true;
    }
    if (!out->has_snapshots) {
        send_snapshots(ownership, peer, now);
        return true;
    }
    if (out->is_empty || !send_reply(ownership, peer)) {
        earn_pause(ownership, peer, now.steady);
        end_departure(ownership, peer);
    }
    return true;
}

/* True if there may be a partition to send to the peer. */
static bool has_work(const struct hr_peer *peer)
{
    return peer->out.is_active || !(peer->out.has_given && peer->out.has_copied);
}

void hr_migration_pump(struct hr_ownership *ownership, struct hr_peer *peer, struct hr_now now)
{
    while (has_work(peer) && hr_stream_room(&peer->stream) == HR_STREAM_MESSAGE_BYTES_MAX) {
        bool has_one = peer->out.is_active || (!peer->is_lost && hr_hand_is_queue_short(&peer->stream) &&
                                               find_departure(ownership, peer, now.steady));
        if (!has_one || !send_next(ownership, peer, now)) {
            return;
        }
    }
}

/* --- receiving --- */

static bool is_expected(const struct hr_ownership *ownership, const struct hr_peer *peer,
                        const struct hr_hand_head *head)
{
    const struct hr_arrival *in = &peer->in;
    return in->is_active && in->is_wanted && in->partition == head->partition && in->epoch == head->epoch &&
           in->flags == head->flags &&
           hr_hand_is_wanted(ownership, peer, in->partition, in->epoch, in->flags & HR_HAND_GIVES);
}

static void begin_arrival(struct hr_ownership *ownership, struct hr_peer *peer, const struct hr_hand_head *head)
{
    bool is_give = (head->flags & HR_HAND_GIVES) != 0;
    peer->in = (struct hr_arrival){
        .is_active = true,
        .is_wanted = hr_hand_is_wanted(ownership, peer, head->partition, head->epoch, is_give),
        .is_merged = is_give && ownership->recovery.may_have_held[head->partition],
        .flags = head->flags,
        .partition = head->partition,
        .epoch = head->epoch,
    };
    if (peer->in.is_wanted) {
        ownership->parts[head->partition] &= (uint8_t)~HR_PART_WHOLE;
        hr_recovery_end(ownership, head->partition);
    }
    if (peer->in.is_wanted && !(head->flags & HR_HAND_EMPTY)) {
        hr_limiter_range_begin(hr_ownership_limiter_of(ownership, head->partition),
                               hr_partition_range(head->partition));
    }
}

/* Starts holding the partition. Its standby then gets a full copy. */
static void hold(struct hr_ownership *ownership, uint32_t partition, bool is_from_own_copy, hr_ns now)
{
    struct hr_limiter *limiter = hr_ownership_limiter_of(ownership, partition);
    ownership->parts[partition] = HR_PART_HOLDS;
    ownership->counts.uncopied += is_from_own_copy && !ownership->has_copy[partition];
    ownership->has_copy[partition] = false;
    ownership->counts.held++;
    ownership->counts.taken++;
    if (is_from_own_copy) {
        hr_limiter_range_take_over(limiter, hr_partition_range(partition), now);
    } else {
        hr_limiter_range_accept(limiter, hr_partition_range(partition), now);
    }
    hr_ownership_note_change(ownership, false);
    for (uint32_t i = 0; i < ownership->peer_count; i++) {
        hr_migration_wake(&ownership->peers[i]);
        ownership->peers[i].heartbeat_at = 0; /* inform the leader and the routing nodes at once */
    }
}

static void end_arrival(struct hr_ownership *ownership, struct hr_peer *peer, const struct hr_hand_head *head,
                        struct hr_le_reader *reader, struct hr_now now)
{
    struct hr_limiter *limiter = hr_ownership_limiter_of(ownership, head->partition);
    bool is_done = is_expected(ownership, peer, head);
    peer->in.is_active = false;
    if (!is_done) {
        return;
    }
    if (!(head->flags & HR_HAND_EMPTY) &&
        !peer->in.is_merged) { /* a counter that cannot be dropped yet at worst overstates usage */
        (void)hr_limiter_range_end(limiter, hr_partition_range(head->partition), now);
    }
    if (head->flags & HR_HAND_GIVES) {
        ownership->recovery.failed_epochs[head->partition] = hr_le_read_u32(reader); /* 0 if it is missing */
        hold(ownership, head->partition, head->flags & HR_HAND_EMPTY, now.steady);
    } else {
        hr_limiter_range_own(limiter, hr_partition_range(head->partition));
        ownership->parts[head->partition] |= peer->in.is_short ? 0 : HR_PART_WHOLE;
        ownership->has_copy[head->partition] = !peer->in.is_short;
    }
}

void hr_migration_receive(struct hr_ownership *ownership, struct hr_peer *peer, const struct hr_hand_head *head,
                          struct hr_le_reader *reader, struct hr_now now)
{
    if (head->kind == HR_HAND_BEGIN) {
        begin_arrival(ownership, peer, head);
    } else if (head->kind == HR_HAND_END) {
        end_arrival(ownership, peer, head, reader, now);
    } else if (head->kind == HR_HAND_SNAPSHOTS && is_expected(ownership, peer, head)) {
        hr_hand_apply_snapshots(ownership, peer, head, reader, now);
    } else if (head->kind == HR_HAND_REPLY && is_expected(ownership, peer, head)) {
        hr_hand_apply_reply(ownership, head, reader, now.steady);
    }
}
