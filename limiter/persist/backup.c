#include "limiter/persist/backup.h"

#include "base/defect.h"
#include "base/minmax.h"
#include "limiter/loose/codec.h"
#include "limiter/loose/merge.h"
#include "limiter/memory/accounts.h"
#include "limiter/memory/previous.h"
#include "limiter/memory/room.h"
#include "limiter/persist/merge.h"
#include "limiter/persist/range.h"
#include "limiter/persist/restore.h"
#include "limiter/persist/save.h"

struct hr_id128 hr_limiter_fingerprint(const struct hr_limiter *limiter)
{
    return hr_keyed_hash(&limiter->counter_secret, "backup", 6);
}

const struct hr_limit *hr_limiter_limit_of_id(const struct hr_limiter *limiter, uint64_t id)
{
    uint16_t number = hr_versions_named(&limiter->versions, id);
    return number == 0 ? NULL : &limiter->set->limits[limiter->versions.versions[number].limit];
}

bool hr_limiter_limit_keys(const struct hr_limiter *limiter, uint64_t index, struct hr_limit_keys *ret_keys)
{
    const struct hr_versions *versions = &limiter->versions;
    if (index >= versions->limit_count) {
        return false;
    }
    const struct hr_version *version = &versions->versions[versions->of_limit[index]];
    *ret_keys = (struct hr_limit_keys){versions->limits[index].name, version->limit_id.lo, version->cap.number};
    return true;
}

/* Books the growth of a period's totals. The rest of the saved count is presumed, refunded since, or of regions that
 * are gone; only the last stays in `theirs`. */
static void merge_period(struct hr_usage_counter *counter, const struct hr_usage *saved, union hr_state *theirs)
{
    hr_usage_find_orphans(counter);
    uint64_t before = hr_usage_net(counter), refunded = 0, saved_refunds = 0;
    if (!hr_defect(RESTORE_NO_TOTALS)) {
        (void)hr_usage_merge_period(counter, saved, true);
    }
    if (hr_usage_net(counter) > before) {
        (void)hr_usage_book(counter, hr_usage_net(counter) - before);
        hr_usage_want_resync(counter, hr_usage_other_regions(counter->pool));
    }
    for (uint32_t region = 0; region <= hr_usage_orphans(counter->pool); region++) {
        refunded += hr_usage_totals(counter->record, region).refunded;
        saved_refunds += hr_usage_totals(saved, region).refunded;
    }
    hr_state_give_back(theirs, &counter->version->rule,
                       hr_min(saved->presumed + hr_usage_excess(refunded, saved_refunds), HR_COST_MAX),
                       counter->context);
}

/* What was presumed for silent regions is taken out of `theirs`, or it would stay as real usage. In a log it shares
 * its entries with real units. */
static void merge_decaying(struct hr_usage_counter *counter, const struct hr_usage *saved, union hr_state *theirs)
{
    const struct hr_rule *rule = &counter->version->rule;
    if (hr_algorithm_has_log(rule->algorithm)) {
        (void)hr_sliding_log_thin(&theirs->sliding_log, counter->context->logs, 0, saved->presumed);
    } else if (saved->presumed > 0) {
        hr_state_give_back(theirs, rule, saved->presumed, counter->context);
    }
    hr_usage_merge_saved(counter, saved, hr_state_spent(theirs, rule, counter->context));
}

/* Merges a loose counter's totals, and books their growth in a period. False: the backup's usage does not
 * count, because its period is over, it has been reset, or a strict entry has it. */
static bool merge_usage(struct hr_cell *cell, const struct hr_version *version, union hr_state *theirs,
                        const struct hr_counter_snapshot *snapshot, const struct hr_context *context)
{
    const struct hr_rule *rule = &version->rule;
    union hr_usage_buffer saved = {.room = {0}};
    bool is_periodic = hr_usage_kind_of(rule->algorithm) == HR_USAGE_PERIODIC;
    if (rule->unit == HR_ANCHORED_MONTH && hr_state_is_untouched(&cell->state, rule, context)) {
        hr_quota_set_anchor(&cell->state.quota, context->clock, hr_quota_anchor_of(theirs->quota.period));
    }
    hr_state_advance(&cell->state, rule, context);
    if (is_periodic && hr_usage_period_of(theirs, rule) != hr_usage_period_of(&cell->state, rule)) {
        return false;
    }
    struct hr_usage_counter counter = hr_usage_open(cell, version, context);
    if (snapshot->usage_bytes > 0) {
        (void)hr_usage_read(snapshot, &counter.pool->regions, &saved.record); /* the snapshot has been checked */
    } else if (is_periodic) {
        const struct hr_usage_totals own = {.spent = hr_state_spent(theirs, rule, context)};
        hr_usage_set_totals(&saved.record, counter.pool->regions.self, own);
    }
    if (hr_usage_epoch_replaces(counter.record->epoch, saved.record.epoch) ||
        (saved.record.is_in_strict_share && !version->is_loose)) {
        return false;
    }
    if (counter.record->on_partition == HR_PARTITION_SHARE) {
        counter.record->on_partition = saved.record.on_partition;
    }
    if (hr_usage_epoch_replaces(saved.record.epoch, counter.record->epoch)) {
        counter.record->epoch = saved.record.epoch;
    }
    if (is_periodic) {
        merge_period(&counter, &saved.record, theirs);
    } else if (!hr_defect(RESTORE_NO_TOTALS)) {
        merge_decaying(&counter, &saved.record, theirs);
    }
    return true;
}

