#include "limiter/strict/allocation.h"

#include <stddef.h>

#include "base/assert.h"
#include "base/minmax.h"

/* The retry time when no better estimate exists. */
#define RETRY_MS 1000

void hr_allocation_pool_init(struct hr_allocation_pool *pool, uint32_t allocations_max, struct hr_bump *bump)
{
    uint32_t heads = 16;
    while (heads < allocations_max) {
        heads *= 2;
    }
    pool->allocation_count = allocations_max + 1;
    pool->allocations =
        hr_bump_take(bump, allocations_max > 0 ? pool->allocation_count : 0, sizeof(struct hr_allocation), 64);
    pool->heads = hr_bump_take(bump, allocations_max > 0 ? heads : 0, sizeof(uint32_t), 64);
    pool->groups = hr_bump_take(bump, allocations_max > 0 ? 1U << HR_ALLOCATION_GROUP_BITS : 0, sizeof(uint32_t), 64);
    pool->head_mask = heads - 1;
    pool->fresh = 1;
}

static uint32_t *head_of(const struct hr_allocation_pool *pool, struct hr_id128 id)
{
    return &pool->heads[(uint32_t)id.lo & pool->head_mask];
}

static uint32_t *group_of(const struct hr_allocation_pool *pool, struct hr_id128 id)
{
    return &pool->groups[id.hi >> (64 - HR_ALLOCATION_GROUP_BITS)];
}

struct hr_allocation *hr_allocation_find(const struct hr_allocation_pool *pool, struct hr_id128 id, uint32_t number)
{
    uint32_t index = *head_of(pool, id);
    while (index != 0 &&
           (pool->allocations[index].number != number || !hr_id128_equal(pool->allocations[index].id, id))) {
        index = pool->allocations[index].next;
    }
    return index == 0 ? NULL : &pool->allocations[index];
}

void hr_allocation_prefetch(const struct hr_allocation_pool *pool, struct hr_id128 id)
{
    __builtin_prefetch(head_of(pool, id));
}

/* Returns 0 if the pool is full. */
static uint32_t take_free(struct hr_allocation_pool *pool)
{
    uint32_t index = pool->free_head;
    if (index != 0) {
        pool->free_head = pool->allocations[index].next;
    } else if (pool->fresh < pool->allocation_count) {
        index = pool->fresh++;
    }
    return index;
}

struct hr_allocation *hr_allocation_get(struct hr_allocation_pool *pool, struct hr_id128 id, const struct hr_cap *cap,
                                        hr_ns now)
{
    hr_assert(cap->number != 0);
    struct hr_allocation *allocation = hr_allocation_find(pool, id, cap->number);
    uint32_t index = allocation == NULL ? take_free(pool) : 0;
    if (index == 0) {
        return allocation;
    }
    uint32_t *head = head_of(pool, id);
    allocation = &pool->allocations[index];
    *allocation = (struct hr_allocation){.id = id, .number = cap->number, .next = *head, .kind = (uint8_t)cap->kind};
    *head = index;
    allocation->group_next = *group_of(pool, id);
    pool->allocations[allocation->group_next].group_previous = index;
    *group_of(pool, id) = index;
    pool->used++;
    hr_allocation_reset(allocation, now);
    return allocation;
}

void hr_allocation_reset(struct hr_allocation *allocation, hr_ns now)
{
    allocation->is_sized = allocation->is_awaited = allocation->is_admitted = false;
    if (allocation->kind == HR_ALLOCATION_SHARE) {
        hr_share_init(&allocation->share, now);
        return;
    }
    allocation->escrow = (struct hr_escrow){.label = INT64_MIN, .wants_notice = true};
    if (allocation->kind == HR_ALLOCATION_GUARD) {
        hr_escrow_enter(&allocation->escrow, 0); /* its only window */
    }
}

struct hr_allocation_window hr_allocation_window_of(const struct hr_rule *rule, const struct hr_quota_clock *clock,
                                                    struct hr_wall wall)
{
    struct hr_allocation_window window = {0};
    if (hr_algorithm_resets_each_period(rule->algorithm) && !hr_algorithm_has_calendar(rule->algorithm)) {
        int64_t period_ns = (int64_t)rule->period_ns;
        window.label = wall.ns / period_ns;
        window.begin_ns = window.label * period_ns;
        window.end_ns = window.begin_ns + period_ns;
    } else if (hr_algorithm_has_calendar(rule->algorithm)) {
        const struct hr_period *period = &clock->current;
        window.label = period->number;
        window.begin_ns = hr_clamp_time(period->begin_s < 0 ? 0 : period->begin_s * HR_NS_PER_S);
        window.end_ns = period->end_s > HR_TIME_NS_MAX / HR_NS_PER_S ? HR_TIME_NS_MAX : period->end_s * HR_NS_PER_S;
    }
    return window;
}

