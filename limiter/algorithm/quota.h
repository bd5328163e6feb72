/* Quota: Q units in each calendar period of a time zone, on the wall clock.
 *
 * A counter stores the number of its period (calendar/calendar.h) and only moves forward, so a wall clock that steps
 * back does not reopen a spent period. A limit's current period changes at most once an hour, and is cached in struct
 * hr_quota_clock. A lifetime is a period like the others, except that the time until its end is HR_NEVER_MS.
 *
 * Thread: the caller's. Pure. Preconditions as in algorithm.h; the wall time lies in [0, HR_TIME_NS_MAX]. */
#ifndef HR_LIMITER_ALGORITHM_QUOTA_H
#define HR_LIMITER_ALGORITHM_QUOTA_H

#include <stdint.h>

#include "base/hash.h"
#include "base/units.h"
#include "limiter/calendar/calendar.h"
#include "limiter/policy/limit.h"

struct hr_quota {
    int64_t period; /* the period's number */
    uint64_t used;  /* at most HR_COST_MAX */
    int64_t recent; /* change of `used` since the counter was restored or failed over; not stored (persist/merge.h) */
};

/* The calendar state of one limit. Initially zero-filled. */
struct hr_quota_clock {
    struct hr_period current; /* the period of the last wall time seen */
    int64_t floor;            /* counters of earlier periods were dropped, so new counters start here or later */
    bool has_floor;
    uint8_t anchor_day;   /* of an anchored unit: the default anchor day */
    bool is_anchor_fixed; /* anchor_day applies to all counters */
    bool is_weekly;       /* anchor days are weekdays */

    /* Of a dormant counter's zone only the id is known, and the digest in its rule. The clock then runs as
     * in the last zone of the world, so that no period ends early. */
    bool is_zone_absent;
    uint32_t absent_zone_id;
    uint64_t absent_zone_digest; /* of a version that has left, whose rule must not change (persist/dormant.h) */
};

/* Sets the clock to the period that contains `wall`. */
void hr_quota_clock_set(struct hr_quota_clock *clock, const struct hr_rule *rule, struct hr_wall wall);

/* Call before a counter is dropped. Raises the floor, so that a wall clock that steps back cannot reopen its
 * periods. */
void hr_quota_clock_forget(struct hr_quota_clock *clock, const struct hr_rule *rule, const struct hr_quota *quota);

/* For an anchored unit, before advance: sets the counter's anchor day, and keeps what it has spent. Day 0 keeps the
 * counter's anchor day. */
void hr_quota_set_anchor(struct hr_quota *quota, const struct hr_quota_clock *clock, uint8_t day);

/* Extracts the anchor day from the number of an anchored month or week. */
uint8_t hr_quota_anchor_of(int64_t period);

/* True if a counter of this period counts as untouched. */
bool hr_quota_is_over(const struct hr_quota_clock *clock, int64_t period);

/* The number of the period that contains at_s, for a counter with this anchor day; and of the one after `period`. */
int64_t hr_quota_period_at(const struct hr_rule *rule, uint8_t anchor_day, int64_t at_s);
int64_t hr_quota_next_period(const struct hr_quota_clock *clock, const struct hr_rule *rule, int64_t period);

/* The id under which a counter's previous period is kept (memory/previous.h). It has the counter's place in the table,
 * and 48 bits by which it is recognized in any record or report. The result is stored, so it must never change. */
static inline struct hr_id128 hr_previous_id(struct hr_id128 id)
{
    const uint64_t mask = UINT64_C(0xffffffffffff), tag = UINT64_C(0x6265666f7265);
    return (struct hr_id128){id.hi, (id.lo & ~mask) | ((id.hi ^ tag) & mask)};
}

static inline bool hr_id_is_previous(struct hr_id128 id)
{
    return hr_previous_id(id).lo == id.lo;
}

/* True if the counter is in the clock's period, so that advance would not change it. */
bool hr_quota_is_current(const struct hr_quota *quota, const struct hr_rule *rule, const struct hr_quota_clock *clock);

/* These two need a counter that is current or has been advanced. */
static inline uint64_t hr_quota_remaining(const struct hr_quota *quota, const struct hr_rule *rule)
{
    return quota->used < rule->capacity ? rule->capacity - quota->used : 0;
}

static inline void hr_quota_take(struct hr_quota *quota, uint64_t cost)
{
    quota->used += cost;
    quota->recent += (int64_t)cost;
}

/* Rounded up. */
int64_t hr_quota_ms_until_end(struct hr_period period, struct hr_wall wall);

/* As to_period of hr_state_adopt: both rules have the same calendar, so period numbers stay valid. */
#define HR_PERIOD_SAME INT64_MIN

#endif
