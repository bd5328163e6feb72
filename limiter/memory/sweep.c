#include "limiter/memory/sweep.h"

#include "base/inline.h"
#include "base/minmax.h"
#include "limiter/loose/usage.h"
#include "limiter/memory/cell_check.h"
#include "limiter/memory/previous.h"
#include "limiter/strict/allocations.h"

/* While cells are unsettled, the accounts are out of date and lookups cost more. So a step takes this many times its
 * cells in addition, up to a bound. */
#define SETTLING_PACE 7
#define SETTLING_CELLS_MAX 4096U

#define GROWTH_CELLS_MAX 2048U

/* False: the cell cannot be dropped now. */
static bool forget(struct hr_limiter *limiter, struct hr_cell *cell, const struct hr_context *context)
{
    struct hr_version *version = hr_cell_version(limiter, cell);
    if (!hr_cell_can_drop(limiter, cell)) {
        return false;
    }
    if (hr_algorithm_has_calendar(version->rule.algorithm) && !version->is_retired) {
        hr_quota_clock_forget(&version->clock, &version->rule, &cell->state.quota);
        hr_quota_clock_forget(&hr_limiter_base(limiter, version)->clock, &version->rule, &cell->state.quota);
    }
    hr_cell_drop(limiter, cell, context);
    return true;
}

/* For a cell whose limit is gone. If it has to wait for the store, its versions must outlast this pass. */
static bool forget_retired(struct hr_limiter *limiter, struct hr_cell *cell, const struct hr_context *context)
{
    if (forget(limiter, cell, context)) {
        return true;
    }
    for (uint16_t number = cell->version; number != 0; number = limiter->versions.versions[number].successor) {
        limiter->versions.versions[number].retired_pass = limiter->sweep.pass;
    }
    return false;
}

/* Keeps an untouched counter for its reserved units. Otherwise an occasional client would wait for the store on every
 * request. */
static bool is_worth_keeping(const struct hr_limiter *limiter, const struct hr_cell *cell,
                             const struct hr_version *version)
{
    const struct hr_table *table = &limiter->table;
    return cell->reserve != 0 && hr_limiter_durability(limiter, version) == HR_RESERVED &&
           hr_reserve_has(&limiter->reserves, cell->reserve, 1) && hr_reserve_pool_has_room(&limiter->reserves) &&
           table->count < table->count_max - table->count_max / 4;
}

/* A copy may look untouched although its owner has spent the reserved units, which needs no further copy. */
static bool has_copied_units(const struct hr_limiter *limiter, const struct hr_cell *cell)
{
    return cell->reserve != 0 && limiter->reserves.reserves[cell->reserve].is_copy &&
           hr_reserve_has(&limiter->reserves, cell->reserve, 1);
}

/* True for a quota that must not be dropped or closed by a clock that may be wrong. With keep_previous, even an empty
 * counter would end the period for all others: closing moves it to the next one, and dropping it there sets the floor.
 */
static bool may_be_current(const struct hr_limiter *limiter, const struct hr_cell *cell,
                           const struct hr_version *version, const struct hr_context *context)
{
    return limiter->common_wall.is_awaited && hr_algorithm_has_calendar(version->rule.algorithm) &&
           (cell->state.quota.used > 0 || hr_id_is_previous(cell->id) || hr_previous_is_due(cell, version, context));
}

/* A tombstone from after the period's end closes the last record (previous.h), so that must not be outdated. */
static bool has_outdated_record(const struct hr_cell *cell, const struct hr_version *version)
{
    return version->keeps_previous && (cell->flags & HR_CELL_STORED) != 0 && (cell->flags & HR_CELL_DIRTY) != 0;
}

/* Marks a cell dirty if its record is older than the running refresh. */
static void refresh_cell(struct hr_limiter *limiter, struct hr_cell *cell)
{
    const struct hr_refresh *refresh = &limiter->changes.refresh;
    bool is_old = (cell->flags & HR_CELL_STORED) != 0 && (cell->flags & HR_CELL_MARK) != refresh->mark;
    if (refresh->is_running && limiter->sweep.pass == refresh->pass && is_old) {
        hr_table_mark_dirty(&limiter->table, cell);
    }
}

/* A closed cell proves that its period was kept, where the history (history.h) is younger: after an upgrade or a
 * restore. One without a period proves nothing. */
static void note_kept(struct hr_version *base, const struct hr_cell *cell)
{
    if (base->kept_since_s == 0 && base->keeps_previous && hr_id_is_previous(cell->id) &&
        cell->state.quota.period != 0) {
        base->kept_since_s =
            (uint64_t)hr_period_numbered(base->rule.zone, base->rule.unit, cell->state.quota.period).begin_s;
    }
}

