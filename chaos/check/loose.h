/* The invariants of loose caps. Each counter has two models of the usage of all regions together (model.h):
 *
 *   certain   what owners admitted. A region must have counted it, except what other regions admitted in the last tick
 *             and delay, and less than capacity / (8 x regions) from each of them for 5 s (`loose-bounded`).
 *   possible  everything that may have been charged. No region may count more (`loose-serves`).
 *
 * Admissions, denials and the `remaining` of peeks are all checked, so usage that is lost or counted twice shows long
 * before a limit is reached.
 *
 * During an outage, new usage may be unknown to other regions and may count 1 / w times, where w is the smallest share
 * of a region, unless single nodes or one whole region only stop cleanly. The exception is a clean cut that the regions
 * have noticed: with `on_partition: share` the overshoot must stop growing, and with `observed` it must stay within the
 * bound for the regions' known fractions. With `observed`, nothing may ever be presumed for a counter of one region,
 * or for a bucket that has stayed within 85 % of its capacity. A denial by presumed usage must be marked. After the
 * outage, quotas and windows must again count everything that their durability keeps.
 *
 * A cut that a third region can bridge is no outage once the relay works: reports only take twice the delay. Until then
 * they may be missing, but nothing may be presumed. In any other cut, a quota counts a side's usage by that side's
 * share, and the usage of other sides at most once.
 *
 * A run may promise that urgent reports arrive in time although its links are congested. Then no region may admit a
 * request of a quota that was spent longer ago than that, so the overshoot is at most what they admit meanwhile.
 *
 * A `charge` is usage. After a refund or reset nothing is certain until all regions must have heard of it; from then on
 * they must have given the units of a quota back.
 *
 * Thread: one at a time. Memory: heap. Time: since the run began. */
#ifndef HR_CHAOS_CHECK_LOOSE_H
#define HR_CHAOS_CHECK_LOOSE_H

#include "chaos/check/bounds.h"
#include "chaos/world/place.h"

enum hr_loose_links {
    HR_LOOSE_UNRELIABLE, /* start-up, or any fault that can hold up a report, and the recovery from it */
    HR_LOOSE_CUT,        /* regions are healthy, and have noticed that they are cut off from each other */
    HR_LOOSE_CONNECTED,  /* directly, or through a relay */
};

/* The state of the cluster. An outage lasts as long as links are not HR_LOOSE_CONNECTED. */
struct hr_loose_condition {
    enum hr_loose_links links;
    uint32_t failovers;                /* crashes and takeovers in this outage */
    bool may_lose_all;                 /* an owner and its standby may both have failed in this outage */
    bool is_in_contact;                /* no region is silent to another */
    bool is_relayed;                   /* reports may pass through a third region */
    bool has_sides;                    /* the regions of a cut have agreed on `sides` */
    uint8_t sides[HR_SIM_REGIONS_MAX]; /* of each region, a bit for each that has the same contacts */
    hr_ns clock_min;                   /* the earliest time that any node may go by now */
    hr_ns clock_max;                   /* the latest that one may ever have gone by */
    hr_ns urgent_ns; /* all regions deny a spent quota after this time, in an outage too; 0: not promised */
    uint32_t weights[HR_SIM_REGIONS_MAX];
};

enum hr_loose_event {
    HR_LOOSE_SENT,
    HR_LOOSE_DECIDED,
    HR_LOOSE_REPEATED, /* an earlier answer again, which cost nothing */
    HR_LOOSE_LOST,     /* an error or no answer: its cost is unknown */
    HR_LOOSE_PEEKED,
    HR_LOOSE_SHED, /* refused for overload, which costs nothing */
};

struct hr_loose_checker;

/* Borrows both. NULL: no memory. */
struct hr_loose_checker *hr_loose_checker_new(const struct hr_key_space *space, struct hr_checker *checker,
                                              uint32_t regions);
void hr_loose_checker_free(struct hr_loose_checker *loose);

/* To be called before each event, and whenever a fault begins or ends. */
void hr_loose_checker_update(struct hr_loose_checker *loose, const struct hr_loose_condition *condition, hr_ns at);

/* The decision is read for DECIDED and PEEKED only. HR_E_MEMORY, of this call or an earlier update. */
HR_MUST enum hr_err hr_loose_checker_note(struct hr_loose_checker *loose, enum hr_loose_event event,
                                          const struct hr_bounds_query *query,
                                          const struct hr_response_decision *decision);

/* The release of a concurrency lease is being sent. */
void hr_loose_checker_release(struct hr_loose_checker *loose, const struct hr_shape *shape, struct hr_id128 lease);

#endif
