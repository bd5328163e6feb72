/* Throttle: names the counters of inline rules. Private to the limiter. */
#ifndef HR_LIMITER_DECIDE_THROTTLE_H
#define HR_LIMITER_DECIDE_THROTTLE_H

#include "limiter/decide/throttle_key.h"
#include "limiter/resolved.h"

/* A key has one counter for each algorithm, period and `starts`. All are in the partition of key_id, which is
 * hr_limiter_inline_counter of the key, so a request is routed by its key alone. A counter made by a level 0 node has
 * key_id itself. */
struct hr_id128 hr_throttle_id(const struct hr_limiter *limiter, struct hr_id128 key_id, const struct hr_rule *rule);

/* As hr_resolve (resolve.h), for a key. HR_E_TOO_MANY: too many different inline rules are in use. */
HR_MUST enum hr_err hr_throttle_resolve(struct hr_limiter *limiter, struct hr_resolved *resolved,
                                        const struct hr_limit *limit, struct hr_throttle_key key);

#endif
