/* Wait: with max_wait_ms, a token bucket admits a cost whose tokens come within that time, and goes into debt.
 *
 * A request's delay is the longest of its buckets'. Every bucket is charged at once, and also books the call in its
 * queue (queue.h), for the end of that delay. Delayed calls take their turns from the queues, so they do not bunch up.
 * Calls that need no delay use the gaps between them.
 *
 * The refund of a cancelled call has the rest of its delay in the terms' max_wait_ms.
 * Private to the limiter. */
#ifndef HR_LIMITER_DECIDE_WAIT_H
#define HR_LIMITER_DECIDE_WAIT_H

#include "limiter/limiter.h"
#include "limiter/policy/terms_of.h"
#include "limiter/resolved.h"

/* For a request with has_max_wait. */
void hr_wait_set_terms(struct hr_resolved *resolved, const struct hr_request *request);

/* True if the counter is a token bucket that may go into debt for this request. A borrower does not: its lender would
 * be booked ahead, at the expense of the keys that are within their rate. */
static inline bool hr_touched_may_wait(const struct hr_touched *touched)
{
    return (touched->terms.options & (HR_TERM_WAITS | HR_TERM_BORROWS)) == HR_TERM_WAITS &&
           hr_algorithm_is_token_bucket(touched->version->rule.algorithm) && !hr_version_is_strict(touched->version);
}

/* What an open counter's queue demands of the request. */
struct hr_turn {
    int64_t delay_ms;
    int64_t retry_ms; /* 0 if the queue admits it */
    bool needs_gap;   /* the call will not be booked */
};
struct hr_turn hr_wait_turn(struct hr_limiter *limiter, const struct hr_touched *touched);

/* After the charge of a counter with needs_gap, and for undoing it. These invalidate pointers to cells. */
void hr_wait_take_gap(struct hr_limiter *limiter, const struct hr_touched *touched);
void hr_wait_undo_gap(struct hr_limiter *limiter, const struct hr_taken *taken);

/* The units of the delayed calls in a bucket's queue, or more. */
uint64_t hr_wait_booked(struct hr_limiter *limiter, const struct hr_touched *touched);

/* True if an open bucket has too little left for hot blocks beside those calls. */
bool hr_wait_is_crowded(struct hr_limiter *limiter, const struct hr_touched *touched);

/* For a refund: true if it may cancel a call that another waits behind. Its turn would then be given out twice. Without
 * the rest of the delay, any refund may be that of any call, unless it corrects an estimate. */
bool hr_wait_has_followers(struct hr_limiter *limiter, const struct hr_touched *touched, hr_ns age_ns,
                           const struct hr_context *context);

/* Applies a refund to the bucket's queue. True if that has become shorter. Invalidates pointers to cells. */
bool hr_wait_refund(struct hr_limiter *limiter, const struct hr_touched *touched);

/* For a request that is delayed: sets HR_TERM_QUEUED. True if that is new, so that it must be judged again. */
bool hr_wait_note_delay(struct hr_resolved *resolved);

/* For a reset. True if the bucket had a queue. */
bool hr_wait_clear_queue(struct hr_limiter *limiter, const struct hr_touched *touched);

/* After the charge of a delayed request: books it in the queues of its buckets. Invalidates pointers to cells. */
void hr_wait_postpone_all(struct hr_limiter *limiter, const struct hr_resolved *resolved, int64_t delay_ms);

#endif
