/* Reserve: the units that a counter with durability `reserved` may spend before its next write. The stored record has
 * the counter's state and a number of reserved units. While the counter spends no more than that number, the record is
 * an upper bound of its spending, so a crash admits nothing twice.
 *
 * A raise writes a new record that reserves another chunk. It starts before the units run out, so steady traffic does
 * not wait. At most one chunk is reserved, plus the cost of the requests that wait; this bounds the loss in a crash. A
 * chunk starts at 1 % of the capacity or less, grows to about a second of a busy counter's traffic (several on a slow
 * disk), and shrinks again when the counter is idle. It never exceeds an eighth of the capacity, unless a single
 * request costs more. A counter that spends nothing gives all its units back.
 *
 * A quota's units may be spent only in one period, which the record names. So a crash charges them to no later period.
 *
 * After a crash the units are charged only as far as they fit, unless the record allows debt (`may_owe`). That flag is
 * cleared once no request has needed it for HR_RESERVE_IDLE_NS.
 *
 * Index 0 means no reserve. Thread: the limiter's. Memory: the caller's, zero-filled. */
#ifndef HR_LIMITER_PERSIST_RESERVE_H
#define HR_LIMITER_PERSIST_RESERVE_H

#include <stdint.h>

#include "base/hash.h"
#include "base/units.h"

/* The chunk of a counter that is not busy covers 64 requests, but is at most 1 % of the capacity. Below a capacity of
 * 100 that is 0, so an occasional request waits for the store. */
#define HR_RESERVE_CHUNK_REQUESTS 64
#define HR_RESERVE_IDLE_CHUNKS_PER_CAPACITY 100

/* A counter is idle when it has needed no raise for this long. */
#define HR_RESERVE_IDLE_NS (5 * HR_NS_PER_S)

/* The largest chunk is the capacity divided by this. */
#define HR_RESERVE_CHUNKS_PER_CAPACITY 8

/* A counter that has spent nothing for this many seconds keeps no units, and its next request waits for the store. */
#define HR_RESERVE_KEPT_S 15

/* A quota's owner with no period must reserve again. In a record or a copy, the units then apply to any period. */
#define HR_RESERVE_NO_PERIOD INT64_MIN

/* What an owner may have spent since a record. */
struct hr_reserved {
    uint64_t units;
    int64_t period; /* of a quota, as in struct hr_reserve */
    bool may_owe;
};

struct hr_reserve {
    struct hr_id128 counter;
    uint64_t left;    /* stored units that may be spent now */
    uint64_t asked;   /* units that the raise in flight adds; 0: none is in flight */
    uint64_t chunk;   /* the units to have after the next raise */
    uint64_t cost;    /* of the last request, or of the largest that waits for a raise */
    uint64_t awaited; /* the sum of the costs that were not covered in `round` */
    int64_t period;   /* of a quota: the last in which the units may be spent */
    hr_ns raised_at;  /* when the last raise started; after its commit, the time of the commit */
    bool is_wanted;   /* a raise is needed */
    bool ran_dry;     /* since the last raise started, a request found no units although a raise was under way */
    bool is_queued;
    bool is_void;    /* discard the units of the raise in flight */
    bool is_copy;    /* the owner may spend `left` without replicating it, so it is charged on takeover */
    bool may_owe;    /* the units may be spent beyond the limit */
    bool is_covered; /* a raise is stored, and its record is still an upper bound of the spending */
    uint8_t used_s;  /* the steady second in which units were last spent or stored; it wraps */
    uint16_t account;
    uint16_t owed_s; /* the steady second in which a request last needed `may_owe`; it wraps */
    uint32_t next;   /* link in the wanted queue, the in-flight list or the free list */
    uint32_t round;  /* the pool's `round` when `awaited` last grew */
};

struct hr_reserve_pool {
    struct hr_reserve *reserves; /* [0] is not used */
    uint32_t reserve_count;      /* including [0] */
    uint32_t used;               /* excluding [0] */
    uint32_t fresh, free_head;   /* as in algorithm/lease.h */
    uint32_t wanted_head, wanted_tail;
    uint32_t asked_head; /* the list of raises in flight */
    uint32_t *held;      /* by account (memory/budget.h) */
    hr_ns round_at;      /* the time of the current round */
    uint32_t round;      /* counts the rounds in which waiting requests have asked, and wraps */
    bool is_urgent;      /* a queued raise is urgent, usually because a request waits for it */
    bool has_ended;      /* the node is stopping: units that were raised now would stay charged */
};

void hr_reserve_pool_init(struct hr_reserve_pool *pool, struct hr_reserve *reserves, uint32_t reserve_count);

/* True if no reserve has ever been allocated. */
static inline bool hr_reserve_pool_is_unused(const struct hr_reserve_pool *pool)
{
    return pool->fresh == 1;
}

