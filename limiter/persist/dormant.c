#include "limiter/persist/dormant.h"

#include "base/assert.h"
#include "base/defect.h"
#include "limiter/loose/codec.h"
#include "limiter/loose/usage.h"
#include "limiter/memory/cell_check.h"
#include "limiter/memory/previous.h"
#include "limiter/persist/merge.h"
#include "limiter/persist/restore.h"
#include "limiter/persist/save.h"

/* Empties a cell and changes the low word of its id, which does not affect its place in the table. */
static void relabel(struct hr_limiter *limiter, struct hr_cell *cell, struct hr_id128 id,
                    const struct hr_context *context)
{
    hr_assert(id.hi == cell->id.hi);
    (void)hr_cell_drop_note(limiter, cell);
    hr_state_clear(&cell->state, &hr_cell_version(limiter, cell)->rule, context);
    hr_usage_forget(&limiter->usage, cell);
    cell->flags &= (uint16_t)~(HR_CELL_OUTSTANDING | HR_CELL_LOWERED);
    cell->id = id;
    if (cell->reserve != 0) {
        limiter->reserves.reserves[cell->reserve].counter = id;
        hr_reserve_void(&limiter->reserves, cell->reserve);
    }
}

/* Frees a cell's reserve, unless a raise is pending. For a copy, returns the units that its owner may have spent. */
static struct hr_reserved release_reserve(struct hr_limiter *limiter, struct hr_cell *cell)
{
    const struct hr_reserve *reserve = &limiter->reserves.reserves[cell->reserve];
    if (cell->reserve == 0 || hr_reserve_is_raising(&limiter->reserves, cell->reserve)) {
        return (struct hr_reserved){0};
    }
    const struct hr_reserved reserved = {reserve->is_copy ? reserve->left : 0, reserve->period, reserve->may_owe};
    hr_reserve_free(&limiter->reserves, cell->reserve);
    cell->reserve = 0;
    return reserved;
}

/* Rewrites a cell in place from its flipped snapshot. If another cell has the new id already, that cell belongs to the
 * limit that is being replaced: it is emptied and gets the old id, and the sweep drops it. */
static void flip_cell(struct hr_limiter *limiter, struct hr_cell *cell, const struct hr_counter_snapshot *flipped,
                      struct hr_version *version, struct hr_context *context)
{
    hr_assert(flipped->is_dormant == version->is_dormant);
    hr_assert(version->is_dormant != hr_cell_version(limiter, cell)->is_dormant);
    hr_assert(flipped->id.lo != cell->id.lo);
    struct hr_cell *other = hr_table_find(&limiter->table, flipped->id);
    const struct hr_cell before = *cell;
    struct hr_reserved reserved = release_reserve(limiter, cell);
    hr_usage_forget(&limiter->usage, cell);
    if (other != NULL) {
        relabel(limiter, other, cell->id, context);
        other->flags &= (uint16_t)~(HR_CELL_STORED | HR_CELL_DIRTY | HR_CELL_FLIPPED);
    }
    relabel(limiter, cell, flipped->id, context);
    hr_cell_set_version(limiter, cell, version);
    hr_usage_restore(&limiter->usage, cell, flipped, context->now.steady);
    hr_limiter_decode_snapshot(flipped, version, 0, context, &cell->state);
    hr_merge_restore_recent(limiter, cell, version, flipped);
    if (hr_snapshot_is_quota(flipped) && !hr_limiter_keeps_calendar(flipped, cell)) {
        reserved.period = HR_RESERVE_NO_PERIOD;
    }
    hr_cell_follow_scope(limiter, cell, *context);
    hr_limiter_charge_reserved(cell, version, reserved, context);
    if ((before.flags & HR_CELL_OUTSTANDING) != 0) {
        hr_outstanding_follow(limiter, before.id, cell);
    }
    cell->flags ^= HR_CELL_FLIPPED;
    hr_cell_note_imported(limiter, cell, version);
}

/* False: the counter has nothing to keep. */
static bool take_snapshot(struct hr_limiter *limiter, struct hr_cell *cell, struct hr_context *context,
                          struct hr_counter_snapshot *ret_snapshot)
{
    if (!hr_limiter_snapshot_of(limiter, cell, context, ret_snapshot)) {
        return false;
    }
    const struct hr_version *version = hr_cell_version(limiter, cell);
    return hr_snapshot_is_long_lived(ret_snapshot) &&
           (!hr_state_is_untouched(&cell->state, &version->rule, context) || cell->reserve != 0 ||
            hr_cell_keeps_refund(limiter, cell, version) || hr_usage_is_needed(cell, version, context) ||
            hr_previous_is_due(cell, version, context));
}

