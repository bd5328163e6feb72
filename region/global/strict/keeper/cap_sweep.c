/* The sweep over the ledger: ends expired entries, and promotes counts that a new epoch overdraws or that have
 * units in transit. */
#include <string.h>

#include "base/defect.h"
#include "region/global/strict/keeper/cap_keeper_state.h"

/* One sweep covers this many partitions or entries. It covers more entries when the ledger is nearly full or
 * checked. */
#define SWEEP_PARTITIONS 32U
#define SWEEP_ENTRIES 128U
#define SWEEP_ENTRIES_HURRIED 1024U

/* Caches the limit of the previous entry. */
struct swept_limit {
    uint32_t number;
    bool is_gone, is_dormant, is_in_force, is_guard;
    int64_t label;
    struct hr_cap_limit rules;
};

static void look_up_limit(struct hr_cap_keeper *keeper, uint32_t number, struct swept_limit *limit)
{
    if (limit->number != number) {
        bool is_loaded = hr_cap_rules_find(&keeper->local.rules, number) != NULL;
        limit->number = number;
        limit->is_gone = !is_loaded && hr_cap_epochs_have_begun(&keeper->epochs) &&
                         hr_cap_rules_find(&keeper->epochs.current.rules, number) == NULL;
        limit->is_dormant = limit->is_gone && hr_cap_dormant_is_kept(keeper, number) && !hr_defect(DORMANT_SWEPT);
        limit->is_in_force = is_loaded && hr_cap_limit_in_force(keeper, number, &limit->rules);
        if (!limit->is_in_force) { /* a write-off needs only the weights */
            hr_cap_rule_fill(&keeper->epochs.current.rules, &(struct hr_cap_rule){.kind = HR_CAP_COVER_WINDOWS},
                             &limit->rules);
        }
        limit->is_guard = limit->is_in_force && limit->rules.is_cover && !limit->rules.cover.has_windows;
        hr_cap_note_dormant_weights(keeper, number, limit->is_dormant);
        limit->label = hr_limiter_window(keeper->config.limiters[0], number, keeper->now).label;
    }
}

/* The previous window stays, for clocks that are behind. Slots that have moved between regions never expire. */
static bool has_expired(struct hr_cap_keeper *keeper, const struct hr_cap_entry *entry, const struct swept_limit *limit)
{
    if (limit->is_dormant) {
        return hr_cap_dormant_has_ended(keeper, entry);
    }
    if (!limit->is_in_force) {
        return limit->is_gone && !hr_cap_convert_needs(keeper, entry);
    }
    if (entry->slot == HR_CAP_SLOT_BUCKET) {
        hr_ns idle_ns = keeper->now.steady - hr_max(entry->bucket.exact.at, entry->bucket.floor.at);
        return idle_ns > hr_lend_fill_ns(&limit->rules.lend) + keeper->lease_void;
    }
    return limit->rules.cover.has_windows ? entry->window.label < limit->label - 1 : entry->window.rows == 0;
}

/* False if the count is overdrawn and there is no room to promote it yet. A lost region is written off even
 * if the limit is not in force, since nobody knows that it was lost once its name is removed. */
static bool check_count(struct hr_cap_keeper *keeper, struct hr_cap_entry *entry, const struct swept_limit *limit)
{
    struct hr_cover_snapshot snapshot;
    if (entry->is_checked || entry->slot == HR_CAP_SLOT_BUCKET ||
        (limit->is_in_force && entry->window.label < limit->label)) {
        return true;
    }
    hr_cap_count_write_off(keeper, entry, &limit->rules.cover);
    if (!limit->is_in_force) {
        return true;
    }
    hr_cap_ledger_read_window(&keeper->ledger, entry, &snapshot);
    snapshot.charged = entry->window.used;
    if (!hr_caps_is_overdrawn(keeper->caps, entry->id, &limit->rules, &snapshot)) {
        return true;
    }
    entry->is_checked = hr_caps_promote_overdrawn(keeper->caps, entry->id, entry->limit, keeper->now.steady);
    return entry->is_checked;
}

static int64_t guard_used(struct hr_cap_keeper *keeper, struct hr_id128 id, uint32_t number)
{
    return (int64_t)hr_limiter_guard_used(hr_cap_limiter_of(keeper, hr_partition_of(id)), id, number, keeper->now);
}

/* Slots and sliding windows have their usage in the limiter's table, and an entry only if units have moved. */
static void check_guard(void *context, struct hr_id128 id, uint32_t number)
{
    struct hr_cap_keeper *keeper = context;
    struct hr_cap_entry *entry = hr_cap_ledger_find(&keeper->ledger, id, number, 0);
    struct hr_cover_snapshot snapshot = {0};
    struct hr_cap_limit limit;
    if ((entry != NULL && entry->is_checked) || !hr_cap_limit_in_force(keeper, number, &limit)) {
        return;
    }
    if (entry != NULL) {
        hr_cap_ledger_read_window(&keeper->ledger, entry, &snapshot);
    }
    snapshot.charged = guard_used(keeper, id, number);
    if (hr_caps_is_overdrawn(keeper->caps, id, &limit, &snapshot) &&
        !hr_caps_promote_overdrawn(keeper->caps, id, number, keeper->now.steady)) {
        keeper->sweep.unchecked = HR_PARTITIONS;
    }
}

