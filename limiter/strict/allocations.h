/* Allocations: access to a limiter's allocations (allocation.h) for the code that moves shares between regions.
 *
 * Thread: the limiter's. Pure. `number` is hr_cap.number. */
#ifndef HR_LIMITER_STRICT_ALLOCATIONS_H
#define HR_LIMITER_STRICT_ALLOCATIONS_H

#include <stdint.h>

#include "base/hash.h"
#include "base/units.h"
#include "limiter/limiter.h"
#include "limiter/persist/range.h"
#include "limiter/strict/allocation.h"

/* The backend is called within decisions. Of the limiter's functions it may call only those in this header. */
void hr_limiter_set_allocation_backend(struct hr_limiter *limiter, struct hr_allocation_backend backend);

/* Marks all allocations as outdated: each is sized again before it is spent. */
void hr_limiter_invalidate_allocations(struct hr_limiter *limiter);

/* The current window of a limit. All 0 if it has no windows or does not exist. */
struct hr_allocation_window hr_limiter_window(struct hr_limiter *limiter, uint32_t number, struct hr_now now);

/* The first returns the usage of a guard's counter, and the second puts it into the guard's escrow. */
uint64_t hr_limiter_guard_used(struct hr_limiter *limiter, struct hr_id128 id, uint32_t number, struct hr_now now);
void hr_limiter_update_guard(struct hr_limiter *limiter, struct hr_id128 id, uint32_t number, struct hr_now now);

/* Visits the counters of a range that have a guard, whether that is cached or not. */
typedef void hr_guard_visit(void *context, struct hr_id128 id, uint32_t number);
void hr_limiter_visit_guards(struct hr_limiter *limiter, struct hr_range range, hr_guard_visit *visit, void *context);

/* Pops the notice queue. False if it is empty. */
bool hr_limiter_next_notice(struct hr_limiter *limiter, struct hr_id128 *ret_id, uint32_t *ret_number);

/* The first returns NULL if the allocation is not cached. The second creates it if need be, and marks it as sized; it
 * returns NULL if no loaded limit has that number, or the pool is full. The pointer is valid while is_promoted is set.
 */
struct hr_allocation *hr_limiter_find_allocation(struct hr_limiter *limiter, struct hr_id128 id, uint32_t number);
struct hr_allocation *hr_limiter_allocation(struct hr_limiter *limiter, struct hr_id128 id, uint32_t number,
                                            struct hr_now now);

/* Iterates over a group. Pass NULL to start; returns NULL at the end. */
struct hr_allocation *hr_limiter_next_in_group(struct hr_limiter *limiter, uint32_t group,
                                               const struct hr_allocation *after);

/* Evicts allocations until `count` slots are free, as far as the backend can save them. The backend must not call
 * this. */
void hr_limiter_evict_allocations(struct hr_limiter *limiter, uint32_t count, struct hr_now now);

/* Iterates over the promoted counters of a limit; *cursor starts at 0. False at the end. O(allocations). */
bool hr_limiter_next_allocation(const struct hr_limiter *limiter, uint32_t number, uint32_t *cursor,
                                struct hr_id128 *ret_id);

/* Finds the next cap number, from *cursor (0 at first), of the limits that recent loads have deleted. */
bool hr_limiter_next_deleted_cap(const struct hr_limiter *limiter, uint32_t *cursor, uint32_t *ret_number);

/* The cap of a loaded limit. Its number is 0 if the limit has no allocations. */
const struct hr_cap *hr_limiter_cap(const struct hr_limiter *limiter, uint32_t limit);

/* Visits the next allocations, and frees the idle ones. */
void hr_limiter_sweep_allocations(struct hr_limiter *limiter, uint32_t allocations, struct hr_now now);

#endif
