/* Stats: monitoring data of each limit, beyond its tally. No decision reads them.
 *
 * Stats belong to a limit's account (memory/budget.h), so they survive reloads and start at zero for a new limit.
 * Standby copies are left out, so that the numbers of a region's nodes add up.
 *
 * Thread: the limiter's. Pure. Memory: handed in, zero-filled. */
#ifndef HR_LIMITER_STATS_H
#define HR_LIMITER_STATS_H

#include <stdint.h>

#include "base/hash.h"
#include "base/units.h"

struct hr_cell;
struct hr_context;
struct hr_limiter;
struct hr_version;

#define HR_DISTRIBUTION_BOUNDS_MAX 10

/* A histogram; the caller defines the bounds. */
struct hr_distribution {
    uint64_t count, sum;
    uint64_t between[HR_DISTRIBUTION_BOUNDS_MAX]; /* values above the previous bound, up to this one */
};

/* The keys of a quota that have spent something in the current period. Sums saturate. */
struct hr_quota_census {
    uint64_t keys, exhausted;
    uint64_t used, remaining; /* units */
};

struct hr_limit_stats {
    /* Counted from final decisions (node/metrics/meter.h). */
    uint64_t denials;                   /* that this limit decided */
    uint64_t exhausted;                 /* quota: requests for which it had too little left */
    uint64_t near_misses;               /* admissions that left little */
    struct hr_distribution retry_after; /* of the denials, in ms */
    struct hr_distribution level;       /* after admissions, in ppm of the capacity: remaining (quota) or used */

    uint64_t overshoot;                 /* loose cap: units above the limit that imported usage caused */
    uint64_t slots;                     /* concurrency: as of hr_limiter_count_slots */
    struct hr_quota_census quota, next; /* of the last full sweep pass, and of the current one */
};

/* True if this worker owns the counter. */
typedef bool hr_stats_is_own(const void *user, struct hr_id128 counter, struct hr_now now);

struct hr_stats {
    struct hr_limit_stats *by_account;
    uint32_t account_count;  /* higher accounts were never opened */
    hr_stats_is_own *is_own; /* NULL: the worker owns all counters */
    const void *user;
};

/* Adds the stats of another worker. */
void hr_stats_add(struct hr_limit_stats *sum, const struct hr_limit_stats *one);

/* --- limiter accessors (memory/accounts.c) --- */

/* `user` must outlive the limiter. */
void hr_limiter_set_is_own(struct hr_limiter *limiter, hr_stats_is_own *is_own, const void *user);

/* `limit` is an index into the set in force; any index beyond it is `throttle`. */
struct hr_limit_stats *hr_limiter_stats(struct hr_limiter *limiter, uint32_t limit);

/* Updates `slots` of every limit, in O(peak number of leases). */
void hr_limiter_count_slots(struct hr_limiter *limiter, struct hr_now now);

/* --- private to the limiter --- */

/* Clears the stats of an account for a new limit. */
void hr_stats_open(struct hr_stats *stats, uint16_t account);

void hr_stats_count_slots(struct hr_stats *stats, const struct hr_context *context);

/* Called by the sweep: for each quota cell, with its version selected in the context, and at the end of a pass. */
void hr_stats_count_quota(struct hr_stats *stats, const struct hr_cell *cell, const struct hr_version *version,
                          const struct hr_context *context);
void hr_stats_end_pass(struct hr_stats *stats);

#endif