static void keep_cell(struct hr_limiter *limiter, struct hr_cell *cell, struct hr_context *context)
{
    struct hr_counter_snapshot snapshot;
    if (!take_snapshot(limiter, cell, context, &snapshot)) {
        return;
    }
    const struct hr_version *old = hr_cell_version(limiter, cell);
    struct hr_version *version = hr_versions_dormant(&limiter->versions, &snapshot, old->durability == HR_MEMORY,
                                                     &limiter->counter_secret, limiter->sweep.pass);
    if (version == NULL) {
        limiter->budget.accounts[HR_ACCOUNT_DORMANT].refused++;
        hr_estimates_mark_counter(&limiter->estimates, cell->id, HR_CAUSE_FULL_MEMORY);
        return;
    }
    hr_assert(version->account == HR_ACCOUNT_DORMANT); /* it takes no room from limits in force */
    version->keeps_previous |= old->keeps_previous;
    version->is_waking = /* its limit may be back already */
        hr_versions_matching(&limiter->versions, snapshot.limit.lo, version->rule.algorithm, snapshot.shape) != 0;
    hr_merge_save_recent(limiter, cell, old, &snapshot);
    hr_snapshot_flip(&snapshot);
    flip_cell(limiter, cell, &snapshot, version, context);
}

/* The retired version that the cell's limit had when a load removed or reshaped the limit; NULL if no load has. */
static struct hr_version *left_under(const struct hr_limiter *limiter, const struct hr_cell *cell)
{
    struct hr_version *version = hr_cell_version(limiter, cell);
    while (version->is_retired && !version->is_leaving) {
        version = &limiter->versions.versions[version->successor];
    }
    return version->is_retired ? version : NULL;
}

/* Makes the cell dormant, with the retired version `left` put back in force for just that step. The version's time zone
 * has been freed, so the zone is named by its digest, as in a dormant version. */
static void keep_under(struct hr_limiter *limiter, struct hr_cell *cell, struct hr_version *left,
                       struct hr_context *context)
{
    hr_assert(left->is_retired && left->is_leaving);
    const struct hr_version retired = *left;
    left->is_retired = false;
    left->clock.is_zone_absent = left->clock.absent_zone_digest != 0;
    if (left->clock.absent_zone_digest != 0) {
        left->rule.absent_zone_digest = left->clock.absent_zone_digest;
    }
    keep_cell(limiter, cell, context);
    (void)hr_cell_drop_note(limiter, cell); /* the debt log must not refer to a retired version */
    *left = retired;
}

/* True if the counter is live already, and has spent more than this dormant cell. That can happen because a counter may
 * have two dormant cells, with and without a shape (receive.c). */
static bool is_outdated(struct hr_limiter *limiter, const struct hr_cell *cell, struct hr_id128 live_id,
                        struct hr_context context)
{
    uint64_t spent = hr_state_spent(&cell->state, &hr_cell_version(limiter, cell)->rule, &context);
    struct hr_cell *live = hr_table_find(&limiter->table, live_id);
    const struct hr_version *version = live == NULL ? NULL : hr_cell_update(limiter, live, &context);
    return version != NULL && hr_state_spent(&live->state, &version->rule, &context) > spent;
}

/* True if the cell counts a past period, but the returning limit's calendar would read it as the current one. */
static bool would_reopen(struct hr_limiter *limiter, const struct hr_cell *cell,
                         const struct hr_counter_snapshot *flipped, struct hr_version *version,
                         struct hr_context context)
{
    union hr_state state = {.quota = {0}};
    if (!hr_previous_is_due(cell, hr_cell_version(limiter, cell), &context)) {
        return false;
    }
    hr_limiter_decode_snapshot(flipped, version, 0, &context, &state);
    return state.quota.period != cell->state.quota.period;
}

static void wake_cell(struct hr_limiter *limiter, struct hr_cell *cell, struct hr_context *context)
{
    hr_assert(hr_cell_version(limiter, cell)->is_dormant);
    struct hr_counter_snapshot snapshot;
    struct hr_version *version;
    if (!take_snapshot(limiter, cell, context, &snapshot)) {
        return;
    }
    hr_merge_save_recent(limiter, cell, hr_cell_version(limiter, cell), &snapshot);
    hr_snapshot_flip(&snapshot);
    if (hr_limiter_check_snapshot(limiter, &snapshot, &version) != HR_OK || /* strikes without a penalty */
        is_outdated(limiter, cell, snapshot.id, *context) ||
        would_reopen(limiter, cell, &snapshot, version, *context)) {
        relabel(limiter, cell, cell->id, context);
        return;
    }
    hr_previous_begin_closing(limiter, version, &snapshot);
    flip_cell(limiter, cell, &snapshot, version, context);
    if (cell->flags & HR_CELL_USAGE) { /* its last report may not have been accepted; the owner's next scan sends it */
        hr_usage_at(&limiter->usage, hr_usage_find(&limiter->usage, cell->id))->unsent =
            hr_usage_other_regions(&limiter->usage);
    }
}

