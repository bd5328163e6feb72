#include "region/view/holdings.h"

#include <string.h>

#include "base/assert.h"
#include "limiter/memory/accounts.h"
#include "limiter/memory/estimates.h"
#include "limiter/strict/lone_copies.h"

static void set_part(struct hr_holdings *holdings, uint32_t p, uint8_t part)
{
    hr_assert(!(part & HR_PART_FROZEN) || (part & HR_PART_HOLDS));
    hr_assert(!(part & HR_PART_GIVEN) || !(part & HR_PART_HOLDS));
    hr_assert(!(part & HR_PART_DROPPED) || part == HR_PART_DROPPED);
    holdings->held -= hr_holdings_has(holdings, p);
    holdings->dropped -= (holdings->parts[p] & HR_PART_DROPPED) != 0;
    holdings->parts[p] = part;
    holdings->held += hr_holdings_has(holdings, p);
    holdings->dropped += (part & HR_PART_DROPPED) != 0;
    hr_assert(holdings->held <= HR_PARTITIONS - holdings->dropped);
}

void hr_holdings_take_over(struct hr_holdings *holdings, uint32_t p, hr_ns now)
{
    hr_limiter_range_take_over(hr_holdings_limiter(holdings, p), hr_partition_range(p), now);
    holdings->uncopied += holdings->view->map.cluster_id != 0 && !holdings->has_copy[p];
    if (holdings->lone_copies[p] != HR_LONE_KEPT) {
        hr_lone_mark_uncopied(hr_holdings_limiter(holdings, p), p);
        holdings->lone_copies[p] = HR_LONE_KEPT;
    }
}

/* Only the new holder records a failover. A source that sends its copy cannot know whether that is needed. If this node
 * was to get the partition, the failed holder is the one from before the move. */
static void open_failover(struct hr_holdings *holdings, uint32_t p)
{
    const struct hr_view *view = holdings->view;
    if (view->map.cluster_id != 0) { /* it is not the first map */
        holdings->inherited++;
        hr_estimates_open_failover(hr_limiter_estimates(hr_holdings_limiter(holdings, p)), p,
                                   hr_holdings_epoch(holdings, p, view->map.assignments[p].owner == view->self));
    }
}

/* --- a new map --- */

static uint64_t id_of(const struct hr_partition_map *map, uint8_t node)
{
    return node == HR_NODE_NONE ? 0 : map->members[node];
}

/* True if this node, as holder, has copied the partition to that member. */
static bool is_copied_to(const struct hr_holdings *holdings, uint32_t p, uint64_t id)
{
    const struct hr_partition_map *map = &holdings->view->map;
    const struct hr_assignment *assignment = &map->assignments[p];
    uint8_t part = holdings->parts[p];
    return id != 0 &&
           (((part & HR_PART_COPIED) && id_of(map, hr_assignment_keeper(assignment, holdings->view->self)) == id) ||
            ((part & HR_PART_COPIED_TOO) && id_of(map, hr_assignment_next_standby(assignment)) == id));
}

/* The copy flags that stay valid under the next map, for a partition held under both. */
static uint8_t copies_under(const struct hr_holdings *holdings, const struct hr_partition_map *next, uint8_t self,
                            uint32_t p)
{
    const struct hr_assignment *assignment = &next->assignments[p];
    bool has_keeper = is_copied_to(holdings, p, id_of(next, hr_assignment_keeper(assignment, self)));
    /* A next standby reports only a copy that it has received in that role. */
    const struct hr_partition_map *map = &holdings->view->map;
    const uint64_t coming = id_of(next, hr_assignment_next_standby(assignment));
    bool has_next_standby =
        coming == id_of(map, hr_assignment_next_standby(&map->assignments[p])) && is_copied_to(holdings, p, coming);
    return (uint8_t)((has_keeper ? HR_PART_COPIED : 0) | (has_next_standby ? HR_PART_COPIED_TOO : 0));
}

