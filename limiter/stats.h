/* Stats: what is measured about each limit for monitoring, beyond its tally. No decision reads any of it.
 *
 * Stats belong to a limit's account (table/budget.h), so they last through reloads and begin at zero for a new limit.
 * Standby copies are left out, so that the numbers of a region's nodes add up.
 *
 * Thread: the limiter's. Pure. Memory: handed in, zero-filled. */
#ifndef HR_LIMITER_STATS_H
#define HR_LIMITER_STATS_H

#include <stdbool.h>
#include <stdint.h>

#include "base/hash.h"
#include "base/units.h"

struct hr_cell;
struct hr_context;
struct hr_limiter;
struct hr_version;

#define HR_DISTRIBUTION_BOUNDS_MAX 10

/* A histogram whose bounds are the caller's. */
struct hr_distribution {
    uint64_t count, sum;
    uint64_t between[HR_DISTRIBUTION_BOUNDS_MAX]; /* above the bound before, and at most this one */
};

/* The keys of a quota that have spent something in the current period. Sums saturate. */
struct hr_quota_census {
    uint64_t keys, exhausted;
    uint64_t used, remaining; /* units */
};

struct hr_limit_stats {
    /* Of final decisions (node/metrics/meter.h). */
    uint64_t denials;                   /* that this limit decided */
    uint64_t exhausted;                 /* quota: requests for which it had too little left */
    uint64_t near_misses;               /* admissions that left little */
    struct hr_distribution retry_after; /* of the denials, in ms */
    struct hr_distribution level;       /* after admissions, in ppm of the capacity: left of a quota, else used */

    uint64_t overshoot;                 /* loose cap: units that other regions' usage took its counters above it */
    uint64_t slots;                     /* concurrency: as of hr_limiter_count_slots */
    struct hr_quota_census quota, next; /* of the sweep's last full pass, and of the one that is under way */
};

/* Does this worker answer for the counter? */
typedef bool hr_stats_is_own(const void *user, struct hr_id128 counter, struct hr_now now);

struct hr_stats {
    struct hr_limit_stats *by_account;
    uint32_t account_count;  /* none from here on was ever opened */
    hr_stats_is_own *is_own; /* NULL: it answers for all */
    const void *user;
};

/* Adds the stats of another worker. */
void hr_stats_add(struct hr_limit_stats *sum, const struct hr_limit_stats *one);

/* --- of a limiter (accounts.c) --- */

/* `user` is borrowed for the limiter's life. */
void hr_limiter_set_is_own(struct hr_limiter *limiter, hr_stats_is_own *is_own, const void *user);

/* `limit` is an index into the set in force; any index beyond it is `throttle`. */
struct hr_limit_stats *hr_limiter_stats(struct hr_limiter *limiter, uint32_t limit);

/* Brings `slots` of every limit up to date. O(the most leases that were ever held at once). */
void hr_limiter_count_slots(struct hr_limiter *limiter, struct hr_now now);

/* --- for the limiter's own files --- */

/* The account is a new limit's. */
void hr_stats_open(struct hr_stats *stats, uint16_t account);

void hr_stats_count_slots(struct hr_stats *stats, const struct hr_context *context);

/* The sweep has come to a quota's cell, and has turned the context to its version; the sweep has passed all cells. */
void hr_stats_count_quota(struct hr_stats *stats, const struct hr_cell *cell, const struct hr_version *version,
                          const struct hr_context *context);
void hr_stats_end_pass(struct hr_stats *stats);

#endif
