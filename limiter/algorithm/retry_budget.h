/* Retry budget: admits every first try, and retries up to min_retries + ratio x first tries in the window.
 *
 * A key has two counters, twins in one partition: one of first tries, and one of retries. Each only counts the units of
 * the last window, so both are stored, handed over, held and shared between regions like any other counter. The
 * capacity of the second follows from the count of the first.
 *
 * The window slides in quarters, which begin with the first unit of an empty counter: a unit counts for a whole window
 * at most, and for three quarters at least.
 *
 * Thread: the caller's. Pure. Conditions as in algorithm.h. */
#ifndef HR_LIMITER_ALGORITHM_RETRY_BUDGET_H
#define HR_LIMITER_ALGORITHM_RETRY_BUDGET_H

#include <stdint.h>

#include "base/hash.h"
#include "base/u128.h"
#include "base/units.h"
#include "limiter/policy/limit.h"

#define HR_RETRY_BUDGET_STEPS 4

struct hr_retry_budget {
    hr_ns since;                            /* when the newest step began */
    uint32_t counts[HR_RETRY_BUDGET_STEPS]; /* newest first; they saturate */
};

/* From the id of either counter of a key, that of the other. First tries have the key's own id. */
static inline struct hr_id128 hr_retry_budget_twin(struct hr_id128 counter)
{
    return (struct hr_id128){counter.hi, ~counter.lo};
}

/* How many retries so many first tries allow. */
static inline uint64_t hr_retry_budget_capacity(const struct hr_rule *rule, uint64_t first_tries)
{
    struct hr_u128 earned = hr_u128_div(hr_u128_mul(first_tries, rule->ratio_ppm), HR_PPM);
    return rule->min_retries + hr_u128_saturate(earned, HR_COST_MAX - rule->min_retries);
}

#endif
