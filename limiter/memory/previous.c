#include "limiter/memory/previous.h"

#include "base/assert.h"
#include "base/defect.h"
#include "base/inline.h"
#include "base/minmax.h"
#include "limiter/loose/merge.h"
#include "limiter/persist/packing.h"

static bool is_last_period(const struct hr_version *version, int64_t period)
{
    return hr_quota_is_over(&version->clock, period) &&
           !hr_quota_is_over(&version->clock, hr_quota_next_period(&version->clock, &version->rule, period));
}

/* A count that has fallen to 0 is closed too if that is not saved yet. Its last record would be closed instead. */
bool hr_previous_is_due(const struct hr_cell *cell, const struct hr_version *version, const struct hr_context *context)
{
    const struct hr_quota *quota = &cell->state.quota;
    hr_assert(!version->keeps_previous || context->clock == &version->clock);
    return version->keeps_previous && !hr_id_is_previous(cell->id) &&
           (quota->used > 0 || quota->recent < 0 || (cell->flags & (HR_CELL_USAGE | HR_CELL_DIRTY)) != 0) &&
           is_last_period(version, quota->period);
}

/* Other regions have ignored the reports that arrived after the period's end, so they get the totals again. */
static void move_totals(struct hr_limiter *limiter, struct hr_id128 from, int64_t period, struct hr_cell *to)
{
    uint32_t index = hr_usage_rename(&limiter->usage, from, to->id);
    struct hr_usage *record = hr_usage_at(&limiter->usage, index);
    if (record->period == period) {
        record->period = to->state.quota.period;
    }
    to->flags |= HR_CELL_USAGE;
    if (!hr_defect(PREVIOUS_UNSENT)) {
        const struct hr_usage_counter counter = {.pool = &limiter->usage, .record = record, .index = index};
        hr_usage_want_resync(&counter, hr_usage_other_regions(&limiter->usage));
    }
}

/* A reserve that is being raised cannot be freed, and stays with the cell. */
static void rename_cell(struct hr_limiter *limiter, struct hr_cell *cell)
{
    hr_cell_forget_record(limiter, cell);
    cell->id = hr_previous_id(cell->id);
    if (cell->reserve != 0 && hr_reserve_is_raising(&limiter->reserves, cell->reserve)) {
        limiter->reserves.reserves[cell->reserve].counter = cell->id;
    } else if (cell->reserve != 0) {
        hr_reserve_free(&limiter->reserves, cell->reserve);
        cell->reserve = 0;
    }
}

/* Moves a cell that is due to `kept`, the cell of its previous period, or makes it that cell. */
static void close_cell(struct hr_limiter *limiter, struct hr_cell *cell, struct hr_cell *kept, int64_t next_period)
{
    hr_assert(!hr_id_is_previous(cell->id));
    hr_assert(kept == NULL || hr_id128_equal(kept->id, hr_previous_id(cell->id)));
    const uint16_t moving = HR_CELL_USAGE | HR_CELL_OUTSTANDING | HR_CELL_ASSUMED | HR_CELL_FLIPPED | HR_CELL_RESET;
    const struct hr_cell before = *cell;
    struct hr_version *version = hr_cell_version(limiter, cell);
    bool is_copy = cell->reserve != 0 && limiter->reserves.reserves[cell->reserve].is_copy;
    uint64_t assumed = is_copy ? hr_reserve_bound(&limiter->reserves, cell->reserve) : 0; /* until the owner's record */
    hr_quota_clock_forget(&version->clock, &version->rule, &before.state.quota);
    hr_quota_clock_forget(&hr_limiter_base(limiter, version)->clock, &version->rule, &before.state.quota);
    cell->flags &= (uint16_t)~moving;
    if (kept == NULL) {
        rename_cell(limiter, cell);
        kept = cell;
    } else {
        hr_usage_forget(&limiter->usage, kept);
        hr_cell_set_version(limiter, kept, version);
    }
    kept->state.quota = (struct hr_quota){next_period, hr_min(before.state.quota.used + assumed, HR_COST_MAX),
                                          before.state.quota.recent};
    kept->flags =
        (uint16_t)((kept->flags & ~moving) | (assumed > 0 ? HR_CELL_ASSUMED : before.flags & HR_CELL_ASSUMED));
    kept->flags |= before.flags & HR_CELL_APPLIED; /* or the end of a hand-over would drop it */
    kept->flags |= before.flags & HR_CELL_RESET;
    hr_cell_note_imported(limiter, kept, version);
    if ((before.flags & HR_CELL_USAGE) != 0) {
        move_totals(limiter, before.id, before.state.quota.period, kept);
    }
    if ((before.flags & HR_CELL_OUTSTANDING) != 0) {
        hr_outstanding_follow(limiter, before.id, kept);
    }
}

