/* Check: decides a resolved request as of the limiter's time. Errors as for hr_limiter_check. Private to the limiter.
 */
#ifndef HR_LIMITER_DECIDE_CHECK_H
#define HR_LIMITER_DECIDE_CHECK_H

#include "limiter/limiter.h"
#include "limiter/resolved.h"

/* Tries the fast path, then the general one. */
HR_MUST enum hr_err hr_check_resolved(struct hr_limiter *limiter, struct hr_resolved *resolved,
                                      const struct hr_request *request, struct hr_decision *decision);

/* The general path: judges every counter, reduces, then charges all or none. Only this one sets is_charged. */
HR_MUST enum hr_err hr_check_general(struct hr_limiter *limiter, struct hr_resolved *resolved,
                                     const struct hr_request *request, struct hr_decision *decision);

#endif
