/* Strict: the steps of a decision for a counter under a strict global cap. For the limiter's own files. */
#ifndef HR_LIMITER_STRICT_STRICT_H
#define HR_LIMITER_STRICT_STRICT_H

#include "limiter/limiter_state.h"

/* Finds the allocations of those that have one, from the first again after a sweep, for that may have freed some. */
HR_MUST enum hr_err hr_strict_find(struct hr_limiter *limiter, struct hr_now now);

/* Brings an allocation to now, has it priced where it must be, and sees whether it has room for what is asked: the
 * counter's own word, if it has one, is there already. */
void hr_strict_judge(struct hr_limiter *limiter, struct hr_touched *touched, uint64_t cost, bool asks,
                     const struct hr_context *context);

/* Is it for want of share that the counter denies? Not where the cost is above the whole cap, nor where the region's
 * own count says no. */
bool hr_strict_wants_share(const struct hr_touched *touched, uint64_t cost, const struct hr_context *context);

/* HR_E_PENDING: a counter is about to spend more than its log covers; the write is on its way. HR_E_FULL: there is no
 * room for it; one in shadow is left uncharged instead. */
HR_MUST enum hr_err hr_strict_await_logs(struct hr_limiter *limiter, const struct hr_context *context);

void hr_strict_charge(const struct hr_touched *touched, uint64_t cost, const struct hr_context *context);

void hr_strict_report(const struct hr_touched *touched, const struct hr_context *context, struct hr_row *row);

/* False: there was nothing to give back, or it is not the allocation's to give. */
bool hr_strict_refund(const struct hr_touched *touched, uint64_t cost, const struct hr_context *context);

#endif