/* Updates the cell. NULL unless it is due. */
static const struct hr_version *version_if_due(struct hr_limiter *limiter, struct hr_cell *cell)
{
    struct hr_context context = hr_limiter_context(limiter, limiter->now);
    const struct hr_version *version = hr_cell_update(limiter, cell, &context);
    return version != NULL && hr_previous_is_due(cell, version, &context) ? version : NULL;
}

static int64_t period_after(const struct hr_cell *cell, const struct hr_version *version)
{
    return hr_quota_next_period(&version->clock, &version->rule, cell->state.quota.period);
}

/* True if the period of a cell that is due has a closed counter already. */
static bool is_closed(struct hr_limiter *limiter, const struct hr_cell *cell, const struct hr_version *version)
{
    struct hr_context context = hr_limiter_context(limiter, limiter->now);
    const struct hr_cell *kept = hr_cell_find(limiter, hr_previous_id(cell->id), &context);
    return kept != NULL && kept->state.quota.period >= period_after(cell, version);
}

/* Both cells hold the same period only after records have arrived from a store or an owner. Then the greater count
 * wins if may_replace, and else the closed one. True if the cell itself now holds the previous period. */
static bool close_if_due(struct hr_limiter *limiter, struct hr_cell *cell, bool may_replace)
{
    const struct hr_version *version = version_if_due(limiter, cell);
    cell->flags &= (uint16_t)~HR_CELL_DELETED; /* the caller may be about to charge it */
    if (version == NULL || version->is_dormant) {
        return false;
    }
    struct hr_cell *kept = hr_table_find(&limiter->table, hr_previous_id(cell->id));
    if (kept == NULL || !is_closed(limiter, cell, version) ||
        (may_replace && kept->state.quota.used < cell->state.quota.used)) {
        close_cell(limiter, cell, kept, period_after(cell, version));
    }
    if (kept != NULL) {
        cell->state = (union hr_state){.quota = {0}};
        hr_cell_note_converted(limiter, cell, version);
    }
    return kept == NULL;
}

HR_APART void hr_previous_close(struct hr_limiter *limiter, struct hr_id128 id)
{
    struct hr_cell *cell = hr_table_first_with_hi(&limiter->table, id.hi);
    for (; cell->version != 0 && cell->id.hi == id.hi; cell++) {
        (void)close_if_due(limiter, cell, true);
    }
}

void hr_previous_close_all(struct hr_limiter *limiter)
{
    hr_assert(!limiter->common_wall.is_awaited); /* a clock that is ahead would reopen spent quotas */
    for (uint64_t i = 0; i < hr_table_cell_count(&limiter->table); i++) {
        struct hr_cell *cell = hr_table_settle(&limiter->table, &limiter->table.cells[i]);
        if (hr_cell_version(limiter, cell)->keeps_previous) {
            (void)close_if_due(limiter, cell, true);
        }
    }
}

static void set_closing(struct hr_versions *versions, struct hr_version *base, bool is_closing)
{
    base->keeps_previous = base->is_closing = is_closing;
    for (uint32_t i = versions->inline_first; i < versions->inline_end; i++) {
        struct hr_version *variant = &versions->versions[i];
        if (variant->in_use && !variant->is_retired && &versions->versions[variant->base] == base) {
            variant->keeps_previous = is_closing && hr_algorithm_has_calendar(variant->rule.algorithm);
        }
    }
}

