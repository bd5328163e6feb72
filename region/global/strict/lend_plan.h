/* Lend plan: how much each region should lend to each other, as one region sees it. A plan is only a target. Grants
 * decide what may be used (lend.h), so views that differ cost utilisation but not safety.
 *
 * Thread: the caller's. Pure. Rates are in units per period. */
#ifndef HR_REGION_GLOBAL_STRICT_LEND_PLAN_H
#define HR_REGION_GLOBAL_STRICT_LEND_PLAN_H

#include <stdint.h>

#include "region/global/strict/waterfill.h"

struct hr_lend_view {
    uint32_t count, self;
    uint32_t reserve_permille;
    int64_t base_shares[HR_REGIONS_MAX]; /* 0 if unreachable */
    int64_t demands[HR_REGIONS_MAX];     /* 0 if unreachable */
    int64_t weights[HR_REGIONS_MAX];     /* for fairness: at most 2^31 each */
};

struct hr_lend_plan {
    int64_t fair[HR_REGIONS_MAX];     /* what each should have */
    int64_t gives[HR_REGIONS_MAX];    /* what this region should lend to each */
    int64_t gets[HR_REGIONS_MAX];     /* what each should lend to this region */
    int64_t shortage[HR_REGIONS_MAX]; /* what each lacks when there is not enough for all */
};

void hr_lend_plan(const struct hr_lend_view *view, struct hr_lend_plan *ret_plan);

#endif
