#include "limiter/loose/refunds.h"

#include "base/defect.h"
#include "base/minmax.h"
#include "limiter/loose/urgency.h"
#include "limiter/memory/room.h"

static void begin_round(const struct hr_usage_counter *counter)
{
    struct hr_usage *record = counter->record;
    record->queued = 0;
    record->awaited = hr_usage_other_regions(counter->pool);
    record->refunded_at_ms = hr_usage_ms(counter->context->now.steady);
    hr_usage_report_refund(counter, record->awaited, HR_USAGE_UNITS_URGENT);
}

static bool is_round_over(const struct hr_usage_counter *counter)
{
    return (counter->record->awaited & counter->pool->side.regions) == 0;
}

/* What is left of a round lapses, or is kept for the silent regions alone. Queued refunds begin the next round. */
static void advance_round(const struct hr_usage_counter *counter)
{
    struct hr_usage *record = counter->record;
    if (record->pending == 0 || !hr_usage_is_refunding(record, counter->version, counter->context)) {
        record->pending = record->queued = record->overdue = record->awaited = record->late = 0;
    } else if (is_round_over(counter)) {
        record->late = record->awaited;
        if (record->late == 0 && !hr_defect(REFUNDS_PILE_UP)) {
            record->pending = record->queued;
        }
        record->overdue = record->late != 0 ? (uint32_t)hr_min(record->pending - record->queued, UINT32_MAX) : 0;
        if (record->queued > 0) {
            begin_round(counter);
        }
    }
}

/* Takes up to `units` from the refunds that a region has not answered for, oldest first. */
static uint64_t take_pending(struct hr_usage *record, uint8_t region, uint64_t units)
{
    uint64_t asked = record->pending - record->queued - record->overdue, left = units;
    uint64_t overdue = hr_subtract(&left, (record->late & region) != 0 ? record->overdue : 0);
    (void)hr_subtract(&left, (record->awaited & region) != 0 ? asked : 0);
    record->queued -= (uint32_t)hr_subtract(&left, record->queued);
    record->overdue -= (uint32_t)overdue;
    record->pending -= units - left;
    return units - left;
}

bool hr_refunds_defer(struct hr_limiter *limiter, const struct hr_touched *touched, uint64_t units,
                      struct hr_context *context)
{
    struct hr_usage_pool *pool = &limiter->usage;
    if (!hr_usage_is_on(pool) || hr_usage_other_regions(pool) == 0) {
        return false;
    }
    if (hr_table_find(&limiter->table, touched->id) == NULL) {
        (void)hr_room_insert_cell(limiter, touched->id, touched->version);
    }
    struct hr_cell *cell = hr_cell_find(limiter, touched->id, context);
    if (cell == NULL) {
        return false;
    }
    const struct hr_version *version = hr_cell_version(limiter, cell);
    if (hr_unit_is_anchored(version->rule.unit) && hr_state_is_untouched(&cell->state, &version->rule, context)) {
        hr_quota_set_anchor(&cell->state.quota, context->clock, touched->terms.anchor_day);
    }
    hr_state_advance(&cell->state, &version->rule, context);
    const struct hr_usage_counter counter = hr_usage_open(cell, version, context);
    struct hr_usage *record = counter.record;
    record->on_partition = touched->version->on_partition & 3U;
    advance_round(&counter);
    units = hr_min(units, HR_COST_MAX - record->pending);
    record->pending += units;
    if (is_round_over(&counter) || units > UINT32_MAX - record->queued) {
        begin_round(&counter);
    } else {
        record->queued += (uint32_t)units;
    }
    hr_cell_note_imported(limiter, cell, version);
    return true;
}

void hr_refunds_settle(struct hr_usage_counter *counter, uint64_t units, const struct hr_usage_report *report,
                       const struct hr_usage_origin *origin)
{
    struct hr_usage *record = counter->record;
    const uint8_t region = (uint8_t)(1U << origin->region);
    if (record->pending > 0) {
        bool is_open = hr_usage_is_refunding(record, counter->version, counter->context);
        bool is_answer = (int32_t)(hr_usage_ms(origin->echo) - record->refunded_at_ms) >= 0 && origin->echo != 0;
        units = is_open ? take_pending(record, region, units) : 0;
        if (units > 0) {
            hr_usage_note_refund(counter->cell, counter->version, units, counter->context);
            hr_usage_unbook(counter, units);
        }
        record->awaited &= (uint8_t)~(is_answer && !hr_defect(REFUND_STAYS) ? region : 0);
        record->late &= record->awaited;
        advance_round(counter);
    }
    if (report->wants_answer) {
        hr_usage_report_refund(counter, region, HR_USAGE_UNITS_URGENT);
    }
}
