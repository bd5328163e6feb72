#include "limiter/memory/cell.h"

#include <string.h>

#include "base/assert.h"
#include "base/inline.h"
#include "base/minmax.h"
#include "limiter/loose/usage.h"
#include "limiter/memory/cell_check.h"

/* A tombstone is written within this time, even at the longest flush interval. */
#define TOMBSTONE_DELAY_S 70

void hr_cell_note_converted(struct hr_limiter *limiter, struct hr_cell *cell, const struct hr_version *version)
{
    static const char cleared[sizeof(cell->state)];
    if (memcmp((const char *)&cell->state, cleared, sizeof(cleared)) == 0) {
        hr_usage_forget(&limiter->usage, cell);
    }
    hr_cell_note_change(limiter, cell, version);
    if (cell->reserve != 0) {
        hr_reserve_void(&limiter->reserves, cell->reserve);
    }
}

void hr_cell_follow_scope(struct hr_limiter *limiter, struct hr_cell *cell, struct hr_context context)
{
    if ((cell->flags & HR_CELL_USAGE) == 0) {
        return;
    }
    struct hr_version *version = hr_cell_version(limiter, cell);
    hr_context_select(&context, version);
    if (!hr_usage_follow_scope(cell, version, &context)) {
        hr_estimates_mark_counter(&limiter->estimates, cell->id, HR_CAUSE_CHANGED_LIMIT);
    }
}

void hr_cell_note_lowered(struct hr_cell *cell, const struct hr_version *old, struct hr_version *version,
                          struct hr_context context)
{
    if ((version->rule.capacity >= old->rule.capacity && version->base == 0) || old->base != 0) {
        return;
    }
    hr_context_select(&context, version);
    if (!hr_version_moves_when_charged(version)) {
        hr_state_advance(&cell->state, &version->rule, &context);
    }
    if (hr_state_spent(&cell->state, &version->rule, &context) <= old->rule.capacity) {
        cell->flags |= HR_CELL_LOWERED;
    }
}

/* True if a record that was saved under a retired version means the same under its successor. A record has no capacity
 * unless it is a variant's, so this holds if the load has changed nothing else. */
static bool has_same_records(const struct hr_version *old, const struct hr_version *next)
{
    const struct hr_rule *from = &old->rule, *to = &next->rule;
    const bool has_same_rule = from->algorithm == to->algorithm && from->rate == to->rate &&
                               from->period_ns == to->period_ns && from->starts == to->starts && old->same_calendar;
    const bool has_same_scope = old->is_loose == next->is_loose && (old->is_loose || old->strict_number == 0);
    return has_same_rule && has_same_scope && old->base == 0 && hr_id128_equal(old->key_shape, next->key_shape) &&
           old->shape == next->shape && old->durability == next->durability &&
           old->keeps_previous == next->keeps_previous;
}

/* True if a cell of a retired version needs no new record. Otherwise a new amount would have every counter of its limit
 * saved and replicated again. Reserved units were granted under the old amount. */
static bool keeps_record(const struct hr_limiter *limiter, const struct hr_cell *cell)
{
    const struct hr_version *all = limiter->versions.versions, *version = hr_cell_version(limiter, cell);
    while (version->is_retired && version->successor != 0 && has_same_records(version, &all[version->successor])) {
        version = &all[version->successor];
    }
    return !version->is_retired && (cell->flags & HR_CELL_STORED) != 0 && cell->reserve == 0;
}

HR_APART struct hr_version *hr_cell_convert(struct hr_limiter *limiter, struct hr_cell *cell,
                                            const struct hr_context *context)
{
    hr_assert(hr_cell_version(limiter, cell)->is_retired);
    const int64_t period = cell->state.quota.period;
    const bool needs_record = !keeps_record(limiter, cell);
    uint16_t number =
        hr_versions_restate(&limiter->versions, cell->version, &cell->state, context, limiter->sweep.pass);
    if (number == 0) {
        return NULL;
    }
    struct hr_version *version = &limiter->versions.versions[number];
    const struct hr_version *old = hr_cell_version(limiter, cell);
    cell->version = number;
    if (hr_algorithm_has_calendar(version->rule.algorithm)) {
        hr_outstanding_renumber(limiter, cell, period);
    }
    if (needs_record) {
        hr_cell_note_converted(limiter, cell, version);
    }
    hr_cell_follow_scope(limiter, cell, *context);
    hr_cell_note_lowered(cell, old, version, *context);
    hr_cell_check(limiter, cell);
    return version;
}

struct hr_cell *hr_cell_find(struct hr_limiter *limiter, struct hr_id128 id, struct hr_context *context)
{
    struct hr_cell *cell = hr_table_find(&limiter->table, id);
    return cell != NULL && hr_cell_update(limiter, cell, context) != NULL ? cell : NULL;
}

