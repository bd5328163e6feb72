/* Terms of a request: reads a limit's cost, overrides, anchor day and canary for one request (terms.h).
 *
 * Thread: any. Pure. */
#ifndef HR_LIMITER_POLICY_TERMS_OF_H
#define HR_LIMITER_POLICY_TERMS_OF_H

#include "base/err.h"
#include "limiter/policy/stage.h"
#include "limiter/policy/terms.h"

/* What is wrong with a request, for its sender. */
struct hr_request_fault {
    char text[256];
};

/* Joins the parts; the text is cut where it is full. */
void hr_request_fault_set(struct hr_request_fault *fault, const struct hr_span *parts, uint32_t count);

/* An attribute's value as keys have it. NULL: the request has none. */
const struct hr_span *hr_staged_key(const struct hr_staged *staged, struct hr_span name);

/* Can the limit's terms be other than plain? */
bool hr_limit_has_terms(const struct hr_limit *limit);

/* By its mode and canary. */
bool hr_limit_is_enforced_for(const struct hr_limit *limit, const struct hr_staged *staged);

/* Does a limit that applies to the request satisfy a require_limit rule? It is enforced, and no value of its key is
 * empty. */
bool hr_limit_satisfies_rule(const struct hr_limit *limit, const struct hr_staged *staged);

/* Requires: the limit applies to the request. HR_E_INVALID, with *ret_fault: an attribute for the cost or anchor day is
 * missing or malformed. A reset or report reads neither. */
HR_MUST enum hr_err hr_terms_of(const struct hr_limit *limit, const struct hr_staged *staged, enum hr_purpose purpose,
                                struct hr_terms *ret_terms, struct hr_request_fault *ret_fault);

#endif
