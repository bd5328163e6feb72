/* Lend state: private to the files that implement lend.h. */
#ifndef HR_REGION_GLOBAL_STRICT_LEND_STATE_H
#define HR_REGION_GLOBAL_STRICT_LEND_STATE_H

#include "region/global/strict/lend.h"

/* The base share in force: the smaller of the old and the new while an epoch is being adopted. */
int64_t hr_lend_base_rate(const struct hr_lend *lend, uint32_t region);
int64_t hr_lend_base_depth(const struct hr_lend *lend);

int64_t hr_lend_reserve(const struct hr_lend *lend);
int64_t hr_lend_kept(const struct hr_lend *lend);
int64_t hr_lend_room(const struct hr_lend *lend, const struct hr_cap_times *times);
int64_t hr_lend_in_flight(const struct hr_lend_loan *loan);

/* All that other regions may be using of this base share. */
struct hr_bucket_size hr_lend_lent(const struct hr_lend *lend);
void hr_lend_resize(struct hr_lend *lend, const struct hr_cap_context *context);

/* The loans that this region aims for, by region. */
struct hr_lend_target {
    int64_t rate[HR_REGIONS_MAX], depth[HR_REGIONS_MAX]; /* to lend */
    int64_t gets[HR_REGIONS_MAX];                        /* rate to borrow */
    int64_t shortage[HR_REGIONS_MAX];
};
void hr_lend_target(struct hr_lend *lend, const struct hr_cap_context *context, struct hr_lend_target *ret_target);

/* For a pooled counter: what to lend, given the fair rates of hr_lend_plan; and what to keep of a debt. */
void hr_lend_target_pooled(struct hr_lend *lend, const int64_t *fair, struct hr_lend_target *target);
struct hr_bucket_size hr_lend_keep_pooled(const struct hr_lend *lend, const struct hr_lend_debt *debt);

bool hr_lend_is_full(const struct hr_lend *lend);

#endif