/* True if the cell was dropped. Another cell may then have moved into its place. */
static bool sweep_cell(struct hr_limiter *limiter, struct hr_cell *cell, struct hr_context *context)
{
    if (cell->version == 0) {
        return false;
    }
    struct hr_version *version = hr_cell_update(limiter, hr_table_settle(&limiter->table, cell), context);
    hr_cell_check(limiter, cell);
    hr_versions_keep_inline(&limiter->versions, cell->version, limiter->sweep.pass);
    if (version == NULL) {
        return forget_retired(limiter, cell, context);
    }
    if (version->keeps_previous && hr_previous_is_due(cell, version, context) &&
        !may_be_current(limiter, cell, version, context) && hr_cell_can_drop(limiter, cell)) {
        hr_previous_close(limiter, cell->id);
    }
    if (hr_state_is_untouched(&cell->state, &version->rule, context) &&
        !may_be_current(limiter, cell, version, context) &&
        !(version->is_dormant && hr_previous_is_due(cell, version, context)) &&
        !hr_cell_keeps_refund(limiter, cell, version) && !hr_usage_is_needed(cell, version, context) &&
        !is_worth_keeping(limiter, cell, version) && !has_copied_units(limiter, cell) &&
        !has_outdated_record(cell, version) && forget(limiter, cell, context)) {
        return true;
    }
    if (hr_usage_has_expired(&limiter->usage, cell, &version->rule)) {
        hr_usage_forget(&limiter->usage, cell);
    }
    if ((cell->flags & HR_CELL_LOWERED) != 0 && version->base == 0 &&
        hr_state_remaining(&cell->state, &version->rule, context) > 0) {
        cell->flags &= (uint16_t)~HR_CELL_LOWERED;
    }
    if (hr_algorithm_has_calendar(version->rule.algorithm)) {
        hr_stats_count_quota(&limiter->stats, cell, version, context);
        note_kept(hr_limiter_base(limiter, version), cell);
    }
    if (cell->reserve != 0 &&
        hr_reserve_trim(&limiter->reserves, cell->reserve, version->rule.capacity, context->now.steady)) {
        hr_table_mark_dirty(&limiter->table, cell);
    }
    refresh_cell(limiter, cell);
    hr_cell_check(limiter, cell);
    return false;
}

HR_APART void hr_sweep_cells(struct hr_limiter *limiter, uint64_t cells, struct hr_now now)
{
    struct hr_context context = hr_limiter_context(limiter, now);
    for (uint64_t i = 0; i < cells; i++) {
        if (sweep_cell(limiter, &limiter->table.cells[limiter->sweep.at], &context)) {
            continue;
        }
        if (++limiter->sweep.at == hr_table_cell_count(&limiter->table)) {
            limiter->sweep.at = 0;
            limiter->sweep.pass++;
            if (limiter->sweep.pass == limiter->sweep.settled_pass) {
                hr_table_set_settler(&limiter->table, NULL, NULL);
            }
            hr_stats_end_pass(&limiter->stats);
            hr_versions_free_passed(&limiter->versions, limiter->sweep.pass);
            hr_versions_free_idle_inline_rules(&limiter->versions, limiter->sweep.pass);
        }
    }
}

void hr_sweep_settle_all(struct hr_limiter *limiter, hr_table_settler *settler)
{
    hr_table_set_settler(&limiter->table, settler, limiter);
    limiter->sweep.settled_pass = limiter->sweep.pass + 2;
}

void hr_sweep_due(struct hr_limiter *limiter, struct hr_now now)
{
    if (limiter->sweep.due > 0) {
        hr_sweep_cells(limiter, limiter->sweep.due, now);
        limiter->sweep.due = 0;
    }
}

void hr_limiter_sweep(struct hr_limiter *limiter, uint32_t cells, struct hr_now now)
{
    now = hr_limiter_set_time(limiter, now);
    uint64_t more = limiter->table.settler != NULL ? hr_min((uint64_t)cells * SETTLING_PACE, SETTLING_CELLS_MAX) : 0;
    hr_table_grow(&limiter->table, hr_min(cells, GROWTH_CELLS_MAX)); /* insertions may have stopped */
    hr_sweep_cells(limiter, cells + more, now);
    hr_previous_end_closing(limiter);
    /* A node with mostly strict caps has a small table, but its allocations need 40 visits a second all the same. */
    hr_limiter_sweep_allocations(limiter, cells / 16 + hr_min(cells / 4 + 1, 4U), now);
}
