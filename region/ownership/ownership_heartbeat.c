#include <string.h>

#include "region/ownership/ownership_state.h"
#include "region/transfer/migration.h"

#define WINDOW_PULSES 10

bool hr_ownership_is_in_contact(const struct hr_peer *peer, hr_ns now)
{
    return peer->contact_at >= 0 && now - peer->contact_at <= HR_HEARD_NS;
}

static bool is_heard(const struct hr_peer *peer, hr_ns now)
{
    return peer->heard_at >= 0 && now - peer->heard_at <= HR_HEARD_NS;
}

/* Grants by `self` to itself end with a vote that concerns it, as those to others do. */
void hr_ownership_renew_lease(struct hr_ownership *tenure)
{
    hr_ns granted[HR_REGION_NODES_MAX];
    if (tenure->self == HR_NODE_NONE) {
        tenure->lease_until = INT64_MIN;
        return;
    }
    for (uint8_t i = 0; i < tenure->current.count; i++) {
        const struct hr_peer *peer = hr_ownership_peer_of(tenure, i);
        granted[i] = peer == NULL ? -1 : peer->acked;
    }
    granted[tenure->self] = tenure->self_granted;
    tenure->lease_until = hr_quorum_lease(&tenure->current, granted, tenure->gone);
}

/* --- hearing --- */

static bool is_denied(const struct hr_ownership *tenure, const struct hr_peer *peer)
{
    hr_node_set denied = hr_ballot_denied(&tenure->ballot);
    return peer->node == HR_NODE_NONE ? denied == UINT64_MAX : (denied & hr_node_bit(peer->node)) != 0;
}

static void note_contact(struct hr_ownership *tenure, struct hr_peer *peer, const struct hr_heartbeat *pulse, hr_ns now)
{
    if (!hr_ownership_is_in_contact(peer, now)) {
        peer->contact_since = now;
    }
    peer->contact_at = now;
    if (!is_denied(tenure, peer)) {
        peer->granted_at = now;
        peer->granted_life = pulse->life;
        peer->granted = pulse->stamp;
    }
}

/* Its grant counts where it knows of no later charter than this node does. */
static void note_grant(struct hr_ownership *tenure, struct hr_peer *peer, const struct hr_heartbeat *pulse, hr_ns now)
{
    bool is_own = pulse->granted_life == tenure->config.life && pulse->granted <= now;
    bool counts = pulse->lineage == tenure->current.lineage && pulse->version <= tenure->current.version;
    if (is_own && counts && pulse->granted > peer->acked) {
        peer->acked = pulse->granted;
    }
}

/* What was sent by a later charter than it knew, it left; now it may know it. */
static void note_words(struct hr_ownership *tenure, struct hr_peer *peer, const struct hr_heartbeat *pulse)
{
    if (peer->lineage != pulse->lineage || peer->version != pulse->version) {
        hr_stream_hurry(&peer->stream);
    }
    if (peer->is_recovering && !pulse->is_recovering) {
        hr_migration_wake(peer);
    }
    peer->is_recovering = pulse->is_recovering;
    peer->is_discovering = pulse->is_discovering;
    peer->lineage = pulse->lineage;
    peer->version = pulse->version;
    peer->hears = pulse->hears;
    peer->is_leaving = pulse->is_leaving;
    peer->is_stuck = pulse->is_stuck;
    peer->is_mute = pulse->is_mute;
    peer->has_lease = pulse->has_lease;
    peer->has_held = pulse->held != NULL;
    if (pulse->held != NULL) {
        memcpy(peer->held, pulse->held, HR_PARTITION_SET_BYTES);
        hr_ownership_note_held(tenure, peer);
    }
}

/* The stamp that was quickest on its way tells most of the peer's clock, and less as time goes on. */
static struct hr_heard quicker(struct hr_heard old, struct hr_heard new)
{
    hr_ns old_took = old.at - old.stamp + (new.at - old.at) / HR_CLOCKS_APART; /* or so: clocks differ */
    return old.stamp < 0 || new.at - new.stamp <= old_took ? new : old;
}

/* A windowed minimum. After a jump of either clock an older stamp may seem quicker than any can be, and the peer would
 * drop every call that is dated by it. */
static void note_clock(struct hr_peer *peer, hr_ns stamp, hr_ns now)
{
    const struct hr_heard heard = {stamp, now};
    peer->clock = quicker(peer->clock, heard);
    peer->window_clock = peer->window_pulses == 0 ? heard : quicker(peer->window_clock, heard);
    if (++peer->window_pulses == WINDOW_PULSES) {
        peer->clock = peer->window_clock;
        peer->window_pulses = 0;
    }
}

/* Whoever was heard a moment ago in another life is met anew all the same. */
static void meet(struct hr_ownership *tenure, struct hr_peer *peer, uint64_t life)
{
    if (life > peer->life) {
        peer->life = life;
        peer->stamp = peer->clock.stamp = -1;
        peer->window_pulses = 0;
        peer->heard_at = -1;
    }
    if (hr_stream_open(&peer->stream, life)) {
        hr_handover_restart(tenure, peer);
    }
}

