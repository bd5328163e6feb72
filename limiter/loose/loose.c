#include "limiter/loose/loose.h"

#include "limiter/loose/slots.h"
#include "limiter/memory/previous.h"
#include "limiter/memory/room.h"
#include "limiter/regional/regional.h"

uint64_t hr_loose_presumed(struct hr_limiter *limiter, const struct hr_touched *touched,
                           const struct hr_context *context)
{
    if (touched->cell == NULL || (touched->cell->flags & HR_CELL_USAGE) == 0 || !hr_usage_is_on(&limiter->usage)) {
        return 0;
    }
    if (hr_algorithm_has_leases(touched->version->rule.algorithm)) {
        return hr_slots_presumed(limiter, touched->id);
    }
    struct hr_context own = *context; /* the cell may be under another variant than the request */
    struct hr_version *version = hr_cell_version(limiter, touched->cell);
    hr_context_select(&own, version);
    const struct hr_usage_counter counter = hr_usage_open(touched->cell, version, &own);
    return hr_usage_presumed(&counter);
}

bool hr_loose_fast_may_presume(const struct hr_limiter *limiter, const struct hr_touched *touched)
{
    const struct hr_usage_pool *pool = &limiter->usage;
    return (touched->cell->flags & HR_CELL_USAGE) != 0 &&
           hr_usage_at(pool, hr_usage_find(pool, touched->id))->presumed > 0;
}

void hr_loose_charge(struct hr_limiter *limiter, const struct hr_resolved *resolved, const struct hr_touched *touched,
                     uint64_t serial, const struct hr_context *context, struct hr_row *row)
{
    hr_usage_note_take(touched->cell, touched->version, touched->cost, context);
    hr_regional_charge(limiter, touched, serial, context, row);
    if (row->has_lease) {
        hr_slots_note_change(limiter, touched->cell, resolved->count, context);
    }
}

void hr_loose_fast_charge(struct hr_limiter *limiter, const struct hr_touched *touched, uint64_t cost, hr_ns now)
{
    struct hr_context context = hr_limiter_context(limiter, limiter->now);
    hr_context_select(&context, touched->version);
    hr_usage_note_take(touched->cell, touched->version, cost, &context);
    hr_regional_fast_charge(limiter, touched, cost, now);
}

void hr_loose_note_undo(struct hr_limiter *limiter, struct hr_cell *cell, uint64_t cost,
                        const struct hr_context *context)
{
    hr_usage_note_undo(cell, hr_cell_version(limiter, cell), cost, context);
    hr_slots_note_change(limiter, cell, 0, context);
}

/* Other regions may hold usage of a counter that is untouched or unknown here. It gets a cell, to carry the reset. */
bool hr_loose_reset(struct hr_limiter *limiter, const struct hr_version *loose, struct hr_id128 id,
                    struct hr_context *context)
{
    if (loose != NULL && loose->keeps_previous) {
        hr_previous_close(limiter, id);
    }
    bool is_on = hr_usage_is_kept(&limiter->usage, hr_usage_has_record(hr_table_find(&limiter->table, id)));
    if (is_on && loose != NULL && !hr_algorithm_has_leases(loose->rule.algorithm) &&
        hr_table_find(&limiter->table, id) == NULL) {
        hr_sweep_due(limiter, context->now);
        (void)hr_room_insert_cell(limiter, id, loose);
    }
    if (!is_on && loose != NULL && hr_algorithm_has_calendar(loose->rule.algorithm)) {
        return hr_regional_reset(limiter, loose, id, context);
    }
    struct hr_cell *cell = hr_cell_find(limiter, id, context);
    if (cell == NULL) {
        return false;
    }
    const struct hr_version *version = hr_cell_version(limiter, cell);
    bool is_shared =
        is_on && (loose != NULL || (cell->flags & HR_CELL_USAGE) != 0) && !hr_usage_is_apart(&limiter->usage, cell);
    if (is_shared && !hr_algorithm_has_leases(version->rule.algorithm)) {
        hr_usage_note_reset(cell, version, context);
        hr_cell_clear(limiter, cell, version, context);
        return true;
    }
    bool is_reset = hr_regional_reset(limiter, NULL, id, context);
    if (is_reset) {
        hr_slots_note_change(limiter, cell, 0, context);
    }
    return is_reset;
}
