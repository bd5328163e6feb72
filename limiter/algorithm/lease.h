/* Slot leases: the admissions of concurrency limits, each with an expiry time. All limits of a limiter share one pool.
 * Each counter's leases form a list in order of expiry, and a hash table finds a lease by id. Index 0 means no lease.
 *
 * Thread: the caller's. Pure. Memory: the caller's, zero-filled; the pool borrows it. */
#ifndef HR_LIMITER_ALGORITHM_LEASE_H
#define HR_LIMITER_ALGORITHM_LEASE_H

#include <stddef.h>
#include <stdint.h>

#include "base/hash.h"
#include "base/units.h"

struct hr_lease {
    struct hr_id128 id;
    struct hr_id128 counter; /* the id of the counter that granted it */
    hr_ns expires_at;        /* exclusive */
    hr_ns granted_at;
    uint64_t slots;
    uint32_t next, previous; /* the counter's list, by expires_at; next also links the free list */
    uint32_t chain;          /* next in the hash bucket */
    uint32_t next_changed;   /* next in the save queue */
    uint16_t account;
    bool is_saved;  /* its limit's leases are written to the store */
    bool is_queued; /* in the save queue */
    bool is_ended;  /* ended, but stays in the save queue until that is saved */
};

struct hr_lease_pool {
    struct hr_lease *leases; /* [0] is not used */
    uint32_t *buckets;
    uint32_t bucket_mask;
    uint32_t lease_count; /* including [0] */
    uint32_t fresh;       /* leases from this index on have never been used */
    uint32_t free_head, free_count;
    uint32_t changed_head, changed_tail;
    uint32_t *held; /* by account (memory/budget.h) */
};

/* The number of hash buckets for lease_count leases: rounded up to a power of two. */
uint32_t hr_lease_bucket_count(uint32_t lease_count);

void hr_lease_pool_init(struct hr_lease_pool *pool, struct hr_lease *leases, uint32_t lease_count, uint32_t *buckets);
uint32_t hr_lease_pool_available(const struct hr_lease_pool *pool);

/* A lease's id is its name, a hash, with the first bits replaced by those of its counter's id. The lease id alone
 * therefore gives the counter's partition and owner. */
#define HR_LEASE_COUNTER_BITS 12

static inline struct hr_id128 hr_lease_id_of(struct hr_id128 name, struct hr_id128 counter)
{
    const uint64_t own = UINT64_MAX >> HR_LEASE_COUNTER_BITS;
    return (struct hr_id128){(name.hi & own) | (counter.hi & ~own), name.lo};
}

/* Return 0 if there is no such lease. O(1). */
uint32_t hr_lease_find_named(const struct hr_lease_pool *pool, struct hr_id128 name);
uint32_t hr_lease_find(const struct hr_lease_pool *pool, struct hr_id128 id);

/* hr_lease_new allocates a lease with an id that no live lease has; the pool must have room for it. It reuses an ended
 * lease of the same id that is still in the save queue. */
bool hr_lease_pool_has_room_for(const struct hr_lease_pool *pool, struct hr_id128 id);
uint32_t hr_lease_new(struct hr_lease_pool *pool, struct hr_id128 id);

/* Frees a lease that is unlinked from its counter. A stored lease returns to the pool when it leaves the save queue. */
void hr_lease_free(struct hr_lease_pool *pool, uint32_t index);

/* Puts a lease whose expiry has changed into the save queue, if its limit's leases are stored. */
void hr_lease_mark_changed(struct hr_lease_pool *pool, uint32_t index);

/* Pops the save queue; false if it is empty. If is_ended is set, the lease's record must be deleted. */
bool hr_lease_next_changed(struct hr_lease_pool *pool, struct hr_lease *ret_lease);

#endif
