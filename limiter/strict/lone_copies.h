/* Standby copies of lone counters (lone.h). A strict cap must hold through a failover, so a standby that is short of
 * memory keeps these copies while it drops the others (region/transfer/shedding.h).
 *
 * Thread: the limiter's. Pure. */
#ifndef HR_LIMITER_STRICT_LONE_COPIES_H
#define HR_LIMITER_STRICT_LONE_COPIES_H

#include "limiter/persist/range.h"
#include "limiter/persist/receive.h"

/* True if some limit in force has lone counters. O(limits). */
bool hr_lone_is_in_use(const struct hr_limiter *limiter);

bool hr_lone_is_in_range(const struct hr_limiter *limiter, struct hr_range range);

/* True for a lone counter, or one of its leases. */
bool hr_lone_is_arrival(const struct hr_limiter *limiter, const struct hr_arrival *arrival);

#endif
