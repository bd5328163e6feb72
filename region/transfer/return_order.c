#include "region/transfer/return_order.h"

/* The version of the map that evicted the member; 0 if it was merged since. For member 0, the latest eviction's. */
static uint32_t evicted_in(const struct hr_estimates *estimates, uint64_t member)
{
    struct hr_absence absence;
    uint32_t version = 0;
    for (uint32_t cursor = 0; hr_estimates_next_absence(estimates, &cursor, &absence);) {
        if (absence.is_of_region && (member == 0 || absence.member == member) && absence.state.version > version) {
            version = absence.state.version;
        }
    }
    return version;
}

/* The peer evicted next after this node. NULL if a peer in contact has nothing to merge, or was not evicted later. */
static const struct hr_peer *find_next(const struct hr_view *view, const struct hr_estimates *estimates, hr_ns now)
{
    const uint32_t own = evicted_in(estimates, view->self_id);
    const struct hr_peer *next = NULL;
    for (const struct hr_peer *peer = view->peers; peer < view->peers + view->peer_count; peer++) {
        if (!hr_peer_is_in_contact(peer, now)) {
            continue;
        }
        const uint32_t version = evicted_in(estimates, peer->id);
        if (!peer->is_recovering || version <= own) {
            return NULL;
        }
        if (next == NULL || version < evicted_in(estimates, next->id)) {
            next = peer;
        }
    }
    return next;
}

static bool has_incoming_move(const struct hr_view *view)
{
    bool has = false;
    for (uint32_t p = 0; p < HR_PARTITIONS && view->is_any_moving && !has; p++) {
        const struct hr_assignment *assignment = &view->map.assignments[p];
        has = assignment->owner == view->self && hr_assignment_is_moving(assignment);
    }
    return has;
}

static bool may_block_latest(const struct hr_view *view, const struct hr_estimates *estimates, hr_ns now)
{
    const uint32_t latest = evicted_in(estimates, 0);
    for (const struct hr_peer *peer = view->peers; peer < view->peers + view->peer_count; peer++) {
        if (hr_peer_is_in_contact(peer, now) && evicted_in(estimates, peer->id) == latest) {
            return !peer->is_recovering || has_incoming_move(view);
        }
    }
    return false;
}

struct hr_return_order hr_return_order_of(const struct hr_view *view, const struct hr_estimates *estimates, hr_ns now)
{
    const hr_node_set contacts = hr_view_contacts(view, now);
    const bool may_wait = !hr_view_is_majority(view, contacts) || (view->owners & ~contacts) == 0;
    const bool has_later = evicted_in(estimates, 0) > evicted_in(estimates, view->self_id);
    return (struct hr_return_order){
        .has_later = has_later,
        .may_wait = may_wait,
        .may_block_later = has_later && may_block_latest(view, estimates, now),
        .next = may_wait ? NULL : find_next(view, estimates, now),
    };
}
