/* Adjust: changes counters without deciding a request: refund, charge, reset and report.
 *
 * Each passes the request's attributes through the same policy stage as a check, so it finds the same counters at the
 * same costs. The request's `limits` narrows it to the named ones; its `purpose` is set here.
 *
 * HR_E_NOT_FOUND: there was nothing to change. HR_E_INVALID (hr_limiter_fault): also for a charge or reset of a strict
 * cap over several regions. Other errors as for hr_limiter_check. An error changes nothing. Thread: the limiter's.
 * Pure. */
#ifndef HR_LIMITER_ADJUST_ADJUST_H
#define HR_LIMITER_ADJUST_ADJUST_H

#include "limiter/decide/part.h"
#include "limiter/decide/throttle_key.h"

enum hr_adjust_kind {
    HR_ADJUST_NONE,
    /* Returns the cost of a request that was admitted age_ms ago (refund.h), but no more than a counter has spent.
     * Slots end with their lease instead. */
    HR_ADJUST_REFUND,
    /* Books the cost of work that is done, into debt if need be. Slots and retry budgets are not charged. */
    HR_ADJUST_CHARGE,
    /* Clears the counters and penalties of the request's `limits` for its key, and ends their leases. */
    HR_ADJUST_RESET,
    /* Counts a strike for each penalty whose on_status has the status, and refunds the cost to each limit whose
     * refund_on has it. The request's `limits` narrows only the refund. See also hr_limiter_report_signals. */
    HR_ADJUST_REPORT,
    /* Changes nothing, but is routed like the others. It is carried out by reading.h. */
    HR_ADJUST_USAGE,
};

struct hr_adjustment {
    enum hr_adjust_kind kind; /* NONE: it is a check */
    /* Of a report: an HTTP status, or HR_STATUS_TIMEOUT. A refund with one other than 0 is only for the limits whose
     * refund_on has it. */
    uint16_t status;

    /* Optional. A charge that succeeds writes its counters' rows here, or none if none has reached its warn_at. */
    struct hr_decision *ret_levels;
};

/* True if a report has something to refund to one of the counters that hr_limiter_touches_for has listed. */
bool hr_report_refunds(const struct hr_touches *touches, uint64_t cost);

HR_MUST enum hr_err hr_limiter_adjust(struct hr_limiter *limiter, const struct hr_request *request,
                                      struct hr_adjustment adjustment, struct hr_now now);

/* For these counters alone. HR_E_NOT_FOUND also as for hr_limiter_take_part. */
HR_MUST enum hr_err hr_limiter_adjust_part(struct hr_limiter *limiter, const struct hr_request *request,
                                           struct hr_adjustment adjustment, struct hr_counters part, struct hr_now now);

/* As hr_limiter_touches, but only the counters that the adjustment may change: most reports have none. */
HR_MUST enum hr_err hr_limiter_touches_for(struct hr_limiter *limiter, const struct hr_request *request,
                                           struct hr_adjustment adjustment, struct hr_touches *ret_touches);

/* The other half of a report: feeds this limiter's breakers. */
void hr_limiter_report_signals(struct hr_limiter *limiter, const struct hr_request *request, uint16_t status,
                               struct hr_now now);

/* For a key of hr_limiter_throttle_key. A reset clears the key under every rate, in O(distinct rates in use). */
HR_MUST enum hr_err hr_limiter_refund_key(struct hr_limiter *limiter, const struct hr_limit *limit,
                                          struct hr_throttle_key key, const struct hr_request *request,
                                          struct hr_now now);
HR_MUST enum hr_err hr_limiter_reset_key(struct hr_limiter *limiter, struct hr_span key, struct hr_now now);

#endif
