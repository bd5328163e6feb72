#include <string.h>

#include "region/ownership/ownership_state.h"
#include "region/transfer/migration.h"

#define WINDOW_HEARTBEATS 10

bool hr_ownership_is_in_contact(const struct hr_peer *peer, hr_ns now)
{
    return peer->contact_at >= 0 && now - peer->contact_at <= HR_HEARD_NS;
}

static bool is_heard(const struct hr_peer *peer, hr_ns now)
{
    return peer->heard_at >= 0 && now - peer->heard_at <= HR_HEARD_NS;
}

/* A node's grants to itself end with a vote that affects it, like its grants to others. */
void hr_ownership_renew_lease(struct hr_ownership *ownership)
{
    hr_ns granted[HR_REGION_NODES_MAX];
    if (ownership->self == HR_NODE_NONE) {
        ownership->lease_until = INT64_MIN;
        return;
    }
    for (uint8_t i = 0; i < ownership->current.count; i++) {
        const struct hr_peer *peer = hr_ownership_peer_of(ownership, i);
        granted[i] = peer == NULL ? -1 : peer->acked;
    }
    granted[ownership->self] = ownership->self_granted;
    ownership->lease_until = hr_quorum_lease(&ownership->current, granted, ownership->gone);
}

/* --- receiving --- */

static bool is_denied(const struct hr_ownership *ownership, const struct hr_peer *peer)
{
    hr_node_set denied = hr_ballot_denied(&ownership->ballot);
    return peer->node == HR_NODE_NONE ? denied == UINT64_MAX : (denied & hr_node_bit(peer->node)) != 0;
}

static void note_contact(struct hr_ownership *ownership, struct hr_peer *peer, const struct hr_heartbeat *heartbeat,
                         hr_ns now)
{
    if (!hr_ownership_is_in_contact(peer, now)) {
        peer->contact_since = now;
    }
    peer->contact_at = now;
    if (!is_denied(ownership, peer)) {
        peer->granted_at = now;
        peer->granted_boot = heartbeat->boot;
        peer->granted = heartbeat->stamp;
    }
}

/* A grant counts only if the peer's map is not newer than this node's. */
static void note_grant(struct hr_ownership *ownership, struct hr_peer *peer, const struct hr_heartbeat *heartbeat,
                       hr_ns now)
{
    bool is_own = heartbeat->granted_boot == ownership->config.boot && heartbeat->granted <= now;
    bool counts =
        heartbeat->cluster_id == ownership->current.cluster_id && heartbeat->version <= ownership->current.version;
    if (is_own && counts && heartbeat->granted > peer->acked) {
        peer->acked = heartbeat->granted;
    }
}

/* A peer postpones stream messages sent under a newer map than its own, so they are resent when its map changes. */
static void note_status(struct hr_ownership *ownership, struct hr_peer *peer, const struct hr_heartbeat *heartbeat)
{
    if (peer->cluster_id != heartbeat->cluster_id || peer->version != heartbeat->version) {
        hr_stream_hurry(&peer->stream);
    }
    if (peer->is_recovering && !heartbeat->is_recovering) {
        hr_migration_wake(peer);
    }
    peer->is_recovering = heartbeat->is_recovering;
    peer->is_discovering = heartbeat->is_discovering;
    peer->cluster_id = heartbeat->cluster_id;
    peer->version = heartbeat->version;
    peer->hears = heartbeat->hears;
    peer->is_leaving = heartbeat->is_leaving;
    peer->is_stuck = heartbeat->is_stuck;
    peer->is_mute = heartbeat->is_mute;
    peer->has_lease = heartbeat->has_lease;
    peer->has_held = heartbeat->held != NULL;
    if (heartbeat->held != NULL) {
        memcpy(peer->held, heartbeat->held, HR_PARTITION_SET_BYTES);
        hr_ownership_note_held(ownership, peer);
    }
}

