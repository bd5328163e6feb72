/* Route: what the router has found out about a request, and the step that follows from it (router.h).
 *
 * The router builds a route from a check's prepared counters or from any request's params. hr_route_step has all rules
 * for choosing the next step, and no side effects.
 *
 * Thread: any. Pure. */
#ifndef HR_REGION_ROUTING_ROUTE_H
#define HR_REGION_ROUTING_ROUTE_H

#include <stdint.h>

#define HR_TRIED_MAX 2U

/* The members that were asked and did not answer in time. They may have executed the request, so the journal asks
 * them later. A forwarded request brings the first with it. Unused entries are 0. */
struct hr_tried {
    uint32_t count;
    uint64_t members[HR_TRIED_MAX];
};

enum hr_route_kind {
    HR_ROUTE_CHECK,
    HR_ROUTE_ADJUSTMENT,   /* any other method that finds its counters by attributes */
    HR_ROUTE_KEY_OR_LEASE, /* it has one counter and no fallback */
};

/* What keeps the shard from deciding a request whose counters are all here. */
enum hr_blocker {
    HR_BLOCKER_NONE,
    HR_BLOCKER_ADOPTION, /* a renewal may have overtaken its lease (region/fallback/journal.h) */
    HR_BLOCKER_HOLDS,    /* it is denied now, but may fit once open holds have ended */
    HR_BLOCKER_COMMIT,   /* only the coordinator can queue it, end its wait, reach its hot counters' owners, or doubt it
                          */
};

/* If the request has an id, its anchor counts as the first counter. */
struct hr_route {
    enum hr_route_kind kind;
    enum hr_blocker blocker;
    bool has_id;
    bool is_forwarded;  /* it came from another member */
    bool may_be_hot;    /* the sender may have routed around hot counters */
    bool is_too_new;    /* an older node of the region does not support this adjustment */
    bool takes_journal; /* a charge or refund that the journal can take whole */
    bool is_moving;     /* a counter is being handed over */
    bool is_passed_on;  /* the sender has just handed the first counter over, and this node has not learnt of it yet */
    bool is_first_lost; /* the first counter's owner is unreachable */
    uint32_t count, here_count;
    uint64_t self;
    uint64_t owner;   /* the first reachable owner, possibly `self`; 0: none */
    uint64_t standby; /* of the first counter, if that is lost and the request has an id; 0: none can be asked */
    struct hr_tried tried;
};

enum hr_step_kind {
    HR_STEP_SERVE,
    HR_STEP_FORWARD,
    HR_STEP_ASK_STANDBY,
    HR_STEP_COORDINATE,
    HR_STEP_JOURNAL, /* the coordinator, without asking any owner */
    HR_STEP_DEFER_FOR_MOVE,
    HR_STEP_DEFER_FOR_ADOPTION,
    HR_STEP_DEFER_FOR_HOLDS,
    HR_STEP_FAIL_NO_OWNER,
    HR_STEP_FAIL_NO_ANCHOR,
    HR_STEP_FAIL_OLDER_NODE,
};

struct hr_step {
    enum hr_step_kind kind;
    uint64_t member; /* FORWARD and ASK_STANDBY: the member to ask. Otherwise 0 */
};

static inline bool hr_route_is_all_here(const struct hr_route *route)
{
    return route->here_count == route->count;
}

struct hr_step hr_route_step(const struct hr_route *route);

#endif
