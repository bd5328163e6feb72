/* Urgency: how much a report can change at its receiver. With n regions, and U units that a region has not been told
 * of:
 *
 *     class    a change                                                a resync
 *     urgent   U >= remaining / n; a reset; strikes; a refund's query
 *     high     U >= remaining / 8n; slots                              at most 1/16 is left; slots; strikes
 *     medium   U >= remaining / 64n                                    at most half is left
 *     low      the rest                                                the rest
 *
 * Refunded units count as spent ones do, so a refund that reopens a limit is urgent. Private to the limiter. */
#ifndef HR_LIMITER_LOOSE_URGENCY_H
#define HR_LIMITER_LOOSE_URGENCY_H

#include "limiter/loose/usage.h"

/* As a number of units: more than any limit has left. */
#define HR_USAGE_UNITS_URGENT UINT32_MAX

/* The least part of what remains that makes a change `high`, as a divisor for each region. */
#define HR_USAGE_HIGH_DIVISOR 8U

/* True if the unreported usage is due on the next tick: it is `high`, or the region has weight 0. */
static inline bool hr_usage_is_significant(const struct hr_usage_counter *counter)
{
    uint64_t unreported = counter->record->unreported;
    uint64_t remaining = hr_usage_excess(counter->version->rule.capacity, counter->level);
    return unreported > 0 && (unreported * HR_USAGE_HIGH_DIVISOR * counter->pool->regions.count >= remaining ||
                              unreported == HR_USAGE_UNITS_URGENT || counter->pool->is_weightless);
}

/* The class of the counter's withheld units, or of its resync if that is higher. A counter that does not know what its
 * receivers lack, as after it was dormant, ranks as a resync. */
enum hr_usage_class hr_usage_class_of(const struct hr_usage_counter *counter);

/* Has a change of so many units reported to these regions on the next tick. */
void hr_usage_report_change(const struct hr_usage_counter *counter, uint8_t regions, uint64_t units);

#endif
