/* Concurrency: at most N slots are held at once. Each admission is a slot lease. It ends when it is released, when its
 * ttl passes without a renewal, or at max_hold.
 *
 * Thread: the caller's. Pure. Preconditions as in algorithm.h. */
#ifndef HR_LIMITER_ALGORITHM_CONCURRENCY_H
#define HR_LIMITER_ALGORITHM_CONCURRENCY_H

#include <stdint.h>

#include "base/units.h"
#include "limiter/algorithm/lease.h"
#include "limiter/policy/limit.h"

struct hr_concurrency {
    uint32_t head, tail; /* this counter's leases, in order of expiry; 0: none */
    uint64_t held;       /* the sum of their slots */
};

/* The ids and options of a new lease. */
struct hr_grant {
    struct hr_id128 lease, counter;
    uint16_t account;
    bool is_saved; /* the lease is written to the store */
};

/* Grants a lease for `cost` slots, as hr_lease_new allows, and returns its index. */
uint32_t hr_concurrency_take(struct hr_concurrency *slots, const struct hr_rule *rule, struct hr_lease_pool *pool,
                             uint64_t cost, struct hr_grant grant, hr_ns now);

/* Ends one lease of this counter. */
void hr_concurrency_end(struct hr_concurrency *slots, struct hr_lease_pool *pool, uint32_t lease);

/* Restarts the lease's ttl and returns its new lifetime. Returns 0 and ends the lease if it has reached max_hold. */
hr_ns hr_concurrency_renew(struct hr_concurrency *slots, const struct hr_rule *rule, struct hr_lease_pool *pool,
                           uint32_t lease, hr_ns now);

/* A lease's age for its snapshot: at least 1 if the rule has a max_hold, else 0. */
int64_t hr_concurrency_saved_age(const struct hr_lease *lease, const struct hr_rule *rule, hr_ns now);

/* Ends all leases of this counter. */
void hr_concurrency_clear(struct hr_concurrency *slots, struct hr_lease_pool *pool);

#endif
