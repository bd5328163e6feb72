/* Fast path: admits, denies and peeks at requests that touch only token buckets and quotas that qualify
 * (hr_limit_path). New counters, new periods, changed numbers and waits for the store are left to the general path.
 * Both paths give the same answers. Private to the limiter. */
#ifndef HR_LIMITER_DECIDE_FAST_PATH_H
#define HR_LIMITER_DECIDE_FAST_PATH_H

#include "limiter/limiter.h"
#include "limiter/resolved.h"

/* Decides as of the limiter's time. False: nothing was charged, and the general path must decide. */
bool hr_fast_path_decide(struct hr_limiter *limiter, struct hr_resolved *resolved, const struct hr_request *request,
                         struct hr_decision *decision);

#endif