/* A region of weight 0 gives back what it has borrowed for slots or a sliding window when they are empty. */
static void return_guard(struct hr_cap_keeper *keeper, const struct hr_cap_entry *entry)
{
    struct hr_cover_snapshot snapshot;
    hr_cap_ledger_read_window(&keeper->ledger, entry, &snapshot);
    if (hr_cover_snapshot_balance(&snapshot) > 0 && guard_used(keeper, entry->id, entry->limit) == 0) {
        (void)hr_caps_promote_overdrawn(keeper->caps, entry->id, entry->limit, keeper->now.steady);
    }
}

/* A reload, a handover or a restart has interrupted a loan. Counters that have to borrow get the room first. */
static void resume_loan(struct hr_cap_keeper *keeper, const struct hr_cap_entry *entry)
{
    if (hr_caps_hot_count(keeper->caps) < keeper->config.hot_max / 2) {
        (void)hr_caps_promote_overdrawn(keeper->caps, entry->id, entry->limit, keeper->now.steady);
    }
}

/* A count that was loose is charged only up to the region's share, and its cell keeps the rest. A raise must therefore
 * convert it again, and a promoted counter is not sized. */
static void convert_promoted(struct hr_cap_keeper *keeper, uint32_t partition)
{
    struct hr_limiter *limiter = hr_cap_limiter_of(keeper, partition);
    struct hr_allocation *allocation = NULL;
    struct hr_cap_limit limit;
    while ((allocation = hr_limiter_next_in_group(limiter, partition, allocation)) != NULL) {
        if (allocation->kind == HR_ALLOCATION_ESCROW && hr_allocation_is_promoted(allocation) &&
            hr_cap_limit_in_force(keeper, allocation->number, &limit)) {
            hr_cap_convert_from_loose(keeper, allocation, &limit);
        }
    }
}

/* Returns the number of entries. */
static uint32_t sweep_partition(struct hr_cap_keeper *keeper, uint32_t partition, struct swept_limit *limit)
{
    struct hr_cap_entry *entry = NULL;
    uint32_t count = 0;
    bool is_owner = keeper->partitions.holding[partition] == HR_HOLDING,
         checks = is_owner && keeper->sweep.unchecked > 0;
    if (checks) {
        hr_cap_partition_flush(keeper, partition);
        convert_promoted(keeper, partition);
        hr_cap_convert_reweigh(keeper, partition);
    }
    keeper->sweep.unchecked -= keeper->sweep.unchecked > 0;
    for (; (entry = hr_cap_ledger_next(&keeper->ledger, partition, entry)) != NULL; count++) {
        look_up_limit(keeper, entry->limit, limit);
        entry->is_checked &= keeper->sweep.is_check_current[partition];
        if (entry->is_over || has_expired(keeper, entry, limit)) {
            hr_cap_ledger_end(&keeper->ledger, entry);
        } else if (checks && !check_count(keeper, entry, limit)) {
            keeper->sweep.unchecked = HR_PARTITIONS;
        } else if (is_owner && limit->is_guard && limit->rules.cover.weights[keeper->config.regions.self] == 0) {
            return_guard(keeper, entry);
        } else if (is_owner && entry->is_sending && limit->is_in_force && entry->window.label == limit->label) {
            resume_loan(keeper, entry);
        }
    }
    if (checks && !hr_defect(GUARD_UNCHECKED)) {
        const struct hr_range range = {hr_partition_first(partition), hr_partition_last(partition)};
        hr_limiter_visit_guards(hr_cap_limiter_of(keeper, partition), range, check_guard, keeper);
    }
    keeper->sweep.is_check_current[partition] = true;
    hr_cap_ledger_reap(&keeper->ledger, partition);
    hr_cap_lone_clear(keeper, partition);
    return count;
}

static uint32_t count_copies(const struct hr_cap_keeper *keeper)
{
    uint32_t count = 0;
    for (uint32_t p = 0; p < HR_PARTITIONS; p++) {
        count += keeper->partitions.holding[p] == HR_HOLDING_NOT ? keeper->ledger.partitions[p].counter_count : 0;
    }
    return count;
}

void hr_cap_sweep_begin_check(struct hr_cap_keeper *keeper)
{
    keeper->sweep.unchecked = HR_PARTITIONS;
    memset(keeper->sweep.is_check_current, 0, sizeof(keeper->sweep.is_check_current));
    hr_caps_set_checking(keeper->caps, true);
}

void hr_cap_sweep(struct hr_cap_keeper *keeper)
{
    keeper->ledger.copy_count =
        keeper->ledger.counter_count > keeper->config.counters_max / 2 ? count_copies(keeper) : 0;
    if (hr_cap_awaits_wall(keeper)) {
        return;
    }
    struct swept_limit limit = {0};
    if (hr_caps_take_check_request(keeper->caps)) {
        hr_cap_sweep_begin_check(keeper);
    }
    bool hurries = keeper->sweep.unchecked > 0 || keeper->ledger.counter_count > keeper->config.counters_max / 4 * 3;
    uint32_t most = hurries ? SWEEP_ENTRIES_HURRIED : SWEEP_ENTRIES, entries = 0;
    for (uint32_t i = 0; i < SWEEP_PARTITIONS && entries < most; i++) {
        entries += sweep_partition(keeper, keeper->sweep.next++ % HR_PARTITIONS, &limit);
    }
    /* A node that has just started may not have its partitions back yet. */
    if (keeper->sweep.unchecked == 0 && keeper->now.steady - keeper->started_at > keeper->lease_void) {
        hr_caps_set_checking(keeper->caps, false);
    }
}
