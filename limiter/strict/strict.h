/* Strict: the consistency model of a strict global cap. The region spends only its allocation (allocation.h). For a
 * bucket, fixed window or quota that is the whole counter; other algorithms keep a regional counter beside it.
 * decide/model.h describes the operations. Private to the limiter. */
#ifndef HR_LIMITER_STRICT_STRICT_H
#define HR_LIMITER_STRICT_STRICT_H

#include "limiter/adjust/adjust.h"
#include "limiter/limiter_state.h"
#include "limiter/resolved.h"

HR_MUST enum hr_err hr_strict_open_all(struct hr_limiter *limiter, struct hr_resolved *resolved, struct hr_now now);
void hr_strict_judge(struct hr_limiter *limiter, struct hr_touched *touched, uint64_t cost, bool asks, bool has_waited,
                     const struct hr_context *context);
bool hr_strict_wants_share(const struct hr_touched *touched, uint64_t cost, const struct hr_context *context);
int64_t hr_strict_retry_ms(const struct hr_touched *touched, const struct hr_context *context);
int64_t hr_strict_delay_ms(const struct hr_touched *touched, const struct hr_context *context);
void hr_strict_report(const struct hr_touched *touched, const struct hr_context *context, struct hr_row *row);

HR_MUST enum hr_err hr_strict_reserve_all(struct hr_limiter *limiter, struct hr_resolved *resolved,
                                          const struct hr_context *context);
void hr_strict_charge(struct hr_limiter *limiter, const struct hr_touched *touched, uint64_t serial,
                      const struct hr_context *context, struct hr_row *row);

void hr_strict_mark(const struct hr_limiter *limiter, const struct hr_touched *touched, struct hr_taken *taken);
void hr_strict_undo(struct hr_limiter *limiter, const struct hr_taken *taken);
bool hr_strict_refund(struct hr_limiter *limiter, struct hr_touched *touched, uint64_t units, hr_ns age_ns,
                      const struct hr_context *context);
const char *hr_strict_refusal(const struct hr_limit *limit, enum hr_adjust_kind kind);

unsigned hr_strict_fast_judge(struct hr_limiter *limiter, struct hr_touched *touched, uint64_t cost, hr_ns now);
void hr_strict_fast_charge(const struct hr_touched *touched, uint64_t cost);
void hr_strict_fast_report(const struct hr_touched *touched, struct hr_row *row);

#endif