uint8_t hr_holdings_part_under(const struct hr_holdings *holdings, const struct hr_partition_map *next, uint8_t self,
                               uint32_t p)
{
    const struct hr_partition_map *map = &holdings->view->map;
    const struct hr_assignment *old = &map->assignments[p], *assignment = &next->assignments[p];
    if (!hr_assignment_has_role(assignment, self)) {
        return HR_PART_DROPPED;
    }
    uint8_t part = map->cluster_id == next->cluster_id ? holdings->parts[p] : 0;
    bool held = (part & HR_PART_HOLDS) != 0, is_same_epoch = old->epoch == assignment->epoch;
    bool is_same_timeline = hr_map_timeline(map->version) == hr_map_timeline(next->version);
    uint8_t copies = held && is_same_timeline ? copies_under(holdings, next, self, p) : 0;
    if (assignment->owner == self) {
        return !hr_assignment_is_moving(assignment) || (held && is_same_epoch) ? HR_PART_HOLDS | copies : 0;
    }
    if (assignment->source != self) {
        return 0;
    }
    if (held && hr_assignment_first_holder(assignment) == self) {
        return (uint8_t)(HR_PART_HOLDS | copies | (part & HR_PART_FROZEN));
    }
    bool stays_next_standby =
        hr_assignment_next_standby(assignment) == self && hr_assignment_next_standby(old) == holdings->view->self;
    bool is_same_move = id_of(map, old->source) == id_of(next, assignment->source) &&
                        id_of(map, old->owner) == id_of(next, assignment->owner);
    uint8_t kept = (uint8_t)((stays_next_standby ? HR_PART_WHOLE : 0) | (is_same_move ? HR_PART_GIVEN : 0));
    return is_same_epoch ? part & kept : 0;
}

void hr_holdings_adopt(struct hr_holdings *holdings, const struct hr_partition_map *next, uint32_t p, uint8_t part,
                       hr_ns now)
{
    uint64_t cluster_id = holdings->view->map.cluster_id;
    if ((part & HR_PART_HOLDS) && !hr_holdings_has(holdings, p)) { /* its owner died, or this is the first map */
        hr_assert(!hr_assignment_is_moving(&next->assignments[p]));
        hr_assert(id_of(next, next->assignments[p].owner) == holdings->view->self_id);
        hr_holdings_take_over(holdings, p, now);
        open_failover(holdings, p);
    }
    const struct hr_assignment *old = &holdings->view->map.assignments[p], *assignment = &next->assignments[p];
    if (!hr_assignment_is_moving(assignment) || assignment->epoch != old->epoch) {
        bool is_known = hr_assignment_is_moving(assignment) && next->version == holdings->view->map.version + 1;
        holdings->prior_epochs[p] = is_known ? old->epoch : 0;
    }
    holdings->has_copy[p] &= cluster_id == next->cluster_id && !(part & (HR_PART_HOLDS | HR_PART_DROPPED));
    set_part(holdings, p, part);
}

bool hr_holdings_has_missed(const struct hr_holdings *holdings, const struct hr_partition_map *next, uint32_t p)
{
    const struct hr_view *view = holdings->view;
    const struct hr_assignment *old = &view->map.assignments[p], *assignment = &next->assignments[p];
    const bool is_next_failover = next->version == view->map.version + 1 && next->evicted != 0;
    const bool is_kept = (hr_assignment_first_holder(old) == view->self || hr_holdings_has(holdings, p)) &&
                         (assignment->epoch == old->epoch || assignment->epoch == (uint32_t)view->map.version + 1);
    return hr_limiter_estimates(holdings->limiters[0])->has_crashed && next->cluster_id == view->map.cluster_id &&
           id_of(next, hr_assignment_first_holder(assignment)) == view->self_id && !is_kept && !is_next_failover;
}

void hr_holdings_restore(struct hr_holdings *holdings, uint32_t p, bool was_held)
{
    const struct hr_view *view = holdings->view;
    const struct hr_assignment *assignment = &view->map.assignments[p];
    bool holds = was_held || (assignment->owner == view->self && !hr_assignment_is_moving(assignment));
    set_part(holdings, p, holds ? HR_PART_HOLDS : hr_assignment_has_role(assignment, view->self) ? 0 : HR_PART_DROPPED);
}

void hr_holdings_forget(struct hr_holdings *holdings)
{
    memset(holdings->parts, 0, sizeof(holdings->parts));
    memset(holdings->has_copy, 0, sizeof(holdings->has_copy));
    memset(holdings->lone_copies, 0, sizeof(holdings->lone_copies));
    holdings->held = holdings->dropped = 0;
}

/* --- transfers --- */

void hr_holdings_give(struct hr_holdings *holdings, uint32_t p)
{
    hr_assert(holdings->view->map.assignments[p].source == holdings->view->self);
    hr_assert(!(holdings->parts[p] & HR_PART_GIVEN));
    hr_assert(!hr_holdings_is_open(holdings, p));
    holdings->has_copy[p] |= hr_holdings_has(holdings, p);
    holdings->given += hr_holdings_has(holdings, p);
    set_part(holdings, p,
             (uint8_t)((holdings->parts[p] & ~(HR_PART_HOLDS | HR_PART_FROZEN | HR_PART_COPIED)) | HR_PART_GIVEN));
}

