/* Standby copies of lone counters (lone.h). A strict cap must hold through a failover, so a standby that is short of
 * memory keeps these copies while it drops the others (region/transfer/shedding.h).
 *
 * If even they found no room, the node that takes over leaves a mark on the partition, in the table that reaches all
 * nodes (memory/estimates.h). Strict caps then refuse the partition's keys until the former owner has merged its
 * counters, or what it had admitted no longer counts.
 *
 * Thread: the limiter's. Pure. */
#ifndef HR_LIMITER_STRICT_LONE_COPIES_H
#define HR_LIMITER_STRICT_LONE_COPIES_H

#include "limiter/persist/range.h"
#include "limiter/persist/receive.h"

struct hr_resolved;
struct hr_version;

/* True if some limit in force has lone counters. O(limits). */
bool hr_lone_is_in_use(const struct hr_limiter *limiter);

bool hr_lone_is_in_range(const struct hr_limiter *limiter, struct hr_range range);

/* True for a lone counter, or one of its leases. */
bool hr_lone_is_arrival(const struct hr_limiter *limiter, const struct hr_arrival *arrival);

/* Call at the failover of a partition whose lone counters were not all copied. Other workers must be paused. */
void hr_lone_mark_uncopied(struct hr_limiter *limiter, uint32_t partition);

/* True for a lone counter whose count may be missing for that reason. It may have a cell, since charges are booked. */
bool hr_lone_is_uncopied(const struct hr_limiter *limiter, const struct hr_version *version, struct hr_id128 counter);

/* True if there may be such counters in any partition. O(partitions). */
bool hr_lone_has_uncopied(const struct hr_limiter *limiter);

/* False if a check would charge such a counter. It counts the refusal. */
bool hr_lone_permits_admission(struct hr_limiter *limiter, const struct hr_resolved *resolved);

#endif
