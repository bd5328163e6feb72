#include "region/view/succession.h"

static bool is_handed_over(const struct hr_assignment *assignment)
{
    return hr_assignment_is_moving(assignment) && assignment->mode == HR_SOURCE_HOLDS;
}

/* For the epoch that directly follows `old`. Only the owner of a move knows that nothing has arrived, so no other
 * accepts a source that may have given. An owner that was to continue from a copy needed no source at all. */
static struct hr_predecessors predecessors_after(struct hr_predecessors before, const struct hr_assignment *old,
                                                 bool is_same_owner)
{
    if (is_same_owner) {
        return before;
    }
    if (!hr_assignment_is_moving(old)) {
        return (struct hr_predecessors){{old->epoch, old->epoch | HR_SUCCESSION_MAY_HAVE_GIVEN}};
    }
    return (struct hr_predecessors){{old->epoch, is_handed_over(old) ? before.names[0] : 0}};
}

/* True if no map lies between the current one and the one that began `epoch`. A forced map skips versions. It follows
 * the map of its members, or else it is of another timeline. */
static bool is_next_epoch(const struct hr_view *view, const struct hr_partition_map *next, uint32_t epoch)
{
    const bool is_forced =
        hr_map_era(next->version) == hr_map_era(view->map.version) + 1 && next->version % HR_MAP_FORCED_STEP == 0;
    return is_forced && hr_partition_map_find(next, view->self_id) != HR_NODE_NONE
               ? epoch == (uint32_t)next->version
               : epoch == (uint32_t)view->map.version + 1;
}

void hr_succession_adopt(struct hr_succession *succession, const struct hr_holdings *holdings,
                         const struct hr_partition_map *next, uint32_t p, struct hr_succession_change change)
{
    const struct hr_view *view = holdings->view;
    const struct hr_assignment *old = &view->map.assignments[p], *new = &next->assignments[p];
    const bool was_owner = old->owner == view->self, is_owner = next->members[new->owner] == view->self_id;
    if (view->map.cluster_id != next->cluster_id ||
        hr_map_timeline(view->map.version) != hr_map_timeline(next->version)) {
        *succession = (struct hr_succession){.own_since = is_owner || change.will_hold ? new->epoch : 0};
        return;
    }
    const bool holds = hr_holdings_has(holdings, p), is_same_epoch = old->epoch == new->epoch;
    const bool follows = is_next_epoch(view, next, new->epoch);
    if (!is_same_epoch) {
        const bool is_same_owner = view->map.members[old->owner] == next->members[new->owner];
        succession->predecessors =
            follows ? predecessors_after(succession->predecessors, old, is_same_owner) : (struct hr_predecessors){{0}};
    }
    if (!change.was_merging && was_owner) {
        succession->own_name = old->epoch;
    } else if (!change.was_merging && !holds && succession->own_name != 0) {
        succession->own_name |= HR_SUCCESSION_MAY_HAVE_GIVEN;
    }
    const bool continues = (holds && change.will_hold) || (was_owner && is_owner && (is_same_epoch || follows)) ||
                           (is_same_epoch && is_handed_over(new));
    if (!continues && (is_owner || !change.will_merge)) {
        succession->own_since = is_owner ? new->epoch : 0;
    }
    succession->is_pinned = change.will_hold && !is_owner && (is_same_epoch ? succession->is_pinned : change.pins);
}

struct hr_succession hr_succession_of_map(const struct hr_view *view, uint32_t p)
{
    const struct hr_assignment *assignment = &view->map.assignments[p];
    const bool is_own =
        assignment->owner == view->self || (is_handed_over(assignment) && assignment->source == view->self);
    return (struct hr_succession){.own_since = is_own ? assignment->epoch : 0};
}