/* A sliding window's usage includes part of the previous window. Deriving it from `remaining` rounds it up. */
uint64_t hr_allocation_used_of(const union hr_state *state, const struct hr_rule *rule, hr_ns now)
{
    if (hr_algorithm_has_leases(rule->algorithm)) {
        return state->concurrency.held;
    }
    uint64_t remaining = hr_state_remaining(state, rule, &(struct hr_context){.now.steady = now});
    return remaining > 0 ? rule->capacity - remaining : state->sliding_window.previous + state->sliding_window.current;
}

void hr_capped_advance(const struct hr_capped *capped)
{
    const struct hr_now now = capped->context->now;
    struct hr_allocation *allocation = capped->allocation;
    switch (capped->cap->kind) {
    case HR_ALLOCATION_SHARE:
        hr_share_advance(&allocation->share, &capped->cap->scale, now.steady);
        return;
    case HR_ALLOCATION_ESCROW:
        hr_escrow_enter(&allocation->escrow,
                        hr_allocation_window_of(capped->rule, capped->context->clock, now.wall).label);
        return;
    case HR_ALLOCATION_GUARD:
        allocation->escrow.used = hr_allocation_used_of(capped->state, capped->rule, now.steady);
        return;
    case HR_ALLOCATION_NONE:
        return;
    }
}

/* True for a window that has just begun. */
static bool is_new_window(const struct hr_allocation *allocation)
{
    return allocation->kind != HR_ALLOCATION_SHARE && allocation->escrow.permission == 0 &&
           allocation->escrow.wants_notice;
}

bool hr_capped_needs_size(const struct hr_allocation_pool *pool, const struct hr_capped *capped)
{
    const struct hr_allocation *allocation = capped->allocation;
    return !hr_allocation_is_current(pool, allocation) || is_new_window(allocation);
}

static void note(struct hr_allocation_pool *pool, struct hr_allocation *allocation)
{
    if (allocation->is_noted || pool->noted_count == HR_NOTICES_MAX) {
        return;
    }
    allocation->is_noted = true;
    pool->noted[(pool->noted_first + pool->noted_count) % HR_NOTICES_MAX] = (uint32_t)(allocation - pool->allocations);
    pool->noted_count++;
}

void hr_capped_ask(struct hr_allocation_pool *pool, const struct hr_capped *capped, uint64_t cost, bool has_waited)
{
    struct hr_allocation *allocation = capped->allocation;
    if (cost > capped->rule->capacity) { /* no share would help */
        return;
    }
    if (capped->cap->kind == HR_ALLOCATION_SHARE) {
        hr_share_ask(&allocation->share, &capped->cap->scale, cost);
    } else if (has_waited) {
        hr_escrow_ask_again(&allocation->escrow, cost);
    } else {
        hr_escrow_ask(&allocation->escrow, cost);
    }
    bool wants_notice =
        capped->cap->kind == HR_ALLOCATION_SHARE ? allocation->share.wants_notice : allocation->escrow.wants_notice;
    if (wants_notice) {
        note(pool, allocation);
    }
}

bool hr_capped_fits(const struct hr_capped *capped, uint64_t cost)
{
    const struct hr_allocation *allocation = capped->allocation;
    if (cost == 0) {
        return true;
    }
    if (capped->cap->kind == HR_ALLOCATION_SHARE) {
        return hr_share_fits(&allocation->share, &capped->cap->scale, cost);
    }
    return cost <= hr_escrow_remaining(&allocation->escrow);
}

bool hr_capped_waits(const struct hr_capped *capped, uint64_t cost)
{
    if (capped->cap->kind == HR_ALLOCATION_SHARE) {
        return hr_share_waits(&capped->allocation->share, &capped->cap->scale, cost);
    }
    return capped->cap->kind == HR_ALLOCATION_ESCROW && hr_escrow_waits(&capped->allocation->escrow, cost);
}

