/* Allocation: what this region may spend of one counter of a strict global cap. Allocations are kept in a pool beside
 * the counter table. region/global/strict/caps.h moves shares between regions and sizes the allocations.
 *
 *    share    a bucket (token_bucket, gcra, leaky_bucket); the counter has no other state
 *    escrow   the units of a window (quota, fixed_window); the counter has no other state
 *    guard    concurrency and sliding windows: the counter is in the table, and an escrow bounds it as well
 *
 * The pool is a cache of the counters in use, in front of a backend. Before a new or outdated allocation is spent, the
 * decision has the backend size it; that call never blocks. Before one is evicted, the backend saves its usage.
 * Promoted allocations (those with lending state) are never evicted. Allocations that need attention are put in a
 * bounded notice queue, which the limiter's owner drains.
 *
 * Thread: the limiter's. Pure. Memory: handed in, zero-filled. */
#ifndef HR_LIMITER_STRICT_ALLOCATION_H
#define HR_LIMITER_STRICT_ALLOCATION_H

#include <stdint.h>

#include "base/bump.h"
#include "base/hash.h"
#include "limiter/algorithm/algorithm.h"
#include "limiter/strict/share.h"

/* Size of the notice queue. An allocation that finds it full is queued at its next request. */
#define HR_NOTICES_MAX 1024

/* Allocations are grouped by the top bits of their ids, so that those of a partition can be listed quickly. */
#define HR_ALLOCATION_GROUP_BITS 12

/* Properties shared by all allocations of a limit. `number` identifies the limit in all regions: a hash of its name,
 * key, algorithm, period and unit scale, or 0 if the limit has no allocations. It is even: the backend uses the lowest
 * bit. */
struct hr_cap {
    uint32_t number;
    enum hr_allocation_kind kind;
    struct hr_share_scale scale;
};

struct hr_allocation {
    struct hr_id128 id;
    uint32_t number;
    uint32_t next; /* in its hash chain or the free list */
    uint32_t group_next, group_previous;
    uint32_t generation; /* of the pool when it was last sized */
    uint16_t version;    /* of the limit at the last request */
    uint8_t kind;
    bool is_sized;   /* at least once */
    bool is_awaited; /* it can be sized after the store's next commit, and requests wait for that */
    bool is_noted;
    bool is_admitted; /* the backend has room for it */
    bool is_recent;   /* used since the last sweep */
    union {
        struct hr_share share;
        struct hr_escrow escrow;
    };
};

/* The store behind the cache. Each function may be NULL. */
struct hr_allocation_backend {
    /* Sizes an allocation, which it gets from hr_limiter_allocation. */
    void (*size)(void *context, struct hr_id128 id, uint32_t number, struct hr_now now);
    /* Called before an allocation is first charged. False if its limit may not have another counter. */
    bool (*admit)(void *context, struct hr_allocation *allocation, struct hr_now now);
    /* Starts a log write that covers a waiting cost. False if there is no room for the counter. */
    bool (*reserve)(void *context, struct hr_allocation *allocation, uint64_t cost, struct hr_now now);
    /* Saves an allocation before eviction. False if there is no room; it then stays cached. */
    bool (*evict)(void *context, struct hr_allocation *allocation, struct hr_now now);
    void *context;
};

struct hr_allocation_pool {
    struct hr_allocation *allocations; /* [0] is unused */
    uint32_t allocation_count;         /* including [0] */
    uint32_t used, fresh, free_head;
    uint32_t *heads, *groups;
    uint32_t head_mask;
    uint32_t generation;
    uint32_t sweep_at;
    uint32_t noted[HR_NOTICES_MAX]; /* ring buffer */
    uint32_t noted_first, noted_count;
    struct hr_allocation_backend backend;
};

/* allocations_max must be below 2^31. */
void hr_allocation_pool_init(struct hr_allocation_pool *pool, uint32_t allocations_max, struct hr_bump *bump);

