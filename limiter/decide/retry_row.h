/* Retry row: the result of a retry budget (algorithm/retry_budget.h), computed from its two counters. For row.c. */
#ifndef HR_LIMITER_DECIDE_RETRY_ROW_H
#define HR_LIMITER_DECIDE_RETRY_ROW_H

#include "limiter/memory/cell.h"
#include "limiter/resolved.h"

static inline bool hr_touched_has_twin(const struct hr_touched *touched)
{
    return hr_algorithm_has_twin(touched->version->rule.algorithm);
}

/* Sets twin_spent of an open counter. Call it before the other functions. */
void hr_retry_row_open(struct hr_limiter *limiter, struct hr_touched *touched, const struct hr_context *context);

bool hr_retry_row_fits(const struct hr_touched *touched, const struct hr_context *context);

/* For a retry that does not fit. Never HR_NEVER_MS, since first tries may raise the budget. */
int64_t hr_retry_row_retry_ms(const struct hr_touched *touched, const struct hr_context *context);

/* Fills in capacity and remaining. They count retries, even in the row of a first try. */
void hr_retry_row_report(const struct hr_touched *touched, const struct hr_context *context, struct hr_row *row);

#endif
