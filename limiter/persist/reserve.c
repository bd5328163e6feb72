#include "limiter/persist/reserve.h"

#include "base/assert.h"
#include "base/defect.h"
#include "base/minmax.h"
#include "limiter/memory/budget.h"

/* The chunk size adapts to the time from one raise's commit to the next raise. It doubles below MIN and halves above
 * MAX. It also doubles below MAX if the reserve ran dry, as happens when a raise waits behind other batches. */
#define CHUNK_LASTS_NS_MIN (100 * HR_NS_PER_MS)
#define CHUNK_LASTS_NS_MAX (2 * HR_NS_PER_S)

void hr_reserve_pool_init(struct hr_reserve_pool *pool, struct hr_reserve *reserves, uint32_t reserve_count)
{
    *pool = (struct hr_reserve_pool){.reserves = reserves, .reserve_count = reserve_count, .fresh = 1};
}

uint32_t hr_reserve_new(struct hr_reserve_pool *pool, struct hr_id128 counter)
{
    uint32_t index = pool->free_head;
    if (index != 0) {
        pool->free_head = pool->reserves[index].next;
    } else if (pool->fresh < pool->reserve_count) {
        index = pool->fresh++;
    } else {
        return 0;
    }
    pool->reserves[index] = (struct hr_reserve){.counter = counter, .period = HR_RESERVE_NO_PERIOD};
    pool->used++;
    return index;
}

void hr_reserve_free(struct hr_reserve_pool *pool, uint32_t index)
{
    hr_assert(!pool->reserves[index].is_queued);
    hr_assert(pool->reserves[index].asked == 0);
    hr_held_remove(pool->held, pool->reserves[index].account);
    pool->reserves[index].next = pool->free_head;
    pool->free_head = index;
    pool->used--;
}

/* Requests a raise. While one is in flight, the reserve is not queued; finish_raise checks it again. */
static void request_raise(struct hr_reserve_pool *pool, uint32_t index)
{
    struct hr_reserve *reserve = &pool->reserves[index];
    if (reserve->is_copy || pool->has_ended) {
        return;
    }
    reserve->is_wanted = true;
    if (hr_reserve_is_raising(pool, index)) {
        return;
    }
    reserve->is_queued = true;
    reserve->next = 0;
    if (pool->wanted_tail == 0) {
        pool->wanted_head = index;
    } else {
        pool->reserves[pool->wanted_tail].next = index;
    }
    pool->wanted_tail = index;
}

/* Discards all units, including those in flight. */
static void discard_units(struct hr_reserve *reserve)
{
    reserve->is_void |= reserve->asked > 0;
    reserve->is_covered = false;
    reserve->left = 0;
}

void hr_reserve_set_period(struct hr_reserve_pool *pool, uint32_t index, int64_t period)
{
    struct hr_reserve *reserve = &pool->reserves[index];
    if (!reserve->is_copy) {
        discard_units(reserve);
        reserve->period = period;
        reserve->may_owe = false;
    }
}

void hr_reserve_allow_debt(struct hr_reserve_pool *pool, uint32_t index, hr_ns now)
{
    struct hr_reserve *reserve = &pool->reserves[index];
    if (!reserve->is_copy && !reserve->may_owe) {
        hr_reserve_set_period(pool, index, reserve->period);
        reserve->may_owe = true;
    }
    reserve->owed_s = (uint16_t)(now / HR_NS_PER_S);
}

/* Clears an unused `may_owe`; true if it did. The flag outlasts any wait for the store, so no request waits twice. */
static bool end_unused_debt(struct hr_reserve *reserve, hr_ns now)
{
    const uint16_t unused_s = (uint16_t)(now / HR_NS_PER_S - reserve->owed_s);
    const bool ends = reserve->may_owe && unused_s >= HR_RESERVE_IDLE_NS / HR_NS_PER_S;
    reserve->may_owe &= !ends;
    return ends;
}

static void add_awaited(struct hr_reserve_pool *pool, struct hr_reserve *reserve, uint64_t cost, hr_ns now)
{
    if (now != pool->round_at) {
        pool->round_at = now;
        hr_reserve_begin_round(pool);
    }
    if (reserve->round != pool->round) {
        reserve->round = pool->round;
        reserve->awaited = 0;
    }
    reserve->awaited = hr_min(UINT64_MAX / 2, reserve->awaited + cost);
}

