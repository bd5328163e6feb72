/* Throttle key: decides a request by an inline rule, on a counter that a text names.
 * Thread: the limiter's. Pure. */
#ifndef HR_LIMITER_DECIDE_THROTTLE_KEY_H
#define HR_LIMITER_DECIDE_THROTTLE_KEY_H

#include "limiter/limiter.h"

struct hr_throttle_key {
    struct hr_span text;
    /* Unless the key has a counter for this period, use one that keeps what it has spent when the period changes. Calls
     * without the flag use that one too while it has their period. */
    bool any_period;
};

/* The request's attributes are ignored. `limit` has a rule with a rate, and must outlive the decision. A counter keeps
 * what it has spent when its amount, burst or durability changes. HR_E_TOO_MANY: too many different inline rules are in
 * use. Other errors as for hr_limiter_check. */
HR_MUST enum hr_err hr_limiter_throttle_key(struct hr_limiter *limiter, const struct hr_limit *limit,
                                            struct hr_throttle_key key, const struct hr_request *request,
                                            struct hr_now now, struct hr_decision *ret_decision);

#endif
