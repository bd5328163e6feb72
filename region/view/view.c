#include "region/view/view.h"

#include <string.h>

#include "base/assert.h"
#include "base/feature_level.h"

#define DEPARTED_AFTER_NS (60 * HR_NS_PER_S)

/* The member's slot, or else an unused one, or else that of the peer that has been silent longest among those that are
 * neither live nor in the map. NULL: there are more nodes than slots, and the others form the region.
 *
 * Reuse comes last because it forgets the peer's stream. If that peer still runs, it continues the old numbering, and
 * neither side can deliver again until one restarts. */
static struct hr_peer *slot_for(struct hr_view *view, uint64_t id)
{
    const uint8_t found = hr_view_find(view, id);
    if (found != HR_PEER_NONE) {
        return &view->peers[found];
    }
    if (view->peer_count < view->peers_max) {
        return &view->peers[view->peer_count++];
    }
    struct hr_peer *oldest = NULL;
    for (uint32_t i = 0; i < view->peer_count; i++) {
        struct hr_peer *peer = &view->peers[i];
        const bool is_absent = hr_partition_map_find(&view->map, peer->id) == HR_NODE_NONE &&
                               !hr_member_is_live(hr_view_member(view, peer));
        if (is_absent && (oldest == NULL || peer->heard_at < oldest->heard_at)) {
            oldest = peer;
        }
    }
    return oldest;
}

struct hr_peer *hr_view_add_peer(struct hr_view *view, uint32_t member)
{
    const struct hr_members *members = view->members;
    const struct hr_member *of = &members->all[member];
    if (member == members->self || strcmp(of->region, members->all[members->self].region) != 0 ||
        (!hr_member_is_live(of) && hr_partition_map_find(&view->map, of->id) == HR_NODE_NONE)) {
        return NULL;
    }
    hr_assert(of->id != 0);
    struct hr_peer *peer = slot_for(view, of->id);
    if (peer == NULL) {
        return NULL;
    }
    bool is_new = peer->id != of->id;
    if (is_new) {
        *peer = (struct hr_peer){.id = of->id,
                                 .slot = (uint8_t)(peer - view->peers),
                                 .node = HR_NODE_NONE,
                                 .heard_at = -1,
                                 .contact_at = -1};
    }
    peer->member = member;
    return is_new ? peer : NULL;
}

/* A node that left is not counted in majorities, but only if it cannot have voted for a map unknown here. Otherwise
 * peers could remove this node and then leave, which would make it a majority by itself. */
void hr_view_note_left(struct hr_view *view, hr_ns now)
{
    for (uint32_t i = 0; i < view->peer_count; i++) {
        struct hr_peer *peer = &view->peers[i];
        bool has_left = hr_view_member(view, peer)->state == HR_MEMBER_LEFT;
        if (has_left != peer->has_left) {
            peer->is_gone = has_left && hr_peer_is_heard(peer, HR_HEARD_NS, now) &&
                            peer->cluster_id == view->map.cluster_id && peer->version <= view->map.version;
        }
        peer->has_left = has_left;
    }
}

void hr_view_note_departed(struct hr_view *view, hr_ns now)
{
    for (struct hr_peer *peer = view->peers; peer < view->peers + view->peer_count; peer++) {
        peer->is_departed = peer->is_leaving && peer->node == HR_NODE_NONE &&
                            !hr_member_is_live(hr_view_member(view, peer)) &&
                            !hr_peer_is_heard(peer, DEPARTED_AFTER_NS, now);
    }
}

void hr_view_locate(struct hr_view *view)
{
    view->self = hr_partition_map_find(&view->map, view->self_id);
    view->gone = 0;
    memset(view->slot_of, HR_PEER_NONE, sizeof(view->slot_of));
    for (uint32_t i = 0; i < view->peer_count; i++) {
        struct hr_peer *peer = &view->peers[i];
        peer->node = hr_partition_map_find(&view->map, peer->id);
        if (peer->node != HR_NODE_NONE) {
            hr_assert(peer->node != view->self);
            hr_assert(view->slot_of[peer->node] == HR_PEER_NONE);
            view->slot_of[peer->node] = peer->slot;
            view->gone |= peer->is_gone ? hr_node_bit(peer->node) : 0;
        }
    }
    view->owners = view->sources = 0;
    for (uint32_t p = 0; p < HR_PARTITIONS; p++) {
        view->owners |= hr_node_bit(view->map.assignments[p].owner);
        view->sources |= hr_node_bit(view->map.assignments[p].source);
    }
    view->is_any_moving = hr_partition_map_has_source(&view->map);
    view->has_new_owners = false;
    for (uint32_t p = 0; p < HR_PARTITIONS && view->is_any_moving; p++) {
        view->has_new_owners |= hr_assignment_is_moving(&view->map.assignments[p]);
    }
}

/* The map shows the layout so far. An older node would spread the partitions as the leader, or look for the owners of
 * strict caps in the wrong place from another region. */
void hr_view_choose_layout(struct hr_view *view)
{
    bool by_any = view->wanted_layout == HR_LAYOUT_SINGLE_OWNER, by_all = by_any;
    for (const struct hr_peer *peer = view->peers; peer < view->peers + view->peer_count; peer++) {
        if (hr_member_is_live(hr_view_member(view, peer))) {
            by_any |= peer->wanted_layout == HR_LAYOUT_SINGLE_OWNER;
            by_all &= peer->wanted_layout == HR_LAYOUT_SINGLE_OWNER;
        }
    }
    const bool is_wanted = __builtin_popcountll(view->owners) == 1 ? by_any : by_all;
    view->layout =
        is_wanted && hr_cluster_level(view->members) >= HR_LEVEL_LAYOUT ? HR_LAYOUT_SINGLE_OWNER : HR_LAYOUT_SPREAD;
}

hr_node_set hr_view_contacts(const struct hr_view *view, hr_ns now)
{
    hr_node_set set = hr_node_bit(view->self);
    for (uint32_t i = 0; i < view->peer_count; i++) {
        set |= hr_peer_is_in_contact(&view->peers[i], now) ? hr_node_bit(view->peers[i].node) : 0;
    }
    return set;
}

void hr_view_hurry_heartbeats(struct hr_view *view)
{
    for (uint32_t i = 0; i < view->peer_count; i++) {
        view->peers[i].heartbeat_at = 0;
    }
}

void hr_view_send(const struct hr_view *view, const struct hr_peer *peer, enum hr_peer_message_kind kind,
                  const uint8_t *body, size_t bytes)
{
    if (!peer->is_departed) {
        hr_outbox_send(view->outbox, kind, peer->id, (struct hr_span){(const char *)body, bytes});
    }
}
