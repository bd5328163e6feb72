/* Incidents: when, where and why a region's usage may have become inexact
 * (docs/internals/adr/0072-incidents.md).
 *
 * They are entries of the table of marks (limiter/signal/marks.h), so they are stored and reach all nodes. For each
 * region and cause, the last HR_INCIDENTS_KEPT are kept one by one, and the older ones as their sum. Two nodes that add
 * an incident at the same moment give it the same number. The result then spans both. Time is dropped only from a
 * list that is behind another by more than half of HR_INCIDENTS_KEPT.
 *
 * Thread: that of the table. Pure. */
#ifndef HR_LIMITER_MEMORY_INCIDENTS_H
#define HR_LIMITER_MEMORY_INCIDENTS_H

#include "limiter/decision.h"
#include "limiter/signal/marks.h"

#define HR_INCIDENTS_KEPT 32U

/* Stored: never renumbered. */
enum hr_cause {
    /* Brief, for all counters of the region. */
    HR_CAUSE_CRASH,
    HR_CAUSE_FAILOVER, /* or any other eviction; it lasts until the node is back */
    /* Brief, for the counters that are marked. */
    HR_CAUSE_LOST_REQUEST, /* a request may have been counted twice, or not at all */
    HR_CAUSE_LATE_CHANGE,  /* the order of a change and a reset, a merge or the end of a period is not known */
    /* Losses. */
    HR_CAUSE_LOST_STORE,
    HR_CAUSE_DAMAGED_STORE,
    HR_CAUSE_RESTORE,
    HR_CAUSE_UNMERGED, /* the counters of a former owner did not arrive */
    HR_CAUSE_FULL_MEMORY,
    HR_CAUSE_MEMORY_LIMIT, /* a quota with `durability: memory` has lost its owner */
    HR_CAUSE_CHANGED_LIMIT,
    HR_CAUSE_CHANGED_REGIONS,
    HR_CAUSE_EARLIER_RELEASE, /* a fault under a release that has no classes of marks, or beside a node of one */
    /* Brief, for all counters of the region whose period begins or ends during it. */
    HR_CAUSE_CLOCK_STEP, /* a step of the clocks was held, and then followed */
    HR_CAUSES,
};

const char *hr_cause_name(enum hr_cause cause);

static inline enum hr_accuracy hr_cause_class(enum hr_cause cause)
{
    return cause <= HR_CAUSE_LATE_CHANGE || cause == HR_CAUSE_CLOCK_STEP ? HR_ACCURACY_BRIEF : HR_ACCURACY_LOSS;
}

/* Times are Unix seconds, and both ends belong to it. */
struct hr_incident {
    enum hr_cause cause;
    uint32_t node; /* hr_incident_node; 0: it is not known, or this is a sum */
    int64_t start_s, end_s;
    /* Only when it is read: */
    bool is_sum;      /* of the older incidents, from the first start to the last end */
    uint32_t count;   /* of incidents */
    int64_t length_s; /* of all of them together */
};

static inline uint32_t hr_incident_node(uint64_t member)
{
    return (uint32_t)(member >> 32);
}

/* Extends an incident of that cause and node that it touches, or else adds one. `region` is as in hr_estimates. */
void hr_incidents_add(struct hr_marks *marks, uint64_t region, struct hr_incident incident);

/* Finds the next incident of the cause: the latest first, and the sum last. *cursor is 0 at first. False: there is
 * none. */
bool hr_incidents_next(const struct hr_marks *marks, uint64_t region, enum hr_cause cause, uint32_t *cursor,
                       struct hr_incident *ret_incident);

#endif