bool hr_reserve_covers(struct hr_reserve_pool *pool, uint32_t index, uint64_t cost, hr_ns now)
{
    struct hr_reserve *reserve = &pool->reserves[index];
    if (cost <= reserve->left || hr_defect(MARK_EARLY)) {
        return true;
    }
    if (!reserve->is_wanted || reserve->cost <= cost) {
        reserve->cost = cost;
    }
    reserve->ran_dry |= reserve->is_wanted || reserve->asked > 0;
    add_awaited(pool, reserve, cost, now);
    pool->is_urgent = true;
    request_raise(pool, index);
    return false;
}

/* True if the available and the in-flight units together are at most half a chunk. A chunk of 0 is never low. */
static bool runs_low(const struct hr_reserve *reserve)
{
    return reserve->chunk > 0 && reserve->left + reserve->asked <= reserve->chunk / 2;
}

void hr_reserve_void(struct hr_reserve_pool *pool, uint32_t index)
{
    struct hr_reserve *reserve = &pool->reserves[index];
    if (reserve->is_copy) {                     /* the owner spends these units, not this node */
        reserve->period = HR_RESERVE_NO_PERIOD; /* the counter may have another calendar now */
        return;
    }
    discard_units(reserve);
    pool->is_urgent = true; /* urgent: the stored record is not an upper bound */
    request_raise(pool, index);
}

void hr_reserve_copy(struct hr_reserve_pool *pool, uint32_t index, struct hr_reserved reserved)
{
    struct hr_reserve *reserve = &pool->reserves[index];
    discard_units(reserve);
    reserve->is_wanted = false;
    reserve->is_copy = true;
    reserve->left = reserved.units;
    reserve->period = reserved.period;
    reserve->may_owe = reserved.may_owe;
}

struct hr_reserved hr_reserve_own(struct hr_reserve_pool *pool, uint32_t index)
{
    struct hr_reserve *reserve = &pool->reserves[index];
    const struct hr_reserved reserved = {reserve->left, reserve->period, reserve->may_owe};
    if (!reserve->is_copy) {
        return (struct hr_reserved){0};
    }
    reserve->is_copy = false;
    hr_reserve_void(pool, index);
    return reserved;
}

void hr_reserve_take(struct hr_reserve_pool *pool, uint32_t index, uint64_t cost, hr_ns now)
{
    hr_assert(index != 0);
    struct hr_reserve *reserve = &pool->reserves[index];
    if (cost > reserve->left) {
        hr_reserve_void(pool, index);
        return;
    }
    reserve->left -= cost;
    reserve->used_s = (uint8_t)(now / HR_NS_PER_S);
    if (!reserve->is_wanted) {
        reserve->cost = cost;
    }
    if (runs_low(reserve)) {
        request_raise(pool, index);
    }
}

uint32_t hr_reserve_next_wanted(struct hr_reserve_pool *pool)
{
    hr_assert((pool->wanted_head == 0) == (pool->wanted_tail == 0));
    uint32_t index = pool->wanted_head;
    if (index != 0) {
        pool->wanted_head = pool->reserves[index].next;
        if (pool->wanted_head == 0) {
            pool->wanted_tail = 0;
        }
        pool->is_urgent &= pool->wanted_head != 0;
        pool->reserves[index].is_queued = false;
    }
    return index;
}

/* The chunk of a counter that is not busy. Before any request it is one unit, so that the first starts a raise. */
static uint64_t idle_chunk(const struct hr_reserve *reserve, uint64_t capacity)
{
    uint64_t most = capacity / HR_RESERVE_IDLE_CHUNKS_PER_CAPACITY;
    return reserve->cost > most ? most : hr_min(most, hr_max(1, HR_RESERVE_CHUNK_REQUESTS * reserve->cost));
}

static uint64_t busy_chunk(uint64_t capacity)
{
    return capacity / HR_RESERVE_CHUNKS_PER_CAPACITY + 1;
}

/* The most units to reserve: for the chunk and the waiting requests together. */
static uint64_t units_max(const struct hr_reserve *reserve, uint64_t capacity)
{
    return hr_max(busy_chunk(capacity), idle_chunk(reserve, capacity) + reserve->cost);
}

void hr_reserve_give_back(struct hr_reserve_pool *pool, uint32_t index, uint64_t units, uint64_t capacity)
{
    struct hr_reserve *reserve = &pool->reserves[index];
    const uint64_t most = units_max(reserve, capacity), reserved = hr_reserve_bound(pool, index);
    if (reserve->is_covered && reserved < most) {
        hr_assert(!reserve->is_copy);
        reserve->left += hr_min(units, most - reserved);
    }
}

