/* Quota: Q in each calendar period of a time zone, on the wall clock.
 *
 * A counter knows its period by number (calendar.h) and only ever moves to a later one: a wall clock that steps back
 * finds the period it left still spent. The current period of a limit is worked out once and kept (struct
 * hr_quota_clock), for it changes at most once an hour while requests come by the million.
 *
 * Thread: the caller's. Pure. Conditions as in algorithm.h; the wall time lies in [0, HR_TIME_NS_MAX]. */
#ifndef HR_LIMITER_ALGORITHM_QUOTA_H
#define HR_LIMITER_ALGORITHM_QUOTA_H

#include <stdbool.h>
#include <stdint.h>

#include "base/units.h"
#include "limiter/calendar/calendar.h"
#include "limiter/policy/limit.h"

struct hr_quota {
    int64_t period; /* number */
    uint64_t used;  /* at most HR_COST_MAX */
    int64_t recent; /* change of `used` since the counter was restored or failed over; not stored (persist/merge.h) */
};

/* What a limit remembers of its calendar. Zero-filled at first. */
struct hr_quota_clock {
    struct hr_period current; /* the period that the wall clock showed last */
    int64_t floor;            /* counters of periods before this one were forgotten: no new one may enter those */
    bool has_floor;
    uint8_t anchor_day;   /* HR_ANCHORED_MONTH: for a counter that is told no other, 1 to 31 */
    bool is_anchor_fixed; /* ... and for all counters */
};

/* Brings the clock to the period that holds wall. */
void hr_quota_clock_set(struct hr_quota_clock *clock, const struct hr_rule *rule, struct hr_wall wall);

/* Says that a counter is about to be forgotten: a wall clock that steps back must not reopen the periods it went
 * through. */
void hr_quota_clock_forget(struct hr_quota_clock *clock, const struct hr_rule *rule, const struct hr_quota *quota);

/* For HR_ANCHORED_MONTH, before advance: makes the counter's month end before that day, with what it has spent. Day 0
 * keeps the counter's own. */
void hr_quota_set_anchor(struct hr_quota *quota, const struct hr_quota_clock *clock, uint8_t day);

/* The anchor day in the number of an anchored month. */
uint8_t hr_quota_anchor_of(int64_t period);

/* Is the counter in the period that the clock shows, so that advance would leave it as it is? */
bool hr_quota_is_current(const struct hr_quota *quota, const struct hr_rule *rule, const struct hr_quota_clock *clock);

/* These two require that, or a counter that has been advanced. */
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

/* Both limits have one calendar: a period's number says the same under either. */
#define HR_PERIOD_SAME INT64_MIN

#endif
