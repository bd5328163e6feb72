/* Computes the terms (terms.h) of a limit for one request: cost, override, amount, anchor day and canary.
 *
 * Thread: any. Pure. */
#ifndef HR_LIMITER_POLICY_TERMS_OF_H
#define HR_LIMITER_POLICY_TERMS_OF_H

#include "base/err.h"
#include "limiter/policy/stage.h"
#include "limiter/policy/terms.h"

/* An error message for the sender of a request. */
struct hr_request_fault {
    char text[256];
};

/* Concatenates the parts, truncating the text if necessary. */
void hr_request_fault_set(struct hr_request_fault *fault, const struct hr_span *parts, uint32_t count);

/* The request's entry for the first attribute of the limit's key that has one, or of its `when` if it has no key. NULL:
 * there is none. */
const struct hr_key_cost *hr_key_cost_of(const struct hr_limit *limit, const struct hr_request *request);

/* True if the limit's terms depend on the request. */
bool hr_limit_has_terms(const struct hr_limit *limit);

/* True if the limit's mode and canary enforce it for this request. */
bool hr_limit_is_enforced_for(const struct hr_limit *limit, const struct hr_staged *staged);

/* True if a limit that applies to the request satisfies a require_limit rule: it is enforced, and no value of its key
 * is empty. */
bool hr_limit_satisfies_rule(const struct hr_limit *limit, const struct hr_staged *staged);

/* For a limit that applies to the request. HR_E_INVALID, with *ret_fault: the attribute for the cost is missing, or
 * that for the cost, the amount or the anchor day is malformed. A reset or report reads only the amount. */
HR_MUST enum hr_err hr_terms_of(const struct hr_limit *limit, const struct hr_staged *staged, enum hr_purpose purpose,
                                struct hr_terms *ret_terms, struct hr_request_fault *ret_fault);

/* True if the request's longest wait is a term of this limit's counters. */
static inline bool hr_wait_concerns(const struct hr_request *request, const struct hr_limit *limit)
{
    return request->has_max_wait &&
           (request->may_wait || request->is_refund ? hr_algorithm_is_bucket(limit->rule.algorithm)
                                                    : hr_algorithm_delays(limit->rule.algorithm));
}

/* True, with *ret_fault, if the request offers to wait for a limit that cannot be spent ahead. */
bool hr_wait_is_refused(const struct hr_request *request, const struct hr_limit *limit,
                        struct hr_request_fault *ret_fault);

/* Turns the terms of a check into those of the charge or refund that settles it: the cost becomes what the actual
 * amount changes at this limit. HR_E_NOT_FOUND: nothing, as for a limit that counts requests, or a change in the other
 * direction. HR_E_INVALID: as above. The actual amounts select the cost entry; `staged` is left as it was. */
HR_MUST enum hr_err hr_terms_settle(const struct hr_limit *limit, struct hr_staged *staged,
                                    const struct hr_request *request, struct hr_terms *terms,
                                    struct hr_request_fault *ret_fault);

#endif
