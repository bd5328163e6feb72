#include "limiter/share/allocations.h"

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

static struct hr_allocation *get(struct hr_limiter *limiter, struct hr_id128 id, uint32_t number, struct hr_now now)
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
    struct hr_allocation *stake = get(limiter, id, number, now);
    return stake == NULL || stake->kind != HR_ALLOCATION_SHARE ? NULL : &stake->share;
}

struct hr_escrow *hr_limiter_escrow(struct hr_limiter *limiter, struct hr_id128 id, uint32_t number, struct hr_now now)
{
    struct hr_allocation *stake = get(limiter, id, number, now);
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

void hr_limiter_drop_allocations(struct hr_limiter *limiter, bool (*is_gone)(void *context, struct hr_id128 id),
                                 void *context, struct hr_now now)
{
    for (uint32_t i = 1; i < limiter->stakes.fresh; i++) {
        struct hr_allocation *stake = &limiter->stakes.stakes[i];
        if (stake->kind != HR_ALLOCATION_NONE && is_gone(context, stake->id)) {
            hr_allocation_reset(stake, now.steady);
        }
    }
}

bool hr_limiter_next_allocation(const struct hr_limiter *limiter, uint32_t number, uint32_t *cursor,
                                struct hr_id128 *ret_id)
{
    for (uint32_t i = *cursor + 1; i < limiter->stakes.fresh; i++) {
        const struct hr_allocation *stake = &limiter->stakes.stakes[i];
        if (stake->number == number &&
            (stake->kind == HR_ALLOCATION_SHARE ? stake->share.is_held : stake->escrow.is_held)) {
            *cursor = i;
            *ret_id = stake->id;
            return true;
        }
    }
    return false;
}

bool hr_limiter_next_share(struct hr_limiter *limiter, struct hr_range range, uint32_t *cursor, struct hr_now now,
                           struct hr_share_snapshot *ret_image)
{
    for (uint32_t i = *cursor + 1; i < limiter->stakes.fresh; i++) {
        struct hr_allocation *stake = &limiter->stakes.stakes[i];
        bool is_in_range = stake->id.hi >= range.first && stake->id.hi <= range.last;
        bool is_known = is_in_range && stake->kind == HR_ALLOCATION_SHARE && !stake->share.is_fresh;
        const struct hr_version *version = is_known ? version_of_stake(limiter, stake) : NULL;
        if (version != NULL) {
            struct hr_share *share = &stake->share;
            hr_share_advance(share, &version->cap.scale, now.steady);
            hr_share_set_price(share, share->lapsed, share->lapsed, INT64_MAX);
            *cursor = i;
            *ret_image = (struct hr_share_snapshot){stake->id, stake->number, share->level, share->price};
            return true;
        }
    }
    return false;
}

enum hr_err hr_limiter_put_share(struct hr_limiter *limiter, const struct hr_share_snapshot *image, struct hr_now now)
{
    const struct hr_version *version = version_of(limiter, image->number);
    if (version == NULL || version->cap.kind != HR_ALLOCATION_SHARE) {
        return HR_E_NOT_FOUND;
    }
    struct hr_allocation *stake = hr_allocation_get(&limiter->stakes, image->id, &version->cap, now.steady);
    if (stake == NULL) {
        return HR_E_FULL;
    }
    hr_allocation_reset(stake, now.steady);
    hr_share_set_price(&stake->share, image->price, image->price, INT64_MAX);
    hr_share_add(&stake->share, image->level);
    stake->share.is_fresh = false;
    return HR_OK;
}

const struct hr_cap *hr_limiter_cap(const struct hr_limiter *limiter, uint32_t limit)
{
    return &limiter->versions.versions[limiter->versions.of_limit[limit]].cap;
}

/* A stake of a limit that is gone says nothing that would be asked for. */
static void sweep_stake(struct hr_limiter *limiter, struct hr_allocation *stake, struct hr_context *context)
{
    static const struct hr_share_scale none = {.period_ns = 1};
    struct hr_version *version = version_of_stake(limiter, stake);
    bool is_over = version == NULL;
    if (version != NULL) {
        hr_limiter_face(context, version);
        int64_t label = hr_allocation_window_of(&version->rule, context->clock, context->now.wall).label;
        is_over = stake->kind == HR_ALLOCATION_ESCROW && stake->escrow.label < label;
    } else if (stake->kind == HR_ALLOCATION_SHARE && !stake->share.is_held) {
        hr_allocation_reset(stake, context->now.steady);
    }
    (void)hr_allocation_free_if_idle(&limiter->stakes, stake, version == NULL ? &none : &version->cap.scale, is_over,
                                     context->now.steady);
}

void hr_limiter_sweep_allocations(struct hr_limiter *limiter, uint32_t stakes, struct hr_now now)
{
    struct hr_allocation_pool *pool = &limiter->stakes;
    struct hr_context context = hr_limiter_context(limiter, now);
    for (uint32_t i = 0; i < stakes && pool->used > 0; i++) {
        pool->sweep_at = pool->sweep_at + 1 >= pool->fresh ? 1 : pool->sweep_at + 1;
        if (pool->stakes[pool->sweep_at].kind != HR_ALLOCATION_NONE) {
            sweep_stake(limiter, &pool->stakes[pool->sweep_at], &context);
        }
    }
}
