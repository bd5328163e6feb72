/* Regional: the consistency model of a counter that is one cell, and that one owner decides alone. With durability
 * reserved it spends only units that the store knows of (persist/reserve.h). The other models build on this one.
 * decide/model.h describes the operations. Private to the limiter. */
#ifndef HR_LIMITER_REGIONAL_REGIONAL_H
#define HR_LIMITER_REGIONAL_REGIONAL_H

#include "limiter/memory/cell.h"
#include "limiter/resolved.h"

HR_MUST enum hr_err hr_regional_reserve_all(struct hr_limiter *limiter, const struct hr_resolved *resolved,
                                            struct hr_context context);
void hr_regional_charge(struct hr_limiter *limiter, const struct hr_touched *touched, uint64_t serial,
                        const struct hr_context *context, struct hr_row *row);
void hr_regional_book(struct hr_limiter *limiter, struct hr_cell *cell, uint64_t units, enum hr_mode mode,
                      const struct hr_context *context);
void hr_regional_mark(const struct hr_limiter *limiter, const struct hr_touched *touched, struct hr_taken *taken);
bool hr_regional_reset(struct hr_limiter *limiter, const struct hr_version *version, struct hr_id128 id,
                       struct hr_context *context);

/* Returns the cell if its state has changed, otherwise NULL. */
struct hr_cell *hr_regional_undo(struct hr_limiter *limiter, const struct hr_taken *taken, struct hr_context *context,
                                 struct hr_u128 *ret_moved);

unsigned hr_regional_fast_judge(struct hr_limiter *limiter, struct hr_touched *touched, uint64_t cost, hr_ns now);
void hr_regional_fast_charge(struct hr_limiter *limiter, const struct hr_touched *touched, uint64_t cost, hr_ns now);
void hr_regional_fast_report(const struct hr_touched *touched, struct hr_now now, struct hr_row *row);
int64_t hr_regional_fast_retry_ms(const struct hr_touched *touched, uint64_t cost, struct hr_now now);

/* The name of the slot lease that a limit gives the request with this serial (algorithm/lease.h). */
struct hr_id128 hr_regional_lease_name(const struct hr_limiter *limiter, uint64_t serial,
                                       const struct hr_version *version);

/* True for every lease that the fallback has granted, and by chance for one in 65,536 others. */
bool hr_regional_is_fallback_lease(struct hr_id128 lease);

#endif