/* A sliding log cannot be decoded without room for it. */
static bool has_expired(const struct hr_counter_snapshot *snapshot, struct hr_version *version, int64_t elapsed_ns,
                        struct hr_context context)
{
    union hr_state state = {.quota = {0}};
    if (hr_algorithm_has_log(version->rule.algorithm)) {
        return false;
    }
    hr_context_select(&context, version);
    hr_limiter_decode_snapshot(snapshot, version, elapsed_ns, &context, &state);
    return hr_state_is_untouched(&state, &version->rule, &context);
}

/* A restore takes only free room, because an eviction would lower another counter. Counters that may be
 * evicted leave a tenth for the others, and for the copies that other nodes send meanwhile. */
static bool has_room(const struct hr_limiter *limiter, const struct hr_counter_snapshot *snapshot,
                     const struct hr_version *version)
{
    const struct hr_pool_use cells = hr_limiter_pool_use(limiter, HR_POOL_COUNTERS);
    const struct hr_pool_use blocks = hr_limiter_pool_use(limiter, HR_POOL_LOG_BLOCKS);
    uint32_t entries = hr_algorithm_has_log(version->rule.algorithm) ? snapshot->entry_count : 0;
    bool is_evictable = limiter->budget.accounts[version->account].retention != HR_RETAIN_ALWAYS;
    return (cells.used + (is_evictable ? cells.max / 10 : 0) < cells.max ||
            hr_table_find(&limiter->table, snapshot->id) != NULL) &&
           blocks.used + (entries + HR_LOG_BLOCK_ENTRIES - 1) / HR_LOG_BLOCK_ENTRIES <= blocks.max;
}

enum hr_err hr_limiter_merge_totals(struct hr_limiter *limiter, const struct hr_counter_snapshot *snapshot,
                                    struct hr_version *saved_under, int64_t elapsed_ns, struct hr_now now)
{
    struct hr_context context = hr_limiter_context(limiter, hr_limiter_set_time(limiter, now));
    if (snapshot->is_dormant &&
        hr_table_find(&limiter->table, snapshot->id) == NULL) { /* its calendar may be unknown */
        enum hr_err err = hr_limiter_apply(limiter, snapshot, elapsed_ns, now);
        hr_limiter_save_again(limiter, snapshot->id);
        return err;
    }
    if (!hr_version_has_cell(saved_under) && snapshot->algorithm != HR_STRIKES && snapshot->usage_bytes == 0) {
        return HR_E_INVALID;
    }
    struct hr_cell *cell = hr_table_find(&limiter->table, snapshot->id);
    if (cell != NULL && hr_cell_update(limiter, cell, &context) == NULL && hr_cell_can_drop(limiter, cell)) {
        hr_cell_drop(limiter, cell, &context); /* a deleted limit has left it behind */
    }
    cell = hr_merge_claim_cell(limiter, snapshot, saved_under);
    if (cell == NULL) {
        return hr_room_error(limiter, saved_under);
    }
    struct hr_version *version = hr_cell_update(limiter, cell, &context);
    if (!hr_limiter_is_of_limit(limiter, version, saved_under)) {
        return HR_E_NOT_FOUND;
    }
    union hr_state theirs = {.quota = {0}};
    hr_limiter_decode_snapshot(snapshot, version, elapsed_ns, &context, &theirs);
    bool may_be_loose = hr_version_is_strict(version) || version->is_dormant || snapshot->limit.lo == HR_INLINE_MARK;
    bool is_loose = (version->is_loose || (may_be_loose && snapshot->usage_bytes > 0)) && hr_usage_is_on(context.usage);
    if (hr_state_is_untouched(&theirs, &version->rule, &context) ||
        (is_loose && !merge_usage(cell, version, &theirs, snapshot, &context))) {
        hr_state_clear(&theirs, &version->rule, &context);
        return HR_OK;
    }
    (void)hr_cell_drop_note(limiter, cell);
    hr_merge_states(&cell->state, &theirs, false, version, &context);
    hr_cell_note_imported(limiter, cell, version);
    return HR_OK;
}

enum hr_err hr_limiter_merge_backup(struct hr_limiter *limiter, const struct hr_counter_snapshot *snapshot,
                                    int64_t elapsed_ns, struct hr_now now)
{
    struct hr_context context = hr_limiter_context(limiter, hr_limiter_set_time(limiter, now));
    struct hr_counter_snapshot buffer;
    const struct hr_counter_snapshot *local = hr_limiter_localize(limiter, snapshot, &buffer);
    struct hr_version *version = NULL;
    enum hr_err err = hr_limiter_check_snapshot(limiter, local, &version);
    local = err == HR_OK ? hr_previous_close_snapshot(limiter, version, local, &buffer) : local;
    if (err != HR_OK || (!local->is_dormant && has_expired(local, version, elapsed_ns, context))) {
        return err;
    }
    err = has_room(limiter, local, version) ? hr_limiter_merge_totals(limiter, local, version, elapsed_ns, now)
                                            : HR_E_FULL;
    return local->is_dormant && !snapshot->is_dormant ? HR_E_NOT_FOUND : err;
}
