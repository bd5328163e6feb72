/* Throttle: names the counters of rules that come with a request. For the limiter's own files. */
#ifndef HR_LIMITER_THROTTLE_H
#define HR_LIMITER_THROTTLE_H

#include "limiter/limiter_state.h"

/* A key has one counter for each algorithm and period. All of them are in the partition of hr_limiter_spot_counter, so
 * a request is routed by its key alone. */
struct hr_id128 hr_throttle_counter(const struct hr_limiter *limiter, struct hr_span key, const struct hr_rule *rule);

#endif
