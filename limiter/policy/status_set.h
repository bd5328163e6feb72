/* Status set: the outcomes that a breaker counts as errors, or a penalty as strikes. Plain data. */
#ifndef HR_LIMITER_POLICY_STATUS_SET_H
#define HR_LIMITER_POLICY_STATUS_SET_H

#include <stdint.h>

#include "base/assert.h"

/* A status is a number from 0 to HR_STATUS_CODE_MAX, or HR_STATUS_TIMEOUT. */
#define HR_STATUS_CODE_MAX 999
#define HR_STATUS_TIMEOUT 1000

/* The status of a request whose client hung up. The work may be done, so it never refunds. */
#define HR_STATUS_HUNG_UP 499

struct hr_status_set {
    uint64_t bits[HR_STATUS_TIMEOUT / 64 + 1];
};

static inline bool hr_status_set_has(const struct hr_status_set *set, uint32_t status)
{
    return status <= HR_STATUS_TIMEOUT && (set->bits[status / 64] >> status % 64 & 1) != 0;
}

static inline void hr_status_set_add(struct hr_status_set *set, uint32_t status)
{
    hr_assert(status <= HR_STATUS_TIMEOUT);
    set->bits[status / 64] |= UINT64_C(1) << status % 64;
}

#endif
