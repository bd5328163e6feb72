#include "limiter/fallback/anchor.h"

#include <string.h>

#include "limiter/limiter_state.h"

uint32_t hr_anchor_find(const struct hr_limiter *limiter, struct hr_check_limits limits)
{
    uint32_t anchor = 0;
    for (uint32_t i = 1; i < limits.count && anchor == 0; i++) {
        const struct hr_limit *all = limiter->set->limits;
        anchor = hr_anchor_prefers(&all[limits.at[i]], &all[limits.at[0]]) ? i : 0;
    }
    return anchor;
}

void hr_earlier_order_init(struct hr_earlier_order *order, uint32_t limits_max, struct hr_bump *bump)
{
    order->names = hr_bump_take(bump, limits_max, sizeof(*order->names), 64);
    order->earlier_names = hr_bump_take(bump, limits_max, sizeof(*order->names), 64);
    order->ranks = hr_bump_take(bump, limits_max, sizeof(*order->ranks), 64);
}

bool hr_earlier_order_update(struct hr_earlier_order *order, const struct hr_limiter *limiter)
{
    const struct hr_versions *versions = &limiter->versions;
    bool has_changed = false, has_keyless = false;
    uint32_t kept = 0;
    for (uint32_t i = 0; i < order->count; i++) {
        uint16_t number = hr_versions_named(versions, order->names[i]);
        has_changed |= number != 0 && versions->versions[number].limit != kept++;
    }
    for (uint32_t i = 0; i < versions->limit_count; i++) { /* an appended limit may become the anchor */
        bool has_key = limiter->set->limits[i].key_count > 0;
        has_keyless |= i < kept && !has_key;
        has_changed |= i >= kept && has_key && has_keyless;
    }
    if (has_changed) {
        memcpy(order->earlier_names, order->names, order->count * sizeof(*order->names));
        order->earlier_count = order->count;
    }
    order->count = versions->limit_count;
    for (uint32_t i = 0; i < order->count; i++) {
        order->names[i] = hr_limiter_version(limiter, i)->limit_id.lo;
        order->ranks[i] = UINT32_MAX;
    }
    for (uint32_t i = 0; i < order->earlier_count; i++) {
        uint16_t number = hr_versions_named(versions, order->earlier_names[i]);
        if (number != 0) {
            order->ranks[versions->versions[number].limit] = i;
        }
    }
    return has_changed;
}

uint32_t hr_earlier_order_anchor(const struct hr_earlier_order *order, const struct hr_limiter *limiter,
                                 struct hr_check_limits limits)
{
    uint32_t anchor = 0;
    for (uint32_t i = 1; i < limits.count; i++) {
        const struct hr_limit *limit = &limiter->set->limits[limits.at[i]],
                              *best = &limiter->set->limits[limits.at[anchor]];
        uint32_t rank = order->ranks[limits.at[i]], best_rank = order->ranks[limits.at[anchor]];
        bool by_key = rank != UINT32_MAX && best_rank != UINT32_MAX;
        if ((by_key && hr_anchor_prefers(limit, best)) ||
            (rank < best_rank && !(by_key && hr_anchor_prefers(best, limit)))) {
            anchor = i;
        }
    }
    return anchor;
}