void hr_ownership_receive_heartbeat(struct hr_ownership *tenure, struct hr_peer *peer, struct hr_span body, hr_ns now)
{
    struct hr_heartbeat pulse;
    if (hr_heartbeat_decode(body, &pulse) != HR_OK) {
        tenure->counts.refused++;
        return;
    }
    if (pulse.life < peer->life) {
        return;
    }
    meet(tenure, peer, pulse.life);
    if (pulse.stamp <= peer->stamp) {
        return; /* late, or a second time */
    }
    if (!is_heard(peer, now)) {
        peer->pulse_at = 0; /* they meet: neither has to wait for the other's next pulse */
        peer->met_at = now;
    }
    peer->stamp = pulse.stamp;
    peer->heard_at = now;
    note_clock(peer, pulse.stamp, now);
    peer->is_lost = false;
    note_words(tenure, peer, &pulse);
    if (pulse.hears_receiver) {
        note_contact(tenure, peer, &pulse, now);
    }
    note_grant(tenure, peer, &pulse, now);
    hr_ownership_renew_lease(tenure);
    const struct hr_partition_map *current = &tenure->current;
    if (hr_partition_map_outranks(current->lineage, current->version, peer->lineage, peer->version)) {
        hr_ownership_push_partition_map(tenure, peer, now);
    }
}

/* --- being heard --- */

hr_node_set hr_ownership_heard_nodes(struct hr_ownership *tenure, hr_ns now)
{
    hr_node_set set = hr_node_bit(tenure->self);
    for (uint32_t i = 0; i < tenure->peer_count; i++) {
        const struct hr_peer *peer = &tenure->peers[i];
        if (peer->id != 0 && hr_ownership_is_in_contact(peer, now)) {
            set |= hr_node_bit(peer->node);
        }
    }
    return set;
}

bool hr_ownership_is_any_moving(struct hr_ownership *tenure)
{
    const struct hr_partition_map *current = &tenure->current;
    struct hr_moving *moving = &tenure->moving;
    if (moving->lineage != current->lineage || moving->version != current->version) {
        *moving = (struct hr_moving){current->lineage, current->version, false};
        for (uint32_t p = 0; p < HR_PARTITIONS && !moving->is_any; p++) {
            moving->is_any = current->seats[p].giver != HR_NODE_NONE;
        }
    }
    return moving->is_any;
}

/* After a silence the owner copies all again, which takes a while. */
static bool is_kept_up(struct hr_ownership *tenure, const struct hr_assignment *seat, hr_ns now)
{
    const struct hr_peer *owner = hr_ownership_peer_of(tenure, seat->owner);
    return owner != NULL && hr_ownership_is_in_contact(owner, now) && now - owner->contact_since >= HR_HEARD_NS;
}

bool hr_ownership_has_awaited(struct hr_ownership *tenure, uint32_t partition, hr_ns now)
{
    const struct hr_assignment *seat = &tenure->current.seats[partition];
    if (hr_assignment_relief(seat) == tenure->self) {
        return (tenure->parts[partition] & HR_PART_WHOLE) && is_kept_up(tenure, seat, now);
    }
    return (tenure->parts[partition] & HR_PART_HOLDS) != 0;
}

/* What this node has of what the leader waits for: of some partition it is named the owner, and another the giver or
 * the relief; or it is the relief. */
static bool list_held(struct hr_ownership *tenure, uint8_t held[HR_PARTITION_SET_BYTES], hr_ns now)
{
    bool is_awaited = false;
    memset(held, 0, HR_PARTITION_SET_BYTES);
    for (uint32_t p = 0; p < HR_PARTITIONS; p++) {
        const struct hr_assignment *seat = &tenure->current.seats[p];
        bool is_owner = seat->owner == tenure->self && seat->giver != HR_NODE_NONE;
        if (is_owner || hr_assignment_relief(seat) == tenure->self) {
            is_awaited = true;
            held[p / 8] |= (uint8_t)(hr_ownership_has_awaited(tenure, p, now) << (p % 8));
        }
    }
    return is_awaited;
}

void hr_ownership_heartbeat(struct hr_ownership *tenure, hr_ns now)
{
    uint8_t held[HR_PARTITION_SET_BYTES], body[HR_HEARTBEAT_BYTES_MAX];
    bool has_charter = tenure->current.lineage != 0, is_held_listed = false, is_awaited = false;
    for (uint32_t i = 0; i < tenure->peer_count; i++) {
        struct hr_peer *peer = &tenure->peers[i];
        if (peer->id == 0 || now < peer->pulse_at) {
            continue;
        }
        if (now < tenure->bereft_until) {
            peer->pulse_at = tenure->bereft_until;
            continue;
        }
        if (!is_held_listed) {
            is_awaited = has_charter && tenure->self != HR_NODE_NONE && hr_ownership_is_any_moving(tenure) &&
                         list_held(tenure, held, now);
            is_held_listed = true;
        }
        peer->pulse_at = hr_next_beat(now, HR_HEARTBEAT_NS);
        const struct hr_heartbeat pulse = {
            .life = tenure->config.life,
            .stamp = now,
            .hears_receiver = is_heard(peer, now),
            .is_leaving = tenure->is_leaving,
            .is_stuck = tenure->ballot.accepted != 0 && now - tenure->ballot.accepted_at > HR_BALLOT_NS_MAX / 4,
            .is_mute = !hr_ownership_may_vote(tenure, now),
            .has_lease = now < tenure->lease_until,
            .is_recovering = hr_recovery_is_active(tenure, now) && hr_ownership_peer_level(tenure, peer) >= 1,
            .is_discovering = tenure->discovery.is_incomplete && hr_ownership_peer_level(tenure, peer) >= 1,
            .granted_life = peer->granted_life,
            .granted = peer->granted,
            .lineage = tenure->current.lineage,
            .version = tenure->current.version,
            .hears = has_charter ? hr_ownership_heard_nodes(tenure, now) : 0,
            .held = is_awaited ? held : NULL,
        };
        size_t bytes = hr_heartbeat_encode(&pulse, body);
        hr_ownership_send(tenure, peer, HR_PEER_MESSAGE_HEARTBEAT, (struct hr_span){(char *)body, bytes});
    }
}