/* The table's settler. Cells with one id.hi may swap ids, so those that become dormant are handled first. */
static void settle(void *user, struct hr_cell *first)
{
    struct hr_limiter *limiter = user;
    struct hr_context context = hr_limiter_context(limiter, limiter->now);
    const uint64_t hi = first->id.hi;
    while (first > limiter->table.cells && first[-1].version != 0 && first[-1].id.hi == hi) {
        first--;
    }
    limiter->table.settler = NULL; /* a flip searches the table itself */
    for (struct hr_cell *cell = first; cell->version != 0 && cell->id.hi == hi; cell++) {
        struct hr_version *left = left_under(limiter, cell);
        if (left != NULL) {
            keep_under(limiter, cell, left, &context);
        }
    }
    for (struct hr_cell *cell = first; cell->version != 0 && cell->id.hi == hi; cell++) {
        if (hr_cell_version(limiter, cell)->is_waking && !hr_defect(DORMANT_STAYS)) {
            wake_cell(limiter, cell, &context);
        }
        hr_cell_check(limiter, cell);
    }
    limiter->table.settler = settle;
}

/* --- loads --- */

/* A variant (such as a tier) leaves with its limit. Counters of a deleted name are not kept, even if it left before. */
static void prepare_version(struct hr_limiter *limiter, struct hr_version *version, const struct hr_limit_set *set)
{
    const struct hr_zone *zone = version->rule.zone;
    if (!version->in_use) {
        return;
    }
    if (!version->is_retired) {
        version->is_leaving = hr_limiter_base(limiter, version)->is_leaving;
    }
    if (version->is_leaving && !version->is_retired) {
        version->clock.absent_zone_digest = zone == NULL ? 0 : zone->digest;
        version->clock.absent_zone_id = zone == NULL ? 0 : zone->id;
    }
    for (uint32_t i = 0; version->is_leaving && i < set->deleted_count; i++) {
        version->is_leaving =
            hr_versions_limit_id(&limiter->counter_secret, set->deleted[i]).lo != version->limit_id.lo;
    }
}

bool hr_dormant_prepare_load(struct hr_limiter *limiter, const struct hr_limit_set *set, struct hr_now now)
{
    struct hr_versions *versions = &limiter->versions;
    uint32_t reshaped_count = versions->reshaped_count;
    bool has_leaving = hr_versions_mark_leaving(versions, set, &limiter->counter_secret, now);
    limiter->usage.needs_resync |= versions->reshaped_count != reshaped_count;
    for (uint32_t i = 1; i < versions->end; i++) {
        prepare_version(limiter, &versions->versions[i], set);
    }
    for (uint32_t i = versions->inline_first; i < versions->inline_end; i++) {
        prepare_version(limiter, &versions->versions[i], set);
    }
    return has_leaving;
}

void hr_dormant_finish_load(struct hr_limiter *limiter, bool has_leaving)
{
    bool has_waking = hr_versions_mark_waking(&limiter->versions, &limiter->counter_secret) &&
                      limiter->budget.held[HR_POOL_COUNTERS][HR_ACCOUNT_DORMANT] > 0;
    if (!has_waking && (!has_leaving || hr_defect(DORMANT_DROPPED))) {
        return;
    }
    limiter->changes.has_flipped = true;
    hr_sweep_settle_all(limiter, settle);
    /* Flips the few hot counters now, since their records must have the cells' new ids before they see the load. */
    for (uint32_t i = 0; hr_limiter_has_outstanding(limiter) && i < limiter->outstanding->fresh; i++) {
        (void)hr_table_first_with_hi(&limiter->table, limiter->outstanding->all[i].counter.id.hi);
    }
}

static bool is_dormant_of(const struct hr_version *version, uint64_t limit)
{
    return version->is_dormant && version->limit_id.lo == limit;
}

void hr_limiter_clear_dormant(struct hr_limiter *limiter, struct hr_span name, struct hr_now now)
{
    const uint64_t limit = hr_versions_limit_id(&limiter->counter_secret, name).lo;
    struct hr_context context = hr_limiter_context(limiter, hr_limiter_set_time(limiter, now));
    bool has_any = limiter->table.settler != NULL;
    for (uint32_t i = limiter->versions.inline_first; i < limiter->versions.inline_end; i++) {
        has_any |= is_dormant_of(&limiter->versions.versions[i], limit);
    }
    for (uint64_t i = 0; has_any && i < hr_table_cell_count(&limiter->table); i++) {
        struct hr_cell *cell = hr_table_settle(&limiter->table, &limiter->table.cells[i]);
        if (is_dormant_of(hr_cell_version(limiter, cell), limit)) {
            relabel(limiter, cell, cell->id, &context);
            hr_table_mark_dirty(&limiter->table, cell);
        }
    }
}
