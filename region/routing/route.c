#include "region/routing/route.h"

#include "base/assert.h"

static struct hr_step step_of(enum hr_step_kind kind)
{
    return (struct hr_step){kind, 0};
}

/* A check without an id may have been sent here for a later counter, because its first is hot. */
static bool awaits_move(const struct hr_route *route)
{
    bool is_for_later_counter = route->may_be_hot && !route->has_id && route->here_count > 0;
    return route->is_moving || (route->is_passed_on && !is_for_later_counter);
}

/* A request without an id is coordinated by the first of its owners that it meets. After a silent owner, the origin
 * coordinates one with several counters: a second silent member would end in an error instead of on_unavailable. A
 * request with an id goes to its anchor, unless the origin has tried that already. */
static bool is_for_this_worker(const struct hr_route *route)
{
    bool has_tried = route->tried.count > 0;
    if (route->owner == 0 || route->owner == route->self) {
        return true;
    }
    if (route->here_count > 0) {
        return !route->has_id || (has_tried && route->is_forwarded);
    }
    return !route->has_id && has_tried && !route->is_forwarded && route->count > 1;
}

/* The standby has a copy of the remembered answers and will be the next owner, so it decides a check with an id in
 * place of the anchor's owner. Only the origin asks it. */
static struct hr_step step_of_check(const struct hr_route *route)
{
    bool is_last_resort = route->tried.count == (route->is_forwarded ? 1 : HR_TRIED_MAX);
    if (route->has_id && (route->is_first_lost || is_last_resort)) {
        bool can_ask = route->standby != 0 && !route->is_forwarded && !is_last_resort;
        return can_ask ? (struct hr_step){HR_STEP_ASK_STANDBY, route->standby} : step_of(HR_STEP_COORDINATE);
    }
    if (route->tried.count == HR_TRIED_MAX && route->owner == route->tried.members[1]) {
        return step_of(HR_STEP_COORDINATE);
    }
    return is_for_this_worker(route) ? step_of(HR_STEP_COORDINATE) : (struct hr_step){HR_STEP_FORWARD, route->owner};
}

struct hr_step hr_route_step(const struct hr_route *route)
{
    static const enum hr_step_kind local_steps[] = {
        [HR_BLOCKER_NONE] = HR_STEP_SERVE,
        [HR_BLOCKER_ADOPTION] = HR_STEP_DEFER_FOR_ADOPTION,
        [HR_BLOCKER_HOLDS] = HR_STEP_DEFER_FOR_HOLDS,
        [HR_BLOCKER_COMMIT] = HR_STEP_COORDINATE,
    };
    hr_assert(route->here_count <= route->count);
    hr_assert(route->tried.count <= (route->kind == HR_ROUTE_CHECK && !route->is_forwarded ? HR_TRIED_MAX : 1));
    /* Another node may have carried it out at any of its owners, and a refund cannot always be undone. */
    if (route->takes_journal &&
        (route->tried.count > 0 || (route->has_id && route->is_first_lost && !route->is_moving))) {
        return step_of(HR_STEP_JOURNAL);
    }
    if (hr_route_is_all_here(route)) {
        return step_of(local_steps[route->blocker]);
    }
    if (awaits_move(route)) {
        return step_of(HR_STEP_DEFER_FOR_MOVE);
    }
    if (route->kind == HR_ROUTE_CHECK) {
        return step_of_check(route);
    }
    /* No other node could tell whether the other owners have had this charge or refund already. */
    if (route->kind == HR_ROUTE_ADJUSTMENT && route->has_id && route->is_first_lost) {
        return step_of(HR_STEP_FAIL_NO_ANCHOR);
    }
    if (!is_for_this_worker(route)) {
        return (struct hr_step){HR_STEP_FORWARD, route->owner};
    }
    if (route->kind == HR_ROUTE_KEY_OR_LEASE) {
        return step_of(HR_STEP_FAIL_NO_OWNER);
    }
    return step_of(route->is_too_new ? HR_STEP_FAIL_OLDER_NODE : HR_STEP_COORDINATE);
}
