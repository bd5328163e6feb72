#include "limiter/loose/convert.h"

#include "base/assert.h"
#include "base/minmax.h"
#include "limiter/loose/slots.h"
#include "limiter/memory/cell.h"
#include "limiter/memory/room.h"

static uint64_t scale_up(uint64_t units, uint64_t part, uint64_t whole)
{
    return whole == 0 ? 0 : hr_u128_saturate(hr_u128_div_ceil(hr_u128_mul(units, part), whole), HR_COST_MAX);
}

/* Each region covers its own usage up to its share. The rest is divided in proportion to the unused shares,
 * or to the shares if none is unused. */
static uint64_t part_of(const struct hr_usage_counter *counter, const struct hr_base_shares *shares, uint32_t taker)
{
    const struct hr_usage_regions *regions = &counter->pool->regions;
    uint64_t level = hr_usage_excess(counter->level, counter->record->presumed), net = hr_usage_net(counter);
    uint64_t rest = level, spare = 0, own = 0, all = 0;
    for (uint32_t region = 0; region < regions->count; region++) {
        struct hr_usage_totals totals = hr_usage_totals(counter->record, region);
        uint64_t covered = hr_min(scale_up(level, hr_usage_excess(totals.spent, totals.refunded), net),
                                  hr_min(shares->of[region], rest));
        rest -= covered;
        all += shares->of[region];
        spare += shares->of[region] - covered;
        if (region == taker) {
            own = covered;
        }
    }
    return own + (spare == 0 ? scale_up(rest, own, all) : scale_up(rest, shares->of[taker] - own, spare));
}

static uint64_t own_part(const struct hr_usage_counter *counter, const struct hr_base_shares *shares)
{
    return part_of(counter, shares, counter->pool->regions.self);
}

uint32_t hr_usage_strict_number(const struct hr_limiter *limiter, uint32_t limit)
{
    const struct hr_version *version = hr_limiter_version(limiter, limit);
    return version->is_loose ? version->strict_number : 0;
}

static bool is_current(const struct hr_strict_usage *usage, struct hr_version *version, struct hr_context *context)
{
    hr_context_select(context, version);
    return hr_algorithm_is_bucket(version->rule.algorithm) ||
           usage->period == hr_allocation_window_of(&version->rule, &version->clock, context->now.wall).label;
}

bool hr_usage_from_strict(struct hr_limiter *limiter, const struct hr_strict_usage *usage,
                          const struct hr_base_shares *shares, struct hr_now now)
{
    struct hr_context context = hr_limiter_context(limiter, hr_limiter_set_time(limiter, now));
    struct hr_version *version = hr_limiter_version(limiter, usage->limit);
    if (usage->units == 0 || !is_current(usage, version, &context)) {
        return true;
    }
    struct hr_cell *cell = hr_table_find(&limiter->table, usage->id);
    if (cell == NULL) {
        cell = hr_room_insert_cell(limiter, usage->id, version);
    }
    if (cell == NULL || !hr_usage_is_on(&limiter->usage) ||
        !hr_limiter_is_of_limit(limiter, hr_cell_update(limiter, cell, &context), version)) {
        return false;
    }
    version = hr_cell_version(limiter, cell);
    hr_state_advance(&cell->state, &version->rule, &context);
    struct hr_usage_counter counter = hr_usage_open(cell, version, &context);
    if (!counter.record->has_strict_usage) {
        uint64_t known = counter.record->is_in_strict_share ? own_part(&counter, shares) : 0;
        uint64_t units = hr_min(hr_usage_excess(usage->units, known), HR_COST_MAX);
        counter.record->has_strict_usage = true;
        counter.record->is_in_strict_share = false;
        hr_usage_note_earlier(cell, version, units, &context);
        (void)hr_usage_book(&counter, units);
        hr_cell_note_imported(limiter, cell, version);
    }
    return true;
}

bool hr_usage_was_loose(struct hr_limiter *limiter, struct hr_id128 id)
{
    return limiter->usage.used > 0 && hr_usage_find(&limiter->usage, id) != 0;
}