/* Adapts the chunk size to the spending rate, within its bounds. */
static uint64_t next_chunk(const struct hr_reserve *reserve, uint64_t capacity, hr_ns now)
{
    uint64_t chunk = reserve->chunk;
    if (now - reserve->raised_at < (reserve->ran_dry ? CHUNK_LASTS_NS_MAX : CHUNK_LASTS_NS_MIN)) {
        chunk = hr_max(hr_min(busy_chunk(capacity), 2 * chunk), reserve->cost);
    } else if (now - reserve->raised_at > CHUNK_LASTS_NS_MAX) {
        chunk /= 2;
    }
    return hr_max(chunk, idle_chunk(reserve, capacity));
}

bool hr_reserve_trim(struct hr_reserve_pool *pool, uint32_t index, uint64_t capacity, hr_ns now)
{
    struct hr_reserve *reserve = &pool->reserves[index];
    if (reserve->is_copy || hr_reserve_is_raising(pool, index) || now - reserve->raised_at < HR_RESERVE_IDLE_NS) {
        return false;
    }
    reserve->chunk = idle_chunk(reserve, capacity);
    const uint64_t kept = (uint8_t)(now / HR_NS_PER_S - reserve->used_s) < HR_RESERVE_KEPT_S ? reserve->chunk : 0;
    bool has_more = reserve->left > kept;
    reserve->left = hr_min(reserve->left, kept);
    return end_unused_debt(reserve, now) || has_more;
}

uint64_t hr_reserve_raise(struct hr_reserve_pool *pool, uint32_t index, uint64_t capacity, hr_ns now)
{
    struct hr_reserve *reserve = &pool->reserves[index];
    hr_assert(!reserve->is_queued);
    hr_assert(!reserve->is_copy);
    hr_assert(reserve->asked == 0);
    (void)end_unused_debt(reserve, now);
    reserve->chunk = next_chunk(reserve, capacity, now);
    if (reserve->awaited > 0) { /* the largest request may have asked in an earlier round */
        reserve->awaited = hr_max(reserve->awaited, reserve->cost);
    }
    uint64_t wanted = hr_min(reserve->chunk + reserve->awaited, units_max(reserve, capacity));
    reserve->asked = wanted > reserve->left ? wanted - reserve->left : 1;
    reserve->raised_at = now;
    reserve->ran_dry = false;
    reserve->awaited = 0;
    reserve->is_wanted = false;
    reserve->next = pool->asked_head;
    pool->asked_head = index;
    return reserve->left + reserve->asked;
}

/* A stored raise is followed by another only if one was requested meanwhile. Having few units is no reason by itself,
 * since a raise need not add any: a quota that has no current period gets none. */
static void finish_raise(struct hr_reserve_pool *pool, uint32_t index, bool is_stored, hr_ns now)
{
    struct hr_reserve *reserve = &pool->reserves[index];
    const bool was_requested = reserve->is_wanted || hr_defect(RAISE_REPEATS), was_voided = reserve->is_void;
    if (is_stored && !reserve->is_void) {
        reserve->left += reserve->asked;
        reserve->is_covered = true;
    }
    if (is_stored) {
        reserve->raised_at = now;
    }
    reserve->used_s = (uint8_t)(now / HR_NS_PER_S);
    if (!is_stored || reserve->is_void) { /* the retry follows at once, and would double the chunk */
        reserve->chunk -= reserve->chunk / 2;
    }
    reserve->asked = 0;
    reserve->is_void = false;
    /* a request that arrived during the raise is not covered */
    bool is_short = reserve->is_wanted && reserve->cost > reserve->left;
    reserve->is_wanted = false;
    if (!is_short) {
        reserve->awaited = 0;
    }
    pool->is_urgent |= is_short;
    if (is_short || !is_stored || (was_requested && (was_voided || runs_low(reserve)))) {
        request_raise(pool, index);
    }
}

void hr_reserve_finish_raises(struct hr_reserve_pool *pool, bool is_stored, hr_ns now)
{
    uint32_t index = pool->asked_head;
    pool->asked_head = 0;
    hr_reserve_begin_round(pool);
    while (index != 0) {
        uint32_t next = pool->reserves[index].next;
        hr_assert(pool->reserves[index].asked > 0);
        finish_raise(pool, index, is_stored, now);
        index = next;
    }
}