/* NULL if the counter has no allocation. */
struct hr_allocation *hr_allocation_find(const struct hr_allocation_pool *pool, struct hr_id128 id, uint32_t number);

/* Finds or creates. NULL if the pool is full. The pointer is valid until the allocation is freed. */
struct hr_allocation *hr_allocation_get(struct hr_allocation_pool *pool, struct hr_id128 id, const struct hr_cap *cap,
                                        hr_ns now);

static inline bool hr_allocation_is_current(const struct hr_allocation_pool *pool,
                                            const struct hr_allocation *allocation)
{
    return allocation->is_sized && allocation->generation == pool->generation;
}

void hr_allocation_prefetch(const struct hr_allocation_pool *pool, struct hr_id128 id);

/* The current window of a quota or fixed window. */
struct hr_allocation_window {
    int64_t label;
    int64_t begin_ns, end_ns; /* Unix time */
};
struct hr_allocation_window hr_allocation_window_of(const struct hr_rule *rule, const struct hr_quota_clock *clock,
                                                    struct hr_wall wall);

/* The usage of a guard's counter, rounded up, for its escrow's `used`. */
uint64_t hr_allocation_used_of(const union hr_state *state, const struct hr_rule *rule, hr_ns now);

/* A counter with its allocation at one instant: the strict counterpart of algorithm.h. Only guards use `state`. */
struct hr_capped {
    struct hr_allocation *allocation;
    const struct hr_cap *cap;
    const struct hr_rule *rule;
    const union hr_state *state;
    const struct hr_context *context;
};

/* Advances the bucket, window or usage to now. Call it before the functions below. */
void hr_capped_advance(const struct hr_capped *capped);

/* True if the backend must size the allocation first. */
bool hr_capped_needs_size(const struct hr_allocation_pool *pool, const struct hr_capped *capped);

/* Records the demand of a request. A count preallocates by it, so there a request that has waited adds none. */
void hr_capped_ask(struct hr_allocation_pool *pool, const struct hr_capped *capped, uint64_t cost, bool has_waited);

/* Cost 0 always fits. The caller checks a guard's own counter. */
bool hr_capped_fits(const struct hr_capped *capped, uint64_t cost);

/* True if the cost fits but the log does not cover it yet. */
bool hr_capped_waits(const struct hr_capped *capped, uint64_t cost);
void hr_capped_take(const struct hr_capped *capped, uint64_t cost);
void hr_capped_give_back(const struct hr_capped *capped, uint64_t cost);

/* True if the region holds less than the whole cap, so that a denial may be due to its share. */
bool hr_capped_is_short(const struct hr_capped *capped);

/* What this region may still spend, and an estimate of what the other regions hold in addition. */
uint64_t hr_capped_remaining(const struct hr_capped *capped);
uint64_t hr_allocation_elsewhere(const struct hr_allocation *allocation, const struct hr_cap *cap,
                                 const struct hr_rule *rule);

/* Time until a denied cost fits: from the local share, or sooner by a loan if the other regions seem to have enough.
 * HR_NEVER_MS if the cost exceeds the cap. */
int64_t hr_capped_retry_ms(const struct hr_capped *capped, uint64_t cost);
int64_t hr_capped_reset_ms(const struct hr_capped *capped);

/* The delay of a request that a leaky bucket admits now. */
int64_t hr_capped_delay_ms(const struct hr_capped *capped);

/* Pops the notice queue. False if it is empty. */
bool hr_allocation_next_noted(struct hr_allocation_pool *pool, struct hr_id128 *ret_id, uint32_t *ret_number);

/* Clears the allocation in place, for when another node takes the counter over. */
void hr_allocation_reset(struct hr_allocation *allocation, hr_ns now);

void hr_allocation_free(struct hr_allocation_pool *pool, struct hr_allocation *allocation);

static inline bool hr_allocation_is_promoted(const struct hr_allocation *allocation)
{
    return allocation->kind == HR_ALLOCATION_SHARE ? allocation->share.is_promoted : allocation->escrow.is_promoted;
}

#endif
