/* Fast path: decides requests that touch only token buckets and quotas whose limits have opted in (hr_limit_path):
 * admissions, denials and peeks. A new counter, a new period, changed numbers and a wait for the store are left to the
 * general path, whose answers are the same. For the limiter's own files. */
#ifndef HR_LIMITER_DECIDE_FAST_PATH_H
#define HR_LIMITER_DECIDE_FAST_PATH_H

#include "limiter/limiter_state.h"

/* Decides over limiter->touched, at a time that has been settled. False: nothing was done, and the general path must
 * decide. */
bool hr_fast_path_decide(struct hr_limiter *limiter, const struct hr_request *request, hr_ns now,
                         struct hr_decision *decision);

#endif
