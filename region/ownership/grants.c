#include "region/ownership/grants.h"

#include "base/assert.h"
#include "base/defect.h"

void hr_grants_renew(struct hr_grants *grants)
{
    const struct hr_view *view = grants->view;
    hr_ns granted[HR_REGION_NODES_MAX];
    if (view->self == HR_NODE_NONE || view->is_withdrawn) {
        grants->lease_until = INT64_MIN;
        return;
    }
    for (uint8_t i = 0; i < view->map.count; i++) {
        granted[i] = view->slot_of[i] == HR_PEER_NONE ? -1 : grants->peers[view->slot_of[i]].acked;
    }
    granted[view->self] = grants->self_granted;
    grants->lease_until = hr_quorum_lease(&view->map, granted, view->gone);
    hr_assert(grants->lease_until < INT64_MAX || hr_view_is_majority(view, hr_node_bit(view->self)) ||
              hr_defect(LEASE_ALONE));
}

static bool is_denied(const struct hr_ballot *ballot, uint8_t node)
{
    hr_node_set denied = hr_ballot_denied(ballot);
    return node == HR_NODE_NONE ? denied == UINT64_MAX : (denied & hr_node_bit(node)) != 0;
}

void hr_grants_receive(struct hr_grants *grants, const struct hr_peer *peer, const struct hr_heartbeat *heartbeat,
                       const struct hr_ballot *ballot, hr_ns now)
{
    const struct hr_partition_map *map = &grants->view->map;
    struct hr_peer_grant *grant = &grants->peers[peer->slot];
    if (heartbeat->hears_receiver && !is_denied(ballot, peer->node)) {
        *grant = (struct hr_peer_grant){now, heartbeat->boot, heartbeat->stamp, grant->acked};
    }
    bool is_own = heartbeat->granted_boot == grants->boot && heartbeat->granted <= now;
    bool is_map_known = heartbeat->cluster_id == map->cluster_id && heartbeat->version <= map->version;
    if (is_own && is_map_known && heartbeat->granted > grant->acked) {
        grant->acked = heartbeat->granted;
    }
    hr_grants_renew(grants);
}

/* A vote for its own eviction also voids the node's earlier grants to itself, because they have not lapsed. */
void hr_grants_note_ballot(struct hr_grants *grants, const struct hr_ballot *ballot, hr_ns now)
{
    hr_assert(grants->view->self != HR_NODE_NONE);
    if (ballot->accepted != 0 && (ballot->vote.evicted & hr_node_bit(grants->view->self))) {
        grants->self_granted = -1;
    } else if (is_denied(ballot, grants->view->self) && grants->self_granted == INT64_MAX) {
        grants->self_granted = now;
    }
    hr_grants_renew(grants);
}

hr_node_set hr_grants_lapsed(const struct hr_grants *grants, hr_ns now)
{
    const struct hr_view *view = grants->view;
    hr_node_set set = 0;
    if (hr_defect(EVICTS_EARLY)) {
        return UINT64_MAX;
    }
    if (now - view->started_at <= HR_LAPSE_NS || now - view->remade_at <= HR_LAPSE_NS) {
        return 0;
    }
    for (uint8_t i = 0; i < view->map.count; i++) {
        const struct hr_peer *peer = hr_view_peer(view, i);
        bool has_lapsed = i == view->self ? !hr_grants_has_lease(grants, now)
                                          : peer == NULL || now - grants->peers[peer->slot].at > HR_LAPSE_NS;
        set |= has_lapsed ? hr_node_bit(i) : 0;
    }
    return set;
}

/* Silence does not show which side is cut off. If it is this node, the standby will take over from its copy. So batches
 * wait for a silent standby until a majority has renewed this node's lease, or until that lease has expired. */
bool hr_grants_may_skip(const struct hr_grants *grants, const struct hr_peer *standby, hr_ns now)
{
    bool is_renewed = grants->lease_until > standby->heard_at + HR_HEARD_NS / 2 + HR_LEASE_NS;
    return !hr_peer_is_heard(standby, HR_HEARD_NS, now) &&
           (standby->heard_at < 0 || is_renewed || !hr_grants_has_lease(grants, now) || hr_defect(STANDBY_SPARED));
}
