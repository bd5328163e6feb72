/* Throttle: names the counters of inline rules. Private to the limiter. */
#ifndef HR_LIMITER_DECIDE_THROTTLE_H
#define HR_LIMITER_DECIDE_THROTTLE_H

#include "limiter/decide/throttle_key.h"
#include "limiter/limiter_state.h"

/* A key has one counter for each algorithm and period. All of them are in the partition of hr_limiter_inline_counter,
 * so a request is routed by its key alone. */
struct hr_id128 hr_throttle_counter(const struct hr_limiter *limiter, struct hr_span key, const struct hr_rule *rule);

/* The counter's id; key_id is hr_limiter_inline_counter of the key. A counter made by a level 0 node has key_id
 * itself. */
struct hr_id128 hr_throttle_id(const struct hr_limiter *limiter, struct hr_id128 key_id, const struct hr_rule *rule);

/* As hr_limiter_touch_key (counter.h). */
HR_MUST enum hr_err hr_throttle_touch(struct hr_limiter *limiter, const struct hr_limit *limit,
                                      struct hr_throttle_key key);

#endif