void hr_capped_take(const struct hr_capped *capped, uint64_t cost)
{
    if (capped->cap->kind == HR_ALLOCATION_SHARE) {
        hr_share_take(&capped->allocation->share, &capped->cap->scale, cost);
    } else {
        hr_escrow_take(&capped->allocation->escrow, cost);
    }
}

void hr_capped_give_back(const struct hr_capped *capped, uint64_t cost)
{
    if (capped->cap->kind == HR_ALLOCATION_SHARE) {
        hr_share_give_back(&capped->allocation->share, &capped->cap->scale, cost);
    } else {
        hr_escrow_give_back(&capped->allocation->escrow, cost);
    }
}

bool hr_capped_is_short(const struct hr_capped *capped)
{
    const struct hr_rule *rule = capped->rule;
    if (capped->cap->kind != HR_ALLOCATION_SHARE) {
        return capped->allocation->escrow.permission < rule->capacity;
    }
    const struct hr_bucket_size *size = &capped->allocation->share.size;
    uint32_t shift = capped->cap->scale.shift;
    return size->refill < (int64_t)(rule->rate << shift) || size->depth < (int64_t)(rule->capacity << shift);
}

uint64_t hr_capped_remaining(const struct hr_capped *capped)
{
    if (capped->cap->kind == HR_ALLOCATION_SHARE) {
        return hr_share_remaining(&capped->allocation->share, &capped->cap->scale);
    }
    uint64_t left = hr_escrow_remaining(&capped->allocation->escrow);
    if (capped->cap->kind == HR_ALLOCATION_ESCROW) {
        return left;
    }
    uint64_t own = hr_state_remaining(capped->state, capped->rule, capped->context);
    return hr_min(own, left);
}

/* Estimated units that the other regions hold. */
static int64_t units_elsewhere(const struct hr_allocation *allocation, const struct hr_cap *cap,
                               const struct hr_rule *rule)
{
    int64_t units;
    if (cap->kind == HR_ALLOCATION_SHARE) {
        units = (int64_t)(rule->capacity << cap->scale.shift) - allocation->share.size.depth -
                hr_share_spent_elsewhere(&allocation->share, &cap->scale, (int64_t)(rule->rate << cap->scale.shift));
    } else {
        uint64_t here = allocation->escrow.used + hr_escrow_remaining(&allocation->escrow);
        units = (int64_t)rule->capacity - (int64_t)here - allocation->escrow.elsewhere.spent;
    }
    return hr_max(units, 0);
}

uint64_t hr_allocation_elsewhere(const struct hr_allocation *allocation, const struct hr_cap *cap,
                                 const struct hr_rule *rule)
{
    uint64_t units = (uint64_t)units_elsewhere(allocation, cap, rule);
    if (cap->kind != HR_ALLOCATION_SHARE) {
        return units;
    }
    return ((units + (uint64_t)allocation->share.level) >> cap->scale.shift) -
           hr_share_remaining(&allocation->share, &cap->scale);
}

/* The time for a loan that would make the cost fit; 0 if the other regions cannot lend that much. */
static int64_t loan_ms(const struct hr_capped *capped, uint64_t cost)
{
    const struct hr_allocation *allocation = capped->allocation;
    bool is_bucket = capped->cap->kind == HR_ALLOCATION_SHARE;
    const struct hr_elsewhere *elsewhere = is_bucket ? &allocation->share.elsewhere : &allocation->escrow.elsewhere;
    int64_t missing = is_bucket ? (int64_t)(cost << capped->cap->scale.shift) - allocation->share.level
                                : (int64_t)cost - (int64_t)hr_escrow_remaining(&allocation->escrow);
    return missing <= units_elsewhere(allocation, capped->cap, capped->rule) - elsewhere->kept ? elsewhere->loan_ms : 0;
}

static int64_t end_ms(const struct hr_capped *capped)
{
    struct hr_wall wall = capped->context->now.wall;
    struct hr_allocation_window window = hr_allocation_window_of(capped->rule, capped->context->clock, wall);
    return window.end_ns > wall.ns ? hr_ms_ceil(window.end_ns - wall.ns) : 0;
}

