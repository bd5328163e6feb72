#include "limiter/strict/allocations.h"

#include <stddef.h>

#include "limiter/limiter_state.h"

void hr_limiter_set_pricer(struct hr_limiter *limiter, struct hr_pricer pricer)
{
    limiter->stakes.pricer = pricer;
}

void hr_limiter_reprice_allocations(struct hr_limiter *limiter)
{
    limiter->stakes.generation++;
}

/* O(limits): off the path of a request that comes often. */
static struct hr_version *version_of(struct hr_limiter *limiter, uint32_t number)
{
    for (uint32_t i = 0; limiter->set != NULL && i < limiter->set->limit_count; i++) {
        struct hr_version *version = &limiter->versions.versions[limiter->versions.of_limit[i]];
        if (version->cap.number == number) {
            return version;
        }
    }
    return NULL;
}

/* The version that a stake was last used under, or the one that is in force now. */
static struct hr_version *version_of_stake(struct hr_limiter *limiter, struct hr_allocation *stake)
{
    struct hr_version *version = &limiter->versions.versions[stake->version];
    if (stake->version != 0 && version->in_use && !version->is_retired && version->cap.number == stake->number) {
        return version;
    }
    version = version_of(limiter, stake->number);
    stake->version = version == NULL ? 0 : hr_limiter_version_number(limiter, version);
    return version;
}

struct hr_allocation *hr_limiter_find_allocation(struct hr_limiter *limiter, struct hr_id128 id, uint32_t number)
{
    return hr_allocation_find(&limiter->stakes, id, number);
}

struct hr_allocation *hr_limiter_allocation(struct hr_limiter *limiter, struct hr_id128 id, uint32_t number,
                                            struct hr_now now)
{
    struct hr_allocation *stake = hr_allocation_find(&limiter->stakes, id, number);
    if (stake == NULL) {
        const struct hr_version *version = version_of(limiter, number);
        stake = version == NULL ? NULL : hr_allocation_get(&limiter->stakes, id, &version->cap, now.steady);
    }
    if (stake != NULL) {
        stake->is_priced = true;
        stake->generation = limiter->stakes.generation;
    }
    return stake;
}

struct hr_share *hr_limiter_share(struct hr_limiter *limiter, struct hr_id128 id, uint32_t number, struct hr_now now)
{
    struct hr_allocation *stake = hr_limiter_allocation(limiter, id, number, now);
    return stake == NULL || stake->kind != HR_ALLOCATION_SHARE ? NULL : &stake->share;
}

struct hr_escrow *hr_limiter_escrow(struct hr_limiter *limiter, struct hr_id128 id, uint32_t number, struct hr_now now)
{
    struct hr_allocation *stake = hr_limiter_allocation(limiter, id, number, now);
    return stake == NULL || stake->kind == HR_ALLOCATION_SHARE ? NULL : &stake->escrow;
}

struct hr_allocation_window hr_limiter_window(struct hr_limiter *limiter, uint32_t number, struct hr_now now)
{
    struct hr_context context = hr_limiter_context(limiter, hr_limiter_settle_now(limiter, now));
    struct hr_version *version = version_of(limiter, number);
    if (version == NULL) {
        return (struct hr_allocation_window){0};
    }
    hr_limiter_face(&context, version);
    return hr_allocation_window_of(&version->rule, &version->clock, context.now.wall);
}

void hr_limiter_update_guard(struct hr_limiter *limiter, struct hr_id128 id, uint32_t number, struct hr_now now)
{
    struct hr_context context = hr_limiter_context(limiter, hr_limiter_settle_now(limiter, now));
    struct hr_allocation *stake = hr_allocation_find(&limiter->stakes, id, number);
    if (stake == NULL || stake->kind != HR_ALLOCATION_GUARD) {
        return;
    }
    struct hr_cell *cell = hr_table_find(&limiter->table, id);
    const struct hr_version *version = cell == NULL ? NULL : hr_limiter_bring_up_to_date(limiter, cell, &context);
    bool is_same = version != NULL && version->cap.number == number;
    stake->escrow.used = is_same ? hr_allocation_used_of(&cell->state, &version->rule, context.now.steady) : 0;
}

