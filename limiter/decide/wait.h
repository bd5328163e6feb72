/* Wait: with max_wait_ms, a token bucket admits a cost whose tokens come within that time, and goes into debt.
 *
 * A request's delay is the longest of its buckets'. Every bucket then counts the cost as of the end of that delay.
 * Otherwise it would refill meanwhile, and admit a whole burst beside the delayed calls
 * (docs/adr/0050-borrowing-and-waiting.md). Private to the limiter. */
#ifndef HR_LIMITER_DECIDE_WAIT_H
#define HR_LIMITER_DECIDE_WAIT_H

#include "limiter/limiter.h"
#include "limiter/resolved.h"

/* True if the request's longest wait is a term of this limit's counters. */
static inline bool hr_wait_concerns(const struct hr_request *request, const struct hr_limit *limit)
{
    return request->has_max_wait && (request->may_wait ? hr_algorithm_is_bucket(limit->rule.algorithm)
                                                       : hr_algorithm_delays(limit->rule.algorithm));
}

/* For a request with has_max_wait. */
void hr_wait_set_terms(struct hr_resolved *resolved, const struct hr_request *request);

/* True if the counter is a token bucket that may go into debt for this request. A borrower does not: its lender would
 * be booked ahead, at the expense of the keys that are within their rate. */
static inline bool hr_touched_may_wait(const struct hr_touched *touched)
{
    return (touched->terms.options & (HR_TERM_WAITS | HR_TERM_BORROWS)) == HR_TERM_WAITS &&
           hr_algorithm_is_token_bucket(touched->version->rule.algorithm) && !hr_version_is_strict(touched->version);
}

/* Before the charge of a request that is delayed: sets HR_TERM_QUEUED. */
void hr_wait_note_delay(struct hr_resolved *resolved);

/* After it: postpones the charges of its buckets. */
void hr_wait_postpone_all(struct hr_limiter *limiter, const struct hr_resolved *resolved, int64_t delay_ms);

#endif
