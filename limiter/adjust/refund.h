/* Refund: returns a cost to one counter, except for the part that has already drained or expired.
 *
 *   fixed window, quota   nothing, if the charge was in an earlier window or period
 *   sliding window        to the window that had the charge, while that still counts
 *   sliding log           from the entry nearest to the time of the charge, while that is in the log
 *   buckets               at most a full bucket (or the cost, if that is more) less what has refilled since
 *
 * A bucket does not record whether it was full in between, so it trusts the caller for as long as a refill takes.
 * Private to the limiter. */
#ifndef HR_LIMITER_ADJUST_REFUND_H
#define HR_LIMITER_ADJUST_REFUND_H

#include "limiter/memory/cell.h"
#include "limiter/resolved.h"

/* The counter is open, and selected in the context. age_ns 0: refunds the newest units. False: nothing was refunded. */
bool hr_refund_counter(struct hr_limiter *limiter, struct hr_touched *touched, hr_ns age_ns,
                       const struct hr_context *context);

/* Before the refund: the units of it that a loose counter does not have in this region. */
uint64_t hr_refund_excess(struct hr_limiter *limiter, const struct hr_touched *touched, hr_ns age_ns,
                          const struct hr_context *context);

/* The same for any quota; 0 for other algorithms, whose units expire too soon to wait for. */
uint64_t hr_refund_uncovered(struct hr_limiter *limiter, const struct hr_touched *touched, hr_ns age_ns,
                             const struct hr_context *context);

#endif