void hr_cell_set_version(struct hr_limiter *limiter, struct hr_cell *cell, const struct hr_version *version)
{
    hr_assert(version->in_use);
    hr_assert(!version->is_retired);
    hr_held_remove(limiter->budget.held[HR_POOL_COUNTERS], hr_cell_account(limiter, cell));
    cell->version = hr_limiter_version_number(limiter, version);
    cell->flags &= (uint16_t)~HR_CELL_RECEIPT;
    hr_held_add(limiter->budget.held[HR_POOL_COUNTERS], hr_cell_account(limiter, cell));
}

/* A reserve stays valid, because it counts units. If it were voided, requests under two variants could keep each other
 * waiting for the store. The next flush rewrites the record. */
HR_APART void hr_cell_switch(struct hr_limiter *limiter, struct hr_cell *cell, struct hr_version *version,
                             struct hr_context *context)
{
    const struct hr_version *old = hr_cell_version(limiter, cell);
    (void)hr_cell_drop_note(limiter, cell);
    hr_state_adopt(&cell->state, &old->rule, &version->rule, HR_PERIOD_SAME, context);
    hr_cell_set_version(limiter, cell, version);
    hr_cell_note_imported(limiter, cell, version);
    hr_context_select(context, version);
}

HR_APART void hr_cell_move_anchor(struct hr_limiter *limiter, struct hr_cell *cell, uint8_t day,
                                  const struct hr_context *context)
{
    const struct hr_version *version = hr_cell_version(limiter, cell);
    if (!hr_unit_is_anchored(version->rule.unit)) {
        return;
    }
    struct hr_quota moved = cell->state.quota;
    hr_quota_set_anchor(&moved, context->clock, day);
    if (moved.used == 0 || moved.period == cell->state.quota.period) {
        return;
    }
    if ((cell->flags & HR_CELL_USAGE) != 0) { /* the regions' totals move with the period */
        struct hr_usage *record = hr_usage_at(&limiter->usage, hr_usage_find(&limiter->usage, cell->id));
        if (record->period == cell->state.quota.period) {
            record->period = moved.period;
        }
    }
    const int64_t period = cell->state.quota.period;
    cell->state.quota = moved;
    hr_outstanding_renumber(limiter, cell, period);
    hr_cell_note_imported(limiter, cell, version);
}

void hr_limiter_note_reset(struct hr_limiter *limiter, struct hr_id128 counter)
{
    limiter->resets.ids[++limiter->resets.count % HR_RECENT_RESETS] = counter;
    limiter->resets.times[limiter->resets.count % HR_RECENT_RESETS] = limiter->now.steady;
}

/* A quota is refunded rather than zeroed: it keeps its period, and a later merge (merge.h) does not undo the reset. */
void hr_cell_clear(struct hr_limiter *limiter, struct hr_cell *cell, const struct hr_version *version,
                   const struct hr_context *context)
{
    hr_limiter_note_reset(limiter, cell->id);
    const struct hr_rule *rule = &version->rule;
    if (hr_algorithm_has_leases(rule->algorithm)) { /* the leases are saved, not the cell */
        hr_concurrency_clear(&cell->state.concurrency, &limiter->leases);
        return;
    }
    if (hr_algorithm_is_bucket(rule->algorithm) || hr_algorithm_has_calendar(rule->algorithm)) {
        hr_state_give_back(&cell->state, rule, HR_COST_MAX, context);
    } else {
        hr_state_clear(&cell->state, rule, context);
        hr_state_advance(&cell->state, rule, context);
    }
    cell->flags |= hr_algorithm_has_calendar(rule->algorithm) ? HR_CELL_RESET : 0;
    cell->flags &= (uint16_t)~HR_CELL_ASSUMED;
    hr_cell_note_change(limiter, cell, version);
    if (cell->reserve != 0) { /* otherwise its stored record would not be rewritten */
        hr_reserve_void(&limiter->reserves, cell->reserve);
    }
}

static void free_state(struct hr_limiter *limiter, struct hr_cell *cell, const struct hr_context *context)
{
    const struct hr_version *version = hr_cell_version(limiter, cell);
    (void)hr_cell_drop_note(limiter, cell);
    hr_state_clear(&cell->state, &version->rule, context);
    hr_held_remove(limiter->budget.held[HR_POOL_COUNTERS], hr_cell_account(limiter, cell));
    hr_usage_forget(&limiter->usage, cell);
}

/* If an unswept cell moves before the sweep's cursor, the cursor steps back. */
void hr_cell_erase(struct hr_limiter *limiter, struct hr_cell *cell, const struct hr_context *context)
{
    const struct hr_cell *next = &limiter->table.cells[limiter->sweep.at];
    free_state(limiter, cell, context);
    limiter->sweep.at -= hr_table_erase(&limiter->table, cell) > next && next > cell;
}

