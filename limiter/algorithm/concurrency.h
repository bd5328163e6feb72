/* Concurrency: at most N slots held at once. Each admission is a lease that ends by release or by its ttl unless it is
 * renewed, and by max_hold at the latest.
 *
 * Thread: the caller's. Pure. Conditions as in algorithm.h. */
#ifndef HR_LIMITER_ALGORITHM_CONCURRENCY_H
#define HR_LIMITER_ALGORITHM_CONCURRENCY_H

#include <stdbool.h>
#include <stdint.h>

#include "base/units.h"
#include "limiter/algorithm/lease.h"
#include "limiter/policy/limit.h"

struct hr_concurrency {
    uint32_t head, tail; /* leases of this counter, the first to run out first; 0: none */
    uint64_t held;       /* slots of all of them */
};

/* Who is given a lease, and by which counter. */
struct hr_grant {
    struct hr_id128 lease, counter;
    uint16_t account;
    bool is_saved; /* does the lease outlive the process? */
};

/* Requires: cost (1 or more) fits, a lease is available, and none has this id. Returns the lease. */
uint32_t hr_concurrency_take(struct hr_concurrency *slots, const struct hr_rule *rule, struct hr_lease_pool *pool,
                             uint64_t cost, struct hr_grant grant, hr_ns now);

/* Ends one lease of this counter. */
void hr_concurrency_end(struct hr_concurrency *slots, struct hr_lease_pool *pool, uint32_t lease);

/* Starts its ttl anew, and returns how long it lasts now. 0: it is older than max_hold, and has ended. */
hr_ns hr_concurrency_renew(struct hr_concurrency *slots, const struct hr_rule *rule, struct hr_lease_pool *pool,
                           uint32_t lease, hr_ns now);

/* A lease's age for its snapshot: at least 1 where the rule has a max_hold, else 0. */
int64_t hr_concurrency_saved_age(const struct hr_lease *lease, const struct hr_rule *rule, hr_ns now);

/* Ends all. */
void hr_concurrency_clear(struct hr_concurrency *slots, struct hr_lease_pool *pool);

#endif