/* The stamp with the shortest transit bounds the peer's clock best, but loses precision with age. */
static struct hr_heard quicker(struct hr_heard old, struct hr_heard new)
{
    hr_ns old_took = old.at - old.stamp + (new.at - old.at) / HR_CLOCKS_APART; /* allowing for drift */
    return old.stamp < 0 || new.at - new.stamp <= old_took ? new : old;
}

/* A windowed minimum. After a jump of either clock an old stamp may seem impossibly quick, and the peer would drop
 * every call that is dated by it. */
static void note_clock(struct hr_peer *peer, hr_ns stamp, hr_ns now)
{
    const struct hr_heard heard = {stamp, now};
    peer->clock = quicker(peer->clock, heard);
    peer->window_clock = peer->window_heartbeats == 0 ? heard : quicker(peer->window_clock, heard);
    if (++peer->window_heartbeats == WINDOW_HEARTBEATS) {
        peer->clock = peer->window_clock;
        peer->window_heartbeats = 0;
    }
}

/* A peer that restarted counts as new, however recent its last heartbeat. */
static void meet(struct hr_ownership *ownership, struct hr_peer *peer, uint64_t boot)
{
    if (boot > peer->boot) {
        peer->boot = boot;
        peer->stamp = peer->clock.stamp = -1;
        peer->window_heartbeats = 0;
        peer->heard_at = -1;
    }
    if (hr_stream_open(&peer->stream, boot)) {
        hr_handover_restart(ownership, peer);
    }
}

void hr_ownership_receive_heartbeat(struct hr_ownership *ownership, struct hr_peer *peer, struct hr_span body,
                                    hr_ns now)
{
    struct hr_heartbeat heartbeat;
    if (hr_heartbeat_decode(body, &heartbeat) != HR_OK) {
        ownership->counts.refused++;
        return;
    }
    if (heartbeat.boot < peer->boot) {
        return;
    }
    meet(ownership, peer, heartbeat.boot);
    if (heartbeat.stamp <= peer->stamp) {
        return; /* late or duplicate */
    }
    if (!is_heard(peer, now)) {
        peer->heartbeat_at = 0; /* first contact: answer at once */
        peer->met_at = now;
    }
    peer->stamp = heartbeat.stamp;
    peer->heard_at = now;
    note_clock(peer, heartbeat.stamp, now);
    peer->is_lost = false;
    note_status(ownership, peer, &heartbeat);
    if (heartbeat.hears_receiver) {
        note_contact(ownership, peer, &heartbeat, now);
    }
    note_grant(ownership, peer, &heartbeat, now);
    hr_ownership_renew_lease(ownership);
    const struct hr_partition_map *current = &ownership->current;
    if (hr_partition_map_outranks(current->cluster_id, current->version, peer->cluster_id, peer->version)) {
        hr_ownership_push_partition_map(ownership, peer, now);
    }
}

/* --- sending --- */

hr_node_set hr_ownership_heard_nodes(struct hr_ownership *ownership, hr_ns now)
{
    hr_node_set set = hr_node_bit(ownership->self);
    for (uint32_t i = 0; i < ownership->peer_count; i++) {
        const struct hr_peer *peer = &ownership->peers[i];
        if (peer->id != 0 && hr_ownership_is_in_contact(peer, now)) {
            set |= hr_node_bit(peer->node);
        }
    }
    return set;
}

bool hr_ownership_is_any_moving(struct hr_ownership *ownership)
{
    const struct hr_partition_map *current = &ownership->current;
    struct hr_moving *moving = &ownership->moving;
    if (moving->cluster_id != current->cluster_id || moving->version != current->version) {
        *moving = (struct hr_moving){current->cluster_id, current->version, false};
        for (uint32_t p = 0; p < HR_PARTITIONS && !moving->is_any; p++) {
            moving->is_any = current->assignments[p].source != HR_NODE_NONE;
        }
    }
    return moving->is_any;
}

