#include "limiter/algorithm/lease.h"

#include "base/assert.h"
#include "limiter/memory/budget.h"

uint32_t hr_lease_bucket_count(uint32_t lease_count)
{
    uint32_t count = 1;
    while (count < lease_count) {
        count <<= 1;
    }
    return count;
}

void hr_lease_pool_init(struct hr_lease_pool *pool, struct hr_lease *leases, uint32_t lease_count, uint32_t *buckets)
{
    *pool = (struct hr_lease_pool){
        .leases = leases,
        .buckets = buckets,
        .bucket_mask = hr_lease_bucket_count(lease_count) - 1,
        .lease_count = lease_count,
        .fresh = 1,
    };
}

uint32_t hr_lease_pool_available(const struct hr_lease_pool *pool)
{
    return pool->free_count + (pool->lease_count - pool->fresh);
}

/* Ids are keyed hashes, so their low bits are uniformly distributed. */
static uint32_t *bucket_of(const struct hr_lease_pool *pool, struct hr_id128 id)
{
    return &pool->buckets[(uint32_t)id.lo & pool->bucket_mask];
}

/* Also finds a lease that has ended but is still queued for saving. */
static uint32_t find_any(const struct hr_lease_pool *pool, struct hr_id128 id)
{
    uint32_t index = *bucket_of(pool, id);
    while (index != 0 && !hr_id128_equal(pool->leases[index].id, id)) {
        index = pool->leases[index].chain;
    }
    return index;
}

uint32_t hr_lease_find(const struct hr_lease_pool *pool, struct hr_id128 id)
{
    uint32_t index = find_any(pool, id);
    return pool->leases[index].is_ended ? 0 : index;
}

bool hr_lease_pool_has_room_for(const struct hr_lease_pool *pool, struct hr_id128 id)
{
    return hr_lease_pool_available(pool) > 0 || find_any(pool, id) != 0;
}

uint32_t hr_lease_find_named(const struct hr_lease_pool *pool, struct hr_id128 name)
{
    uint32_t index = *bucket_of(pool, name);
    while (index != 0 && !hr_id128_equal(pool->leases[index].id, hr_lease_id_of(name, pool->leases[index].id))) {
        index = pool->leases[index].chain;
    }
    return pool->leases[index].is_ended ? 0 : index;
}

/* Reuses an ended lease whose end is not saved yet. It stays in the save queue, and is saved as live instead. */
static uint32_t revive(struct hr_lease_pool *pool, uint32_t index)
{
    struct hr_lease *lease = &pool->leases[index];
    hr_held_remove(pool->held, lease->account);
    *lease = (struct hr_lease){
        .id = lease->id, .chain = lease->chain, .next_changed = lease->next_changed, .is_queued = lease->is_queued};
    return index;
}

uint32_t hr_lease_new(struct hr_lease_pool *pool, struct hr_id128 id)
{
    hr_assert(hr_lease_pool_has_room_for(pool, id));
    hr_assert(hr_lease_find(pool, id) == 0);
    uint32_t ended = find_any(pool, id), index = pool->free_head;
    if (ended != 0) {
        return revive(pool, ended);
    }
    if (index == 0) {
        index = pool->fresh++;
    } else {
        pool->free_head = pool->leases[index].next;
        pool->free_count--;
    }
    uint32_t *bucket = bucket_of(pool, id);
    pool->leases[index] = (struct hr_lease){.id = id, .chain = *bucket};
    *bucket = index;
    return index;
}

static void put_free(struct hr_lease_pool *pool, uint32_t index)
{
    hr_assert(!pool->leases[index].is_queued);
    uint32_t *link = bucket_of(pool, pool->leases[index].id);
    while (*link != index) {
        link = &pool->leases[*link].chain;
    }
    *link = pool->leases[index].chain;
    hr_held_remove(pool->held, pool->leases[index].account);
    pool->leases[index].account = 0;
    pool->leases[index].next = pool->free_head;
    pool->free_head = index;
    pool->free_count++;
}

void hr_lease_free(struct hr_lease_pool *pool, uint32_t index)
{
    struct hr_lease *lease = &pool->leases[index];
    if (lease->is_saved) {
        lease->is_ended = true;
        hr_lease_mark_changed(pool, index);
        return;
    }
    put_free(pool, index);
}

void hr_lease_mark_changed(struct hr_lease_pool *pool, uint32_t index)
{
    struct hr_lease *lease = &pool->leases[index];
    if (!lease->is_saved || lease->is_queued) {
        return;
    }
    lease->is_queued = true;
    lease->next_changed = 0;
    if (pool->changed_tail == 0) {
        pool->changed_head = index;
    } else {
        pool->leases[pool->changed_tail].next_changed = index;
    }
    pool->changed_tail = index;
}

bool hr_lease_next_changed(struct hr_lease_pool *pool, struct hr_lease *ret_lease)
{
    uint32_t index = pool->changed_head;
    if (index == 0) {
        return false;
    }
    struct hr_lease *lease = &pool->leases[index];
    pool->changed_head = lease->next_changed;
    if (pool->changed_head == 0) {
        pool->changed_tail = 0;
    }
    lease->is_queued = false;
    *ret_lease = *lease;
    if (lease->is_ended) {
        put_free(pool, index);
    }
    return true;
}