void hr_previous_begin_closing(struct hr_limiter *limiter, struct hr_version *version,
                               const struct hr_counter_snapshot *snapshot)
{
    if (version->keeps_previous || version->is_dormant || hr_version_is_strict(version) ||
        hr_id_is_previous(snapshot->id) || !hr_snapshot_is_quota(snapshot)) {
        return;
    }
    const struct hr_saved_quota saved = hr_saved_quota_unpack(snapshot);
    if (!saved.keeps_previous) {
        return;
    }
    hr_quota_clock_set(&version->clock, &version->rule, limiter->now.wall);
    if (hr_quota_is_over(&version->clock, saved.period)) {
        set_closing(&limiter->versions, hr_limiter_base(limiter, version), true);
        limiter->closing = (struct hr_closing){true, limiter->sweep.pass};
    }
}

void hr_previous_end_closing(struct hr_limiter *limiter)
{
    struct hr_versions *versions = &limiter->versions;
    if (!limiter->closing.has_any || limiter->closing.pass == limiter->sweep.pass || limiter->common_wall.is_awaited) {
        return;
    }
    hr_previous_close_all(limiter);
    for (uint32_t i = 1; i < versions->end; i++) {
        if (versions->versions[i].is_closing) {
            set_closing(versions, &versions->versions[i], false);
        }
    }
    limiter->closing.has_any = false;
}

/* True if only this node's clock, which may be ahead, says that the cell's period is over. `record` may be NULL. */
static bool is_end_unproven(struct hr_limiter *limiter, struct hr_cell *cell, const struct hr_saved_quota *record)
{
    const struct hr_version *version = limiter->common_wall.is_awaited ? version_if_due(limiter, cell) : NULL;
    if (version == NULL || version->is_dormant || is_closed(limiter, cell, version)) {
        return false;
    }
    return record == NULL || record->unit != (uint64_t)version->rule.unit ||
           record->period < period_after(cell, version);
}

static bool may_rescue(const struct hr_limiter *limiter, const struct hr_cell *cell)
{
    return hr_cell_version(limiter, cell)->keeps_previous && !hr_defect(PREVIOUS_LOST);
}

bool hr_previous_rescue(struct hr_limiter *limiter, struct hr_cell *cell)
{
    if (!may_rescue(limiter, cell)) {
        return false;
    }
    if (is_end_unproven(limiter, cell, NULL)) {
        cell->flags |= HR_CELL_DELETED;
        limiter->has_deleted = true;
        return true;
    }
    return close_if_due(limiter, cell, false);
}

/* Closes or drops a cell whose deletion has waited. Another cell may then have moved into its place. */
static void finish_deletion(struct hr_limiter *limiter, struct hr_cell *cell)
{
    hr_assert((cell->flags & HR_CELL_DELETED) != 0);
    if (close_if_due(limiter, cell, false) || version_if_due(limiter, cell) != NULL) { /* a dormant one stays due */
        return;
    }
    const struct hr_context context = hr_limiter_context(limiter, limiter->now);
    hr_cell_forget_record(limiter, cell);
    cell->flags &= (uint16_t)~HR_CELL_STORED; /* a full ring of deletions must not revive it */
    if (hr_cell_can_drop(limiter, cell)) {
        hr_cell_drop(limiter, cell, &context);
    }
}

/* The cell with HR_CELL_DELETED whose previous period has this id, or NULL. */
static struct hr_cell *find_deleted(struct hr_limiter *limiter, struct hr_id128 previous)
{
    struct hr_cell *cell = hr_table_first_with_hi(&limiter->table, previous.hi);
    for (; cell->version != 0 && cell->id.hi == previous.hi; cell++) {
        if ((cell->flags & HR_CELL_DELETED) != 0 && hr_id128_equal(hr_previous_id(cell->id), previous)) {
            return cell;
        }
    }
    return NULL;
}