/* True if the pool is less than three quarters full. */
static inline bool hr_reserve_pool_has_room(const struct hr_reserve_pool *pool)
{
    return pool->used < pool->reserve_count - pool->reserve_count / 4;
}

/* Returns 0 if the pool is full. */
uint32_t hr_reserve_new(struct hr_reserve_pool *pool, struct hr_id128 counter);

void hr_reserve_free(struct hr_reserve_pool *pool, uint32_t index);

/* True if at least `units` are reserved. */
static inline bool hr_reserve_has(const struct hr_reserve_pool *pool, uint32_t index, uint64_t units)
{
    return pool->reserves[index].left >= units;
}

/* True if a raise is queued or in flight. */
static inline bool hr_reserve_is_raising(const struct hr_reserve_pool *pool, uint32_t index)
{
    return pool->reserves[index].is_queued || pool->reserves[index].asked > 0;
}

/* Moves an owner's reserve to another period. Discards all units, including those in flight. */
void hr_reserve_set_period(struct hr_reserve_pool *pool, uint32_t index, int64_t period);

/* Lets an owner spend beyond the limit. Call it for each such request. If `may_owe` was not set yet, it discards all
 * units, including those in flight, because their record does not allow debt. */
void hr_reserve_allow_debt(struct hr_reserve_pool *pool, uint32_t index, hr_ns now);

/* True if cost is reserved. Otherwise requests a raise that covers it.
 *
 * A waiting request may ask any number of times, and must count once. So only the costs of one round add up: those that
 * ask with the same `now`, and with no hr_reserve_begin_round in between. After a batch all waiting requests ask in one
 * round. */
bool hr_reserve_covers(struct hr_reserve_pool *pool, uint32_t index, uint64_t cost, hr_ns now);

/* Call it before waiting requests ask again. They may be woken twice with the same `now`. */
static inline void hr_reserve_begin_round(struct hr_reserve_pool *pool)
{
    pool->round++;
}

/* Spends cost, and requests a raise if few units are left. The cost may be uncovered only if the limit's durability has
 * changed since the units were reserved; the reserve is then voided. */
void hr_reserve_take(struct hr_reserve_pool *pool, uint32_t index, uint64_t cost, hr_ns now);

/* Takes back the units of a quota's hold that was undone in the reserve's period, so that a request which is retried
 * while it waits for another counter does not look like traffic. Every record covers them, as spent or as reserved.
 * That is not so for a rate, whose spent units expire. `capacity` is the limit's. */
void hr_reserve_give_back(struct hr_reserve_pool *pool, uint32_t index, uint64_t units, uint64_t capacity);

/* Discards all units, including those in flight, because the stored record is not an upper bound any more. Requests a
 * raise, which writes a new record. */
void hr_reserve_void(struct hr_reserve_pool *pool, uint32_t index);

/* Marks the counter as a copy whose owner may spend `reserved` before it replicates again. Discards this node's own
 * reserved units; a copy is never raised. */
void hr_reserve_copy(struct hr_reserve_pool *pool, uint32_t index, struct hr_reserved reserved);

/* Makes this node the counter's owner. If it was a copy, requests a raise and returns the units to charge; else 0. */
struct hr_reserved hr_reserve_own(struct hr_reserve_pool *pool, uint32_t index);

/* The head of the wanted queue, without removing it. Requesting another raise for it meanwhile has no effect. */
static inline uint32_t hr_reserve_first_wanted(const struct hr_reserve_pool *pool)
{
    return pool->wanted_head;
}

/* Pops the wanted queue; 0 if it is empty. */
uint32_t hr_reserve_next_wanted(struct hr_reserve_pool *pool);

/* Starts a raise and returns the reserved units to write into the record. `capacity` is the limit's.
 * Call it after hr_reserve_next_wanted. */
uint64_t hr_reserve_raise(struct hr_reserve_pool *pool, uint32_t index, uint64_t capacity, hr_ns now);

/* Shrinks an idle counter's reserve to its initial chunk, or to 0 after HR_RESERVE_KEPT_S without spending, and clears
 * an unused `may_owe`. True if the counter's record should then be written again. */
bool hr_reserve_trim(struct hr_reserve_pool *pool, uint32_t index, uint64_t capacity, hr_ns now);

/* Completes all raises in flight. is_stored says whether their records were written. O(raises). */
void hr_reserve_finish_raises(struct hr_reserve_pool *pool, bool is_stored, hr_ns now);

/* The reserved units for a record, including those in flight, so that the record remains an upper bound. */
static inline uint64_t hr_reserve_bound(const struct hr_reserve_pool *pool, uint32_t index)
{
    return index == 0 ? 0 : pool->reserves[index].left + pool->reserves[index].asked;
}

#endif