uint64_t hr_usage_to_strict(struct hr_limiter *limiter, struct hr_id128 id, const struct hr_base_shares *shares,
                            struct hr_now now)
{
    hr_assert(hr_usage_was_loose(limiter, id));
    struct hr_context context = hr_limiter_context(limiter, hr_limiter_set_time(limiter, now));
    struct hr_cell *cell = hr_table_find(&limiter->table, id);
    const struct hr_version *version = hr_cell_update(limiter, cell, &context);
    if (version == NULL || !hr_version_is_strict(version) || (cell->flags & HR_CELL_USAGE) == 0) {
        return 0;
    }
    hr_state_advance(&cell->state, &version->rule, &context);
    struct hr_usage_counter counter = hr_usage_open(cell, version, &context);
    hr_cell_note_imported(limiter, cell, version);
    if (!hr_version_has_cell(version)) {
        counter.record->has_strict_usage = false;
        counter.record->is_in_strict_share = true;
        return own_part(&counter, shares);
    }
    if (counter.kind == HR_USAGE_SLOTS) {
        hr_slots_drop_proxies(limiter, &counter);
    } else {
        struct hr_sliding_window *window = &cell->state.sliding_window;
        uint64_t part = own_part(&counter, shares);
        window->previous = scale_up(window->previous, part, counter.level);
        window->current = scale_up(window->current, part, counter.level);
    }
    hr_usage_forget(&limiter->usage, cell);
    return 0;
}

static void reweigh_cell(struct hr_limiter *limiter, struct hr_cell *cell, const struct hr_version *version,
                         const struct hr_usage_reweighing *how, const struct hr_context *at)
{
    struct hr_base_shares shares[2];
    if (!how->get_shares(how->context, cell->id, version->cap.number, shares)) {
        return;
    }
    hr_state_advance(&cell->state, &version->rule, at);
    const struct hr_usage_counter counter = hr_usage_open(cell, version, at);
    bool has_changed = false, is_affected = false;
    /* All regions must decide alike: one that kept its totals would take another part if the limit changes later. */
    for (uint32_t region = 0; region < limiter->usage.regions.count; region++) {
        const uint64_t part = part_of(&counter, &shares[0], region);
        has_changed |= part != part_of(&counter, &shares[1], region);
        /* A bucket's level is what its part leaves of its share, so it also depends on the share. */
        is_affected |= has_changed || part > (version->cap.kind == HR_ALLOCATION_SHARE ? 0 : shares[1].of[region]);
    }
    for (uint32_t region = 0; has_changed && region < limiter->usage.regions.count; region++) {
        hr_estimates_mark_counter_in(&limiter->estimates, hr_estimates_region_of(how->region_names[region]), cell->id,
                                     HR_CAUSE_CHANGED_REGIONS);
    }
    if (is_affected && how->take_part(how->context, cell->id, &version->cap, own_part(&counter, &shares[0]))) {
        hr_state_clear(&cell->state, &version->rule, at);
        hr_usage_forget(&limiter->usage, cell);
        hr_cell_note_converted(limiter, cell, version);
    }
}

void hr_usage_reweigh(struct hr_limiter *limiter, struct hr_range range, const struct hr_usage_reweighing *how,
                      struct hr_now now)
{
    struct hr_context at = hr_limiter_context(limiter, hr_limiter_set_time(limiter, now));
    const struct hr_table *table = &limiter->table;
    struct hr_table_walk walk;
    struct hr_cell *cell =
        limiter->usage.used == 0 ? NULL : hr_table_walk(table, (struct hr_table_range){range.first, range.last}, &walk);
    for (; cell != NULL; cell = hr_table_walk_on(table, &walk, cell + 1)) {
        const struct hr_version *version = hr_usage_has_record(cell) ? hr_cell_update(limiter, cell, &at) : NULL;
        if (version != NULL && hr_version_is_strict(version) && !hr_algorithm_has_leases(version->rule.algorithm) &&
            hr_usage_has_record(cell)) {
            reweigh_cell(limiter, cell, version, how, &at);
        }
    }
}