bool hr_cell_can_drop(const struct hr_limiter *limiter, const struct hr_cell *cell)
{
    if (cell->reserve != 0 && hr_reserve_is_raising(&limiter->reserves, cell->reserve)) {
        return false;
    }
    return (cell->flags & HR_CELL_STORED) == 0 || limiter->changes.forgotten.count < HR_FORGOTTEN_MAX;
}

void hr_cell_forget_record(struct hr_limiter *limiter, const struct hr_cell *cell)
{
    if ((cell->flags & HR_CELL_STORED) != 0 && limiter->sizes.saves && !limiter->changes.is_loading) {
        hr_forgotten_add(&limiter->changes.forgotten, cell->id);
    }
}

static void free_record(struct hr_limiter *limiter, const struct hr_cell *cell)
{
    hr_assert(hr_cell_can_drop(limiter, cell));
    if (cell->reserve != 0) {
        hr_reserve_free(&limiter->reserves, cell->reserve);
    }
    hr_cell_forget_record(limiter, cell);
}

void hr_cell_drop(struct hr_limiter *limiter, struct hr_cell *cell, const struct hr_context *context)
{
    free_record(limiter, cell);
    hr_cell_erase(limiter, cell, context);
}

struct dropping {
    struct hr_limiter *limiter;
    const struct hr_context *context;
    struct hr_cell_drops drops; /* count_max counts down */
    bool has_rest;
};

/* True if a start would close the cell's last record (previous.h), even with a tombstone behind it. */
static bool would_be_closed(struct hr_limiter *limiter, struct hr_cell *cell, struct hr_context context)
{
    const bool is_kept = hr_cell_version(limiter, cell)->keeps_previous && (cell->flags & HR_CELL_STORED) != 0;
    const struct hr_version *version = is_kept ? hr_cell_update(limiter, cell, &context) : NULL;
    if (version == NULL || !version->keeps_previous) {
        return false;
    }
    if (hr_id_is_previous(cell->id)) { /* the store may still have it as an open counter */
        return (cell->flags & HR_CELL_DIRTY) != 0;
    }
    const struct hr_quota *quota = &cell->state.quota;
    const bool is_saved_empty = quota->used == 0 && quota->recent == 0 && cell->reserve == 0 &&
                                (cell->flags & (HR_CELL_DIRTY | HR_CELL_USAGE | HR_CELL_RESET)) == 0;
    return !is_saved_empty && hr_period_numbered(version->rule.zone, version->rule.unit, quota->period).end_s <=
                                  context.now.wall.ns / HR_NS_PER_S + TOMBSTONE_DELAY_S;
}

/* The sweep drops the cell once its count of 0 is saved. */
static void empty_quota(struct hr_limiter *limiter, struct hr_cell *cell)
{
    if (cell->reserve != 0) {
        hr_reserve_free(&limiter->reserves, cell->reserve);
        cell->reserve = 0;
    }
    hr_usage_forget(&limiter->usage, cell);
    cell->state.quota = (struct hr_quota){.period = cell->state.quota.period};
    cell->flags &= HR_CELL_DIRTY | HR_CELL_STORED | HR_CELL_MARK | HR_CELL_FLIPPED | HR_CELL_RECEIPT;
    hr_table_mark_dirty(&limiter->table, cell);
}

static bool release(void *user, struct hr_cell *cell)
{
    struct dropping *dropping = user;
    struct hr_limiter *limiter = dropping->limiter;
    const struct hr_version *version = hr_cell_version(limiter, cell);
    if ((cell->flags & dropping->drops.spared_flag) != 0 || version->is_share ||
        (dropping->drops.spares_lone && hr_version_is_lone(version))) {
        return false;
    }
    if (dropping->drops.count_max == 0 || !hr_cell_can_drop(limiter, cell)) {
        dropping->has_rest = true;
        return false;
    }
    if (would_be_closed(limiter, cell, *dropping->context)) {
        empty_quota(limiter, cell);
        return false;
    }
    dropping->drops.count_max--;
    free_record(limiter, cell);
    free_state(limiter, cell, dropping->context);
    return true;
}

bool hr_cell_drop_many(struct hr_limiter *limiter, struct hr_cell_drops drops, const struct hr_context *context)
{
    struct hr_table *table = &limiter->table;
    struct dropping dropping = {limiter, context, drops, false};
    struct hr_table_walk walk;
    struct hr_cell *cell = hr_table_walk(table, drops.ids, &walk);
    while (cell != NULL && (dropping.drops.count_max > 0 || !dropping.has_rest)) {
        const struct hr_table_erased erased = hr_table_erase_where(table, &walk, cell, release, &dropping);
        const struct hr_cell *unswept = &table->cells[limiter->sweep.at];
        if (cell < unswept && unswept < erased.end) {
            limiter->sweep.at -= hr_min(erased.count, (uint64_t)(unswept - cell));
        }
        cell = hr_table_walk_on(table, &walk, erased.next);
    }
    return !dropping.has_rest;
}
