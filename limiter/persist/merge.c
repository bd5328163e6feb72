#include "limiter/persist/merge.h"

#include "limiter/memory/previous.h"
#include "limiter/memory/room.h"
#include "limiter/persist/backup.h"
#include "limiter/persist/restore.h"

static bool is_quota(const struct hr_version *version)
{
    return hr_algorithm_has_calendar(version->rule.algorithm);
}

static bool is_global(const struct hr_limiter *limiter, const struct hr_cell *cell, const struct hr_version *version)
{
    if (version->rule.algorithm == HR_STRIKES) {
        return version->is_loose; /* under a strict cap, each region counts its own strikes */
    }
    bool is_named = version->base != 0 || hr_limiter_version_number(limiter, version) < limiter->versions.version_count;
    return is_named ? limiter->set->limits[version->limit].scope == HR_SCOPE_GLOBAL
                    : (cell->flags & HR_CELL_USAGE) != 0;
}

bool hr_merge_is_worthwhile(const struct hr_limiter *limiter, const struct hr_cell *cell,
                            const struct hr_version *version, const struct hr_context *context)
{
    bool is_sanctioned = version->rule.algorithm == HR_STRIKES && hr_strikes_is_sanctioned(&cell->state.strikes);
    return hr_limiter_durability(limiter, version) != HR_MEMORY &&
           (!is_global(limiter, cell, version) || version->is_loose || (cell->flags & HR_CELL_USAGE) != 0) &&
           (is_sanctioned || (version->keeps_previous && cell->state.quota.used > 0) ||
            hr_state_reset_ms(&cell->state, &version->rule, context) >= HR_MERGE_RESET_MS_MIN);
}

void hr_merge_note_failover(struct hr_cell *cell, const struct hr_version *version)
{
    if (is_quota(version)) {
        cell->state.quota.recent = 0;
    }
}

/* `recent` travels in words[2] of a quota's snapshot. A quota with a zone needs that word for the zone's id, and uses
 * an entry instead. Nodes that do not know either place ignore it. */
void hr_merge_save_recent(const struct hr_cell *cell, const struct hr_version *version,
                          struct hr_counter_snapshot *snapshot)
{
    if (is_quota(version) && snapshot->period_ns == 0) {
        snapshot->words[2] = (uint64_t)cell->state.quota.recent;
    } else if (is_quota(version)) {
        snapshot->entries[0] =
            (struct hr_entry_snapshot){(uint64_t)cell->state.quota.recent, hr_quota_saved_bits(cell, version)};
        snapshot->entry_count = 1;
    }
}

void hr_merge_restore_recent(struct hr_cell *cell, const struct hr_version *version,
                             const struct hr_counter_snapshot *snapshot)
{
    uint64_t in_entry = snapshot->entry_count > 0 ? snapshot->entries[0].age_ns : 0;
    uint64_t recent = snapshot->period_ns == 0 ? snapshot->words[2] : in_entry;
    if (is_quota(version) && cell->state.quota.used - recent <= HR_COST_MAX) {
        cell->state.quota.recent = (int64_t)recent;
    }
}

static void merge_quota(union hr_state *state, const struct hr_quota *theirs, bool predates_failover,
                        const struct hr_rule *rule, const struct hr_context *context)
{
    union hr_state merged = *state; /* work on a copy: a quota enters a new period only if it is charged */
    if (rule->unit == HR_ANCHORED_MONTH && hr_state_is_untouched(state, rule, context)) {
        hr_quota_set_anchor(&merged.quota, context->clock, hr_quota_anchor_of(theirs->period));
    }
    hr_state_advance(&merged, rule, context);
    int64_t recent = merged.quota.recent;
    uint64_t known = merged.quota.used - (uint64_t)(predates_failover || recent < 0 ? recent : 0);
    if (theirs->period == merged.quota.period && theirs->used > known) {
        (void)hr_state_book(&merged, rule, theirs->used - known, context);
        merged.quota.recent = recent;
        *state = merged;
    }
}

/* Charges the difference now. Replacing the state with theirs could lose newer entries of a log or window. */
static void merge_rate(union hr_state *state, union hr_state *theirs, const struct hr_rule *rule,
                       const struct hr_context *context)
{
    if (hr_state_is_untouched(state, rule, context)) {
        hr_state_clear(state, rule, context);
        *state = *theirs;
        return;
    }
    if (rule->algorithm == HR_STRIKES) {
        hr_strikes_merge_sanctions(&state->strikes, &theirs->strikes);
    }
    uint64_t missing = hr_state_spent(theirs, rule, context);
    hr_subtract(&missing, hr_state_spent(state, rule, context));
    hr_state_clear(theirs, rule, context);
    (void)hr_state_book(state, rule, missing, context);
}

void hr_merge_states(union hr_state *state, union hr_state *theirs, bool predates_failover,
                     const struct hr_version *version, const struct hr_context *context)
{
    if (is_quota(version)) {
        merge_quota(state, &theirs->quota, predates_failover, &version->rule, context);
    } else {
        merge_rate(state, theirs, &version->rule, context);
    }
}

struct hr_cell *hr_merge_claim_cell(struct hr_limiter *limiter, const struct hr_counter_snapshot *snapshot,
                                    const struct hr_version *version)
{
    uint32_t blocks = (snapshot->entry_count + HR_LOG_BLOCK_ENTRIES - 1) / HR_LOG_BLOCK_ENTRIES;
    if (hr_algorithm_has_log(version->rule.algorithm) &&
        !hr_room_claim(limiter, snapshot->id, version, HR_POOL_LOG_BLOCKS, blocks)) {
        return NULL;
    }
    struct hr_cell *cell = hr_table_find(&limiter->table, snapshot->id);
    return cell != NULL ? cell : hr_room_insert_cell(limiter, snapshot->id, version);
}

enum hr_err hr_limiter_merge(struct hr_limiter *limiter, const struct hr_counter_snapshot *snapshot, int64_t elapsed_ns,
                             bool predates_failover, struct hr_now now)
{
    struct hr_context context = hr_limiter_context(limiter, hr_limiter_set_time(limiter, now));
    struct hr_version *version = NULL;
    struct hr_counter_snapshot buffer;
    snapshot = hr_limiter_localize(limiter, snapshot, &buffer);
    enum hr_err err = hr_limiter_check_snapshot(limiter, snapshot, &version);
    if (err != HR_OK) {
        return err;
    }
    snapshot = hr_previous_close_snapshot(limiter, version, snapshot, &buffer);
    if (version->is_loose || snapshot->usage_bytes > 0) { /* its totals must be merged with its state */
        return hr_limiter_merge_totals(limiter, snapshot, version, elapsed_ns, now);
    }
    struct hr_cell *cell = hr_merge_claim_cell(limiter, snapshot, version);
    if (cell == NULL) {
        return hr_room_error(limiter, version);
    }
    struct hr_version *found = hr_cell_update(limiter, cell, &context);
    if (!hr_limiter_is_of_limit(limiter, found, version) || is_global(limiter, cell, version)) {
        return HR_E_NOT_FOUND;
    }
    version = found; /* the variant of the latest request */
    union hr_state theirs = {.quota = {0}};
    hr_limiter_decode_snapshot(snapshot, version, elapsed_ns, &context, &theirs);
    (void)hr_cell_drop_note(limiter, cell);
    hr_merge_states(&cell->state, &theirs, predates_failover, version, &context);
    hr_table_mark_dirty(&limiter->table, cell);
    return HR_OK;
}
