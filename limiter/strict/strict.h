/* Strict: the steps of a decision for a counter under a strict global cap. Internal to the limiter. */
#ifndef HR_LIMITER_STRICT_STRICT_H
#define HR_LIMITER_STRICT_STRICT_H

#include "limiter/limiter_state.h"

/* Finds or creates the allocations of the request's counters. If the pool is full, it evicts and starts over. */
HR_MUST enum hr_err hr_strict_find(struct hr_limiter *limiter, struct hr_now now);

/* Advances the allocation, has it sized if needed, and clears touched->fits if the cost does not fit. The caller has
 * already judged the counter's own state, if it has one. */
void hr_strict_judge(struct hr_limiter *limiter, struct hr_touched *touched, uint64_t cost, bool asks,
                     const struct hr_context *context);

/* True if the counter denies only because of the region's share: not if the cost exceeds the whole cap, or the
 * counter's own state denies. */
bool hr_strict_wants_share(const struct hr_touched *touched, uint64_t cost, const struct hr_context *context);

/* HR_E_PENDING if a counter would spend more than its log covers; the write has been started. HR_E_FULL if there is no
 * room for a counter; a shadow limit is left uncharged instead. */
HR_MUST enum hr_err hr_strict_await_logs(struct hr_limiter *limiter, const struct hr_context *context);

void hr_strict_charge(const struct hr_touched *touched, uint64_t cost, const struct hr_context *context);

void hr_strict_report(const struct hr_touched *touched, const struct hr_context *context, struct hr_row *row);

/* False if there is nothing to refund, or the usage is not kept in the allocation. */
bool hr_strict_refund(const struct hr_touched *touched, uint64_t cost, const struct hr_context *context);

#endif
