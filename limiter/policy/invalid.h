/* Invalid attributes: a gateway or middleware leaves out an attribute whose source is ambiguous, such as two cookies of
 * one name, and names it in the request. Only a request whose decision could depend on it is refused.
 *
 * Thread: any. Pure. Time: linear in the number of limits, since the index needs values. */
#ifndef HR_LIMITER_POLICY_INVALID_H
#define HR_LIMITER_POLICY_INVALID_H

#include "limiter/policy/limit_set.h"

/* An entry of the request's `invalid` that a rule or an enforced limit uses, and whose other requirements the request
 * meets. NULL: there is none. */
const struct hr_attribute *hr_invalid_in_use(const struct hr_limit_set *set, const struct hr_staged *staged,
                                             const struct hr_request *request);

#endif