/* After a silence the owner copies everything again, which takes a while. */
static bool is_kept_up(struct hr_ownership *ownership, const struct hr_assignment *assignment, hr_ns now)
{
    const struct hr_peer *owner = hr_ownership_peer_of(ownership, assignment->owner);
    return owner != NULL && hr_ownership_is_in_contact(owner, now) && now - owner->contact_since >= HR_HEARD_NS;
}

bool hr_ownership_has_awaited(struct hr_ownership *ownership, uint32_t partition, hr_ns now)
{
    const struct hr_assignment *assignment = &ownership->current.assignments[partition];
    if (hr_assignment_next_standby(assignment) == ownership->self) {
        return (ownership->parts[partition] & HR_PART_WHOLE) && is_kept_up(ownership, assignment, now);
    }
    return (ownership->parts[partition] & HR_PART_HOLDS) != 0;
}

/* Lists the transfers to this node that are complete, for the leader. False if the map names it in no transfer. */
static bool list_held(struct hr_ownership *ownership, uint8_t held[HR_PARTITION_SET_BYTES], hr_ns now)
{
    bool is_awaited = false;
    memset(held, 0, HR_PARTITION_SET_BYTES);
    for (uint32_t p = 0; p < HR_PARTITIONS; p++) {
        const struct hr_assignment *assignment = &ownership->current.assignments[p];
        bool is_owner = assignment->owner == ownership->self && assignment->source != HR_NODE_NONE;
        if (is_owner || hr_assignment_next_standby(assignment) == ownership->self) {
            is_awaited = true;
            held[p / 8] |= (uint8_t)(hr_ownership_has_awaited(ownership, p, now) << (p % 8));
        }
    }
    return is_awaited;
}

void hr_ownership_heartbeat(struct hr_ownership *ownership, hr_ns now)
{
    uint8_t held[HR_PARTITION_SET_BYTES], body[HR_HEARTBEAT_BYTES_MAX];
    bool has_map = ownership->current.cluster_id != 0, is_held_listed = false, is_awaited = false;
    for (uint32_t i = 0; i < ownership->peer_count; i++) {
        struct hr_peer *peer = &ownership->peers[i];
        if (peer->id == 0 || now < peer->heartbeat_at) {
            continue;
        }
        if (now < ownership->store_lost_until) {
            peer->heartbeat_at = ownership->store_lost_until;
            continue;
        }
        if (!is_held_listed) {
            is_awaited = has_map && ownership->self != HR_NODE_NONE && hr_ownership_is_any_moving(ownership) &&
                         list_held(ownership, held, now);
            is_held_listed = true;
        }
        peer->heartbeat_at = hr_next_beat(now, HR_HEARTBEAT_NS);
        const struct hr_heartbeat heartbeat = {
            .boot = ownership->config.boot,
            .stamp = now,
            .hears_receiver = is_heard(peer, now),
            .is_leaving = ownership->is_leaving,
            .is_stuck = ownership->ballot.accepted != 0 && now - ownership->ballot.accepted_at > HR_BALLOT_NS_MAX / 4,
            .is_mute = !hr_ownership_may_vote(ownership, now),
            .has_lease = now < ownership->lease_until,
            .is_recovering = hr_recovery_is_active(ownership, now) && hr_ownership_peer_level(ownership, peer) >= 1,
            .is_discovering = ownership->discovery.is_incomplete && hr_ownership_peer_level(ownership, peer) >= 1,
            .granted_boot = peer->granted_boot,
            .granted = peer->granted,
            .cluster_id = ownership->current.cluster_id,
            .version = ownership->current.version,
            .hears = has_map ? hr_ownership_heard_nodes(ownership, now) : 0,
            .held = is_awaited ? held : NULL,
        };
        size_t bytes = hr_heartbeat_encode(&heartbeat, body);
        hr_ownership_send(ownership, peer, HR_PEER_MESSAGE_HEARTBEAT, (struct hr_span){(char *)body, bytes});
    }
}
