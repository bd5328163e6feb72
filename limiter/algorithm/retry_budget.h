/* Retry budget: admits every first try, and up to min_retries + ratio x first tries retries in the window.
 *
 * A key has two twin counters in one partition, one for first tries and one for retries. Each counts the units of the
 * last window, so both are stored, handed over, held and shared between regions like any other counter. The count of
 * first tries gives the capacity of the retry counter.
 *
 * The window slides in quarters, starting from the first unit of an empty counter. A unit therefore counts for between
 * three quarters of a window and a whole window.
 *
 * Thread: the caller's. Pure. Preconditions as in algorithm.h. */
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

/* Maps the id of either counter of a key to the other's. The counter of first tries has the key's own id. */
static inline struct hr_id128 hr_retry_budget_twin(struct hr_id128 counter)
{
    return (struct hr_id128){counter.hi, ~counter.lo};
}

/* The number of retries that first_tries allow. */
static inline uint64_t hr_retry_budget_capacity(const struct hr_rule *rule, uint64_t first_tries)
{
    struct hr_u128 earned = hr_u128_div(hr_u128_mul(first_tries, rule->ratio_ppm), HR_PPM);
    return rule->min_retries + hr_u128_saturate(earned, HR_COST_MAX - rule->min_retries);
}

#endif
