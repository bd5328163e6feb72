/* Adjust: changes counters without deciding a request: charge, refund, reset and report.
 *
 * Each takes the attributes of a request through the same policy stage as a check, so it finds the same counters at
 * the same costs. The request's `limits` narrows it to the named ones.
 *
 * Errors of all: HR_E_NOT_FOUND: there was nothing to change. Others as for hr_limiter_check, and then nothing was
 * changed. Thread: the limiter's. Pure. */
#ifndef HR_LIMITER_ADJUST_H
#define HR_LIMITER_ADJUST_H

#include "limiter/limiter.h"
#include "limiter/policy/status_set.h"

/* Books the cost of work that is done, into debt if need be. Slots are not charged. */
HR_MUST enum hr_err hr_limiter_charge(struct hr_limiter *limiter, const struct hr_request *request, struct hr_now now);

/* hr_limiter_refund is declared in limiter.h. It goes by the request's age_ms. */

/* Clears the counters and penalties of the request's `limits` for its key. Leases stay until they are released. */
HR_MUST enum hr_err hr_limiter_reset(struct hr_limiter *limiter, const struct hr_request *request, struct hr_now now);

/* Counts a strike for each penalty whose on_status has this status: an HTTP status, or HR_STATUS_TIMEOUT. Signals are
 * fed separately (limiter/signal/). */
HR_MUST enum hr_err hr_limiter_report(struct hr_limiter *limiter, const struct hr_request *request, uint16_t status,
                                      struct hr_now now);

/* The same for a key of hr_limiter_throttle. A reset clears the key under every rate. */
HR_MUST enum hr_err hr_limiter_refund_key(struct hr_limiter *limiter, const struct hr_limit *limit, struct hr_span key,
                                          const struct hr_request *request, struct hr_now now);
HR_MUST enum hr_err hr_limiter_reset_key(struct hr_limiter *limiter, struct hr_span key, struct hr_now now);

#endif