bool hr_limiter_next_notice(struct hr_limiter *limiter, struct hr_id128 *ret_id, uint32_t *ret_number)
{
    return hr_allocation_next_noted(&limiter->stakes, ret_id, ret_number);
}

struct hr_allocation *hr_limiter_next_in_group(struct hr_limiter *limiter, uint32_t group,
                                               const struct hr_allocation *after)
{
    uint32_t index = after == NULL ? limiter->stakes.groups[group] : after->group_next;
    return index == 0 ? NULL : &limiter->stakes.stakes[index];
}

bool hr_limiter_next_allocation(const struct hr_limiter *limiter, uint32_t number, uint32_t *cursor,
                                struct hr_id128 *ret_id)
{
    for (uint32_t i = *cursor + 1; i < limiter->stakes.fresh; i++) {
        const struct hr_allocation *stake = &limiter->stakes.stakes[i];
        if (stake->number == number && hr_allocation_is_held(stake)) {
            *cursor = i;
            *ret_id = stake->id;
            return true;
        }
    }
    return false;
}

const struct hr_cap *hr_limiter_cap(const struct hr_limiter *limiter, uint32_t limit)
{
    return &limiter->versions.versions[limiter->versions.of_limit[limit]].cap;
}

/* Has it spent nothing that still counts? */
static bool is_idle(struct hr_limiter *limiter, struct hr_allocation *stake, struct hr_now now)
{
    struct hr_context context = hr_limiter_context(limiter, now);
    struct hr_version *version = version_of_stake(limiter, stake);
    if (version == NULL) {
        return true;
    }
    if (stake->kind == HR_ALLOCATION_SHARE) {
        hr_share_advance(&stake->share, &version->cap.scale, now.steady);
        return stake->share.level == stake->share.price.cap;
    }
    hr_limiter_face(&context, version);
    return stake->escrow.used == 0 ||
           stake->escrow.label < hr_allocation_window_of(&version->rule, context.clock, now.wall).label;
}

/* Moves the clock hand. NULL: that stake must stay, or was used recently and gets a second chance. */
static struct hr_allocation *next_candidate(struct hr_allocation_pool *pool)
{
    pool->sweep_at = pool->sweep_at + 1 >= pool->fresh ? 1 : pool->sweep_at + 1;
    struct hr_allocation *stake = &pool->stakes[pool->sweep_at];
    bool stays =
        stake->kind == HR_ALLOCATION_NONE || stake->is_recent || stake->is_noted || hr_allocation_is_held(stake);
    stake->is_recent = false;
    return stays ? NULL : stake;
}

static bool evict(struct hr_limiter *limiter, struct hr_allocation *stake, struct hr_now now)
{
    const struct hr_pricer *pricer = &limiter->stakes.pricer;
    bool is_untouched = is_idle(limiter, stake, now);
    bool may_go = pricer->evict == NULL ? is_untouched : pricer->evict(pricer->context, stake, now);
    if (may_go) {
        hr_allocation_free(&limiter->stakes, stake);
    }
    return may_go;
}

void hr_limiter_evict_allocations(struct hr_limiter *limiter, uint32_t count, struct hr_now now)
{
    struct hr_allocation_pool *pool = &limiter->stakes;
    uint32_t refusals = 0;
    for (uint32_t i = 0; i < 2 * pool->fresh && refusals < HR_SWEEP_CELLS_WHEN_SHORT; i++) {
        if (pool->used == 0 || pool->used + count < pool->stake_count) {
            return;
        }
        struct hr_allocation *stake = next_candidate(pool);
        refusals += stake != NULL && !evict(limiter, stake, now);
    }
}

void hr_limiter_sweep_allocations(struct hr_limiter *limiter, uint32_t stakes, struct hr_now now)
{
    struct hr_allocation_pool *pool = &limiter->stakes;
    for (uint32_t i = 0; i < stakes && i + 1 < pool->fresh && pool->used > 0; i++) {
        struct hr_allocation *stake = next_candidate(pool);
        if (stake != NULL && is_idle(limiter, stake, now)) {
            (void)evict(limiter, stake, now);
        } else if (stake != NULL && stake->kind != HR_ALLOCATION_SHARE) {
            stake->escrow.asked /= 2; /* less is reserved ahead for a counter that has calmed down */
        }
    }
}