void hr_holdings_take(struct hr_holdings *holdings, uint32_t p, bool is_incomplete, hr_ns now)
{
    hr_assert(holdings->view->map.assignments[p].owner == holdings->view->self);
    hr_assert(!hr_holdings_has(holdings, p));
    set_part(holdings, p, HR_PART_HOLDS);
    if (is_incomplete) {
        hr_holdings_take_over(holdings, p, now);
    } else {
        hr_limiter_range_accept(hr_holdings_limiter(holdings, p), hr_partition_range(p), now);
    }
    if (is_incomplete || holdings->view->map.assignments[p].mode == HR_SOURCE_COPY) {
        open_failover(holdings, p);
    }
    holdings->has_copy[p] = false;
    holdings->arrived_by[p] = now + 1;
    holdings->taken++;
}

bool hr_holdings_drop(struct hr_holdings *holdings, uint32_t p, struct hr_now now)
{
    hr_assert(!hr_assignment_has_role(&holdings->view->map.assignments[p], holdings->view->self));
    bool is_dropped = hr_limiter_range_drop(hr_holdings_limiter(holdings, p), hr_partition_range(p), now);
    if (is_dropped) {
        set_part(holdings, p, 0);
    }
    return is_dropped;
}

/* --- who holds what --- */

void hr_holdings_locate(struct hr_holdings *holdings)
{
    const struct hr_view *view = holdings->view;
    for (uint32_t p = 0; p < HR_PARTITIONS; p++) {
        uint8_t first = hr_assignment_first_holder(&view->map.assignments[p]);
        holdings->holders[p] = first == view->self ? view->map.assignments[p].owner : first;
    }
    for (uint32_t i = 0; i < view->peer_count; i++) {
        hr_holdings_note_report(holdings, &view->peers[i]);
    }
}

void hr_holdings_note_report(struct hr_holdings *holdings, const struct hr_peer *peer)
{
    if (!peer->has_held || peer->node == HR_NODE_NONE || !hr_view_is_shared(holdings->view, peer)) {
        return;
    }
    for (uint32_t p = 0; p < HR_PARTITIONS; p++) {
        if (hr_partition_set_has(peer->held, p) && holdings->view->map.assignments[p].owner == peer->node) {
            holdings->holders[p] = peer->node;
        }
    }
}

/* After a silence the owner copies everything again, which takes a while. */
static bool is_copy_current(const struct hr_holdings *holdings, uint32_t p, hr_ns now)
{
    const struct hr_peer *owner = hr_view_peer(holdings->view, holdings->view->map.assignments[p].owner);
    return (holdings->parts[p] & HR_PART_WHOLE) && owner != NULL && hr_peer_is_in_contact(owner, now) &&
           now - owner->contact_since >= HR_HEARD_NS;
}

bool hr_holdings_report(const struct hr_holdings *holdings, uint8_t ret_held[HR_PARTITION_SET_BYTES], hr_ns now)
{
    const struct hr_view *view = holdings->view;
    bool is_named = false;
    if (view->self == HR_NODE_NONE || !view->is_any_moving) {
        return false;
    }
    memset(ret_held, 0, HR_PARTITION_SET_BYTES);
    for (uint32_t p = 0; p < HR_PARTITIONS; p++) {
        const struct hr_assignment *assignment = &view->map.assignments[p];
        bool is_owner = assignment->owner == view->self && assignment->source != HR_NODE_NONE;
        if (is_owner || hr_assignment_next_standby(assignment) == view->self) {
            is_named = true;
            hr_partition_set_add(ret_held, p,
                                 is_owner ? hr_holdings_has(holdings, p) : is_copy_current(holdings, p, now));
        }
    }
    return is_named;
}

bool hr_holdings_would_fit_all(const struct hr_holdings *holdings)
{
    uint32_t present[HR_WORKERS_MAX] = {0}, all[HR_WORKERS_MAX] = {0};
    for (uint32_t p = 0; p < HR_PARTITIONS; p++) {
        const uint32_t worker = hr_slice_of(p, holdings->worker_count);
        present[worker] += hr_holdings_has(holdings, p) || holdings->has_copy[p];
        all[worker]++;
    }
    bool fits = true;
    for (uint32_t worker = 0; worker < holdings->worker_count; worker++) {
        fits &= present[worker] > 0 && hr_limiter_would_fit(holdings->limiters[worker], present[worker], all[worker]);
    }
    return fits;
}
