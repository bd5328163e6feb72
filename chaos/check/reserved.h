/* Reserved: the invariant `spent-stays-spent`, for quotas with `durability: reserved` and `on_unavailable: deny`. Such
 * a quota never admits more than its limit in a period, and its `used` is never less than what callers were told was
 * admitted. Unlike the ledger, this makes no allowance for an outage, or for a figure that is marked `estimate`.
 *
 * A request counts once, at its first admission. A refund counts from when it is sent. A counter that was reset is
 * skipped, as is a call that may belong to either of two periods.
 *
 * Thread: one at a time. Memory: heap. Time: since the run began. */
#ifndef HR_CHAOS_CHECK_RESERVED_H
#define HR_CHAOS_CHECK_RESERVED_H

#include "chaos/check/bounds.h"

struct hr_reserved_config {
    const struct hr_key_space *space; /* borrowed, as is the checker */
    struct hr_checker *checker;
    uint32_t regions;
    hr_ns epoch; /* the Unix time at which the run began */
};

struct hr_reserved_checker;

/* NULL: no memory. */
struct hr_reserved_checker *hr_reserved_new(const struct hr_reserved_config *config);
void hr_reserved_free(struct hr_reserved_checker *reserved);

/* A check was admitted. In this and the next function, the region's time is right to within clock_error. */
void hr_reserved_admit(struct hr_reserved_checker *reserved, const struct hr_bounds_query *query, hr_ns clock_error);

/* The answer to `usage`, for one counter, when no call is under way. */
void hr_reserved_judge_usage(struct hr_reserved_checker *reserved, const struct hr_bounds_query *query,
                             const struct hr_sim_touch *touch, uint64_t used, hr_ns clock_error);

/* An adjustment is sent. */
void hr_reserved_adjust(struct hr_reserved_checker *reserved, const struct hr_bounds_query *query);

/* Something has happened that the guarantee excludes, so the region is skipped from now on. NONE changes nothing. */
void hr_reserved_excuse(struct hr_reserved_checker *reserved, uint32_t region, enum hr_excuse excuse);

#endif
