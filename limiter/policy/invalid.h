/* Invalid attributes are left out of a staged request, and come from two sources. A gateway or middleware names an
 * attribute whose source is ambiguous, such as two cookies of one name. And the stage finds that an attribute of type
 * integer has another value. Only a request whose decision could depend on such an attribute is refused.
 *
 * Thread: any. Pure. Time: linear in the number of limits, since the index needs values. */
#ifndef HR_LIMITER_POLICY_INVALID_H
#define HR_LIMITER_POLICY_INVALID_H

#include "limiter/policy/limit_set.h"
#include "limiter/policy/terms_of.h"

/* Follows an attribute's name in a message. */
#define HR_NOT_INTEGER_TEXT " must be an integer of up to 64 bits, in the digits 0 to 9"

static inline bool hr_has_invalid(const struct hr_staged *staged, const struct hr_request *request)
{
    return (request->invalid_count | staged->non_integers) != 0;
}

/* True if a rule or an enforced limit uses an invalid attribute, and the request meets its other requirements.
 * *ret_fault then has the reason. The set needs no index. */
bool hr_invalid_in_use(const struct hr_limit_set *set, const struct hr_staged *staged, const struct hr_request *request,
                       struct hr_request_fault *ret_fault);

#endif
