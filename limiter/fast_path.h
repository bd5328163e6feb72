/* Fast path: decides requests that touch only existing token buckets whose limits have opted in (hr_limit_path).
 * Its answers are those of the general path. For the limiter's own files. */
#ifndef HR_LIMITER_FAST_PATH_H
#define HR_LIMITER_FAST_PATH_H

#include "limiter/limiter_state.h"

/* Decides over limiter->touched. False: nothing was done, and the general path must decide. */
bool hr_fast_path_decide(struct hr_limiter *limiter, const struct hr_request *request, hr_ns now,
                         struct hr_decision *decision);

#endif
