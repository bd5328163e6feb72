/* Calendar periods: the hour, day, week, month or year of a time zone that contains an instant, or a lifetime.
 *
 * A period has an extent in Unix seconds, and a number that is the same on every node:
 *   day    days since 1970-01-01 in local dates          week  Mondays: floor((day + 3) / 7)
 *   month  year * 12 + month - 1                         year  the year
 *   hour   the Unix second at which it begins (a repeated hour is a separate period)
 *   lifetime  1. It contains every instant (base/units.h), and its end still fits in nanoseconds
 * A day, week, month or year begins at the first instant whose local time is at or past its local midnight. If daylight
 * saving skips midnight, that is the transition. If midnight occurs twice, it is the first occurrence. A date that a
 * zone skipped is an empty period. An hour begins when the local clock shows a full hour or jumps into another hour; a
 * jump within an hour makes it longer or shorter. So in every zone, periods have no gaps and do not overlap.
 *
 * Thread: any. Memory: none. Pure. */
#ifndef HR_LIMITER_CALENDAR_CALENDAR_H
#define HR_LIMITER_CALENDAR_CALENDAR_H

#include <stdint.h>

#include "limiter/calendar/zone.h"

/* Stored: never renumbered. */
enum hr_calendar_unit {
    HR_HOUR,
    HR_DAY,
    HR_WEEK,
    HR_MONTH,
    HR_YEAR,
    HR_ANCHORED_MONTH, /* internal; see HR_ANCHORS */
    HR_LIFETIME,       /* one period that never ends */
    HR_ANCHORED_WEEK,  /* internal, like HR_ANCHORED_MONTH */
    HR_CALENDAR_UNITS,
};

/* An anchored month or week begins on an anchor day, which may differ between counters. Its number is its last day's
 * number x HR_ANCHORS + the anchor day. For these units hr_period_at returns a single day, with anchor 0. As with the
 * other units, a period is then over when its number is below the current period's. */
#define HR_ANCHORS 32

static inline bool hr_unit_is_anchored(enum hr_calendar_unit unit)
{
    return unit == HR_ANCHORED_MONTH || unit == HR_ANCHORED_WEEK;
}

/* The number of the anchored month that contains `day`. The anchor is 1 to 31; a shorter month uses its last day. */
int64_t hr_anchored_month(int64_t day, uint8_t anchor);

/* The same for a week. The anchor is 1 (Monday) to 7. */
int64_t hr_anchored_week(int64_t day, uint8_t anchor);

struct hr_period {
    int64_t number;
    int64_t begin_s; /* Unix seconds, first second of the period */
    int64_t end_s;   /* first second after it */
};

/* The period that contains at_s (Unix seconds, 0 to HR_TIME_NS_MAX / 10^9). zone NULL is UTC. O(log transitions). */
struct hr_period hr_period_at(const struct hr_zone *zone, enum hr_calendar_unit unit, int64_t at_s);

/* The period with a number that hr_period_at has returned. For hours, the one that begins at that second. */
struct hr_period hr_period_numbered(const struct hr_zone *zone, enum hr_calendar_unit unit, int64_t number);

#endif