bool hr_previous_prepare_replace(struct hr_limiter *limiter, const struct hr_counter_snapshot *snapshot)
{
    const struct hr_saved_quota record = hr_saved_quota_unpack(snapshot);
    if (hr_id_is_previous(snapshot->id)) {
        struct hr_cell *deleted = find_deleted(limiter, snapshot->id);
        if (deleted != NULL && !is_end_unproven(limiter, deleted, &record)) {
            finish_deletion(limiter, deleted);
        }
        return true;
    }

    struct hr_cell *cell = hr_table_find(&limiter->table, snapshot->id);
    if (cell == NULL || !may_rescue(limiter, cell) || cell->state.quota.period == record.period) {
        return true;
    }
    if (!is_end_unproven(limiter, cell, &record)) {
        (void)close_if_due(limiter, cell, false);
        return true;
    }
    const bool is_blank =
        record.period == 0 && record.used == 0 && snapshot->reserved_units == 0 && snapshot->usage_bytes == 0;
    return !(is_blank && hr_previous_rescue(limiter, cell));
}

void hr_previous_finish_deletions(struct hr_limiter *limiter)
{
    hr_assert(!limiter->common_wall.is_awaited);
    if (!limiter->has_deleted) {
        return;
    }
    hr_limiter_advance(limiter, limiter->now); /* to the region's time */
    for (uint64_t i = 0; i < hr_table_cell_count(&limiter->table); i++) {
        struct hr_cell *cell = &limiter->table.cells[i];
        while (cell->version != 0 && (hr_table_settle(&limiter->table, cell)->flags & HR_CELL_DELETED) != 0) {
            finish_deletion(limiter, cell);
        }
    }
    limiter->has_deleted = false;
}

struct hr_id128 hr_previous_id_at(struct hr_limiter *limiter, struct hr_version *version, struct hr_id128 id,
                                  struct hr_terms terms, int64_t at_s)
{
    struct hr_context context = hr_limiter_context(limiter, limiter->now);
    const struct hr_rule *rule = &version->rule;
    const struct hr_cell *cell = hr_cell_find(limiter, id, &context);
    if (cell == NULL) {
        cell = hr_cell_find(limiter, hr_previous_id(id), &context);
    }
    union hr_state state = cell != NULL ? cell->state : (union hr_state){.quota = {0}};
    hr_context_select(&context, version);
    if (hr_unit_is_anchored(rule->unit)) {
        hr_quota_set_anchor(&state.quota, context.clock, terms.anchor_day);
    }
    hr_state_advance(&state, rule, &context);
    int64_t then = hr_quota_period_at(rule, hr_quota_anchor_of(state.quota.period), at_s);
    return hr_quota_next_period(context.clock, rule, then) == state.quota.period ? hr_previous_id(id) : id;
}

const struct hr_taken *hr_previous_follow(const struct hr_limiter *limiter, const struct hr_taken *taken,
                                          struct hr_taken *buffer)
{
    const struct hr_version *version = &limiter->versions.versions[taken->version];
    const struct hr_cell *kept = version->keeps_previous && version->in_use && !version->is_retired
                                     ? hr_table_find(&limiter->table, hr_previous_id(taken->counter))
                                     : NULL;
    if (kept == NULL ||
        kept->state.quota.period != hr_quota_next_period(&version->clock, &version->rule, taken->mark)) {
        return taken;
    }
    *buffer = *taken;
    buffer->counter = kept->id;
    buffer->mark = kept->state.quota.period;
    return buffer;
}

const struct hr_counter_snapshot *hr_previous_close_snapshot(struct hr_limiter *limiter, struct hr_version *version,
                                                             const struct hr_counter_snapshot *snapshot,
                                                             struct hr_counter_snapshot *buffer)
{
    if (!version->keeps_previous || version->is_dormant) {
        return snapshot;
    }
    struct hr_context context = hr_limiter_context(limiter, limiter->now);
    union hr_state state = {.quota = {0}};
    hr_context_select(&context, version);
    hr_algorithm(HR_QUOTA)->restore(&state, &version->rule, &(struct hr_restoring){.snapshot = snapshot}, &context);
    if (hr_id_is_previous(snapshot->id) || !is_last_period(version, state.quota.period)) {
        return snapshot;
    }
    struct hr_saved_quota closed = hr_saved_quota_unpack(snapshot);
    closed.period = hr_quota_next_period(&version->clock, &version->rule, state.quota.period);
    *buffer = *snapshot;
    buffer->id = hr_previous_id(buffer->id);
    hr_saved_quota_pack(closed, buffer);
    return buffer;
}