/* Treats the part of the cap that the region does not hold as in use here. */
static int64_t guard_retry_ms(const struct hr_capped *capped, uint64_t cost)
{
    uint64_t permission = capped->allocation->escrow.permission, capacity = capped->rule->capacity;
    uint64_t lacking = permission < capacity ? capacity - permission : 0;
    if (cost > capacity - lacking) {
        return RETRY_MS;
    }
    int64_t retry_ms = hr_state_retry_ms(capped->state, capped->rule, cost + lacking, capped->context);
    return retry_ms > 0 ? retry_ms : RETRY_MS;
}

/* For a cost above the region's depth, returns the time in which the whole cap refills that much. */
static int64_t local_retry_ms(const struct hr_capped *capped, uint64_t cost)
{
    const struct hr_rule *rule = capped->rule;
    if (capped->cap->kind == HR_ALLOCATION_ESCROW) {
        return end_ms(capped);
    }
    if (capped->cap->kind == HR_ALLOCATION_GUARD) {
        return guard_retry_ms(capped, cost);
    }
    int64_t retry_ms = hr_share_retry_ms(&capped->allocation->share, &capped->cap->scale, cost);
    if (retry_ms != HR_NEVER_MS) {
        return retry_ms;
    }
    struct hr_gcra spent = {.arrival = hr_u128_mul((uint64_t)capped->context->now.steady, rule->rate)};
    spent.arrival = hr_u128_add(spent.arrival, hr_u128_mul(cost, rule->period_ns));
    int64_t whole_ms = hr_gcra_reset_ms(&spent, rule, capped->context->now.steady);
    return whole_ms > 0 ? whole_ms : 1;
}

int64_t hr_capped_retry_ms(const struct hr_capped *capped, uint64_t cost)
{
    if (cost > capped->rule->capacity) {
        return HR_NEVER_MS;
    }
    if (!capped->allocation->is_sized) { /* its limit is still waiting for an epoch */
        return RETRY_MS;
    }
    int64_t local = local_retry_ms(capped, cost), loan = loan_ms(capped, cost);
    return loan > 0 && loan < local ? loan : local;
}

int64_t hr_capped_reset_ms(const struct hr_capped *capped)
{
    switch (capped->cap->kind) {
    case HR_ALLOCATION_SHARE: {
        int64_t reset_ms = hr_share_reset_ms(&capped->allocation->share, &capped->cap->scale);
        return reset_ms == HR_NEVER_MS ? 0 : reset_ms;
    }
    case HR_ALLOCATION_ESCROW:
        return capped->allocation->escrow.used == 0 ? 0 : end_ms(capped);
    case HR_ALLOCATION_GUARD:
        return hr_state_reset_ms(capped->state, capped->rule, capped->context);
    case HR_ALLOCATION_NONE:
        break;
    }
    return 0;
}

int64_t hr_capped_delay_ms(const struct hr_capped *capped)
{
    return hr_algorithm_delays(capped->rule->algorithm) ? hr_capped_reset_ms(capped) : 0;
}

bool hr_allocation_next_noted(struct hr_allocation_pool *pool, struct hr_id128 *ret_id, uint32_t *ret_number)
{
    if (pool->noted_count == 0) {
        return false;
    }
    struct hr_allocation *allocation = &pool->allocations[pool->noted[pool->noted_first]];
    pool->noted_first = (pool->noted_first + 1) % HR_NOTICES_MAX;
    pool->noted_count--;
    allocation->is_noted = false;
    *ret_id = allocation->id;
    *ret_number = allocation->number;
    return true;
}

static void unlink_from(struct hr_allocation_pool *pool, struct hr_allocation *allocation)
{
    uint32_t index = (uint32_t)(allocation - pool->allocations), *place = head_of(pool, allocation->id);
    while (*place != index) {
        place = &pool->allocations[*place].next;
    }
    *place = allocation->next;
    place = allocation->group_previous == 0 ? group_of(pool, allocation->id)
                                            : &pool->allocations[allocation->group_previous].group_next;
    *place = allocation->group_next;
    pool->allocations[allocation->group_next].group_previous = allocation->group_previous;
}

void hr_allocation_free(struct hr_allocation_pool *pool, struct hr_allocation *allocation)
{
    hr_assert(pool->used > 0);
    hr_assert(!hr_allocation_is_promoted(allocation));
    hr_assert(!allocation->is_noted);
    unlink_from(pool, allocation);
    *allocation = (struct hr_allocation){.next = pool->free_head};
    pool->free_head = (uint32_t)(allocation - pool->allocations);
    pool->used--;
}
