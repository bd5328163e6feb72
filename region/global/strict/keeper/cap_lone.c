/* A region that gets a second region, or loses its last, does so by a rolling restart. Partitions then pass in both
 * directions between nodes with a keeper and lone nodes, and the receiver converts the counters
 * (limiter/strict/lone.h).
 */
#include "base/defect.h"
#include "limiter/persist/missing_cap.h"
#include "limiter/persist/receive.h"
#include "limiter/strict/lone.h"
#include "region/global/strict/keeper/cap_keeper_state.h"

/* --- from cells to the ledger --- */

static void note_lone_past(struct hr_cap_keeper *keeper)
{
    keeper->past.was_lone = true;
    if (keeper->past.origin == HR_CAP_ORIGIN_UNKNOWN) {
        keeper->past.origin = HR_CAP_ORIGIN_NEW;
    }
}

void hr_cap_lone_trust(struct hr_cap_keeper *keeper, uint32_t partition, enum hr_cap_trust trust)
{
    uint32_t epoch = hr_ownership_epoch(keeper->config.ownership, partition);
    hr_cap_ledger_end_partition(&keeper->ledger, partition);
    keeper->store.marks.is_unsaved |= keeper->partitions.marks[partition].trust == HR_CAP_TRUST_OWN;
    keeper->partitions.marks[partition] = (struct hr_cap_mark){
        .trust = (uint8_t)trust,
        .epoch = epoch,
        .log = hr_cap_next_log(keeper) | HR_CAP_LOG_OF_LONE,
        .logged_since = HR_CAP_LONG_AGO,
        .buckets_since = HR_CAP_LONG_AGO,
        .buckets_epoch = epoch,
    };
    if (!hr_cap_epochs_have_begun(&keeper->epochs)) { /* an epoch must begin before the partition is owned */
        keeper->sync_at = keeper->now.steady;
    }
    keeper->past.has_history = true;
    note_lone_past(keeper);
}

/* A keeper's first batch has its marks, so a store that was used without them is a lone node's. */
void hr_cap_lone_start(struct hr_cap_keeper *keeper)
{
    bool was_used = keeper->store.had_ownership;
    keeper->store.has_started = keeper->store.marks.is_unsaved = true;
    for (uint32_t worker = 0; worker < keeper->config.worker_count; worker++) {
        was_used |= hr_limiter_usage(keeper->config.limiters[worker]).counters > 0;
    }
    if (!was_used || keeper->store.had_caps) {
        return;
    }
    note_lone_past(keeper);
    for (uint32_t p = 0; keeper->store.had_ownership && p < HR_PARTITIONS; p++) {
        if (hr_ownership_holding(keeper->config.ownership, p) != HR_HOLDING_NOT) {
            hr_cap_lone_trust(keeper, p, HR_CAP_TRUST_OWN);
        }
    }
}

/* The units of a window that the region has forfeited, or has lent and not got back. */
static int64_t spent_elsewhere(const struct hr_cover_snapshot *snapshot)
{
    return snapshot->lost + hr_max(0, -hr_cover_snapshot_balance(snapshot));
}

/* NULL if there is no room. */
static struct hr_cap_entry *take_window(struct hr_cap_keeper *keeper, const struct hr_lone_usage *usage)
{
    const struct hr_cap_rule *rule = hr_cap_rules_find(&keeper->local.rules, usage->number);
    struct hr_cap_ledger *ledger = &keeper->ledger;
    struct hr_cap_entry *entry = hr_cap_ledger_find(ledger, usage->id, usage->number, hr_cover_place(usage->label));
    struct hr_cover_snapshot snapshot = {.label = usage->label};
    if (entry != NULL && entry->window.label == usage->label) {
        hr_cap_ledger_read_window(ledger, entry, &snapshot);
    }
    if (usage->spent - spent_elsewhere(&snapshot) <= snapshot.charged) {
        return entry;
    }
    snapshot.charged = usage->spent - spent_elsewhere(&snapshot);
    entry = hr_cap_ledger_put_window(ledger, usage->id, usage->number, &snapshot);
    if (entry != NULL) {
        entry->is_local = rule == NULL || !rule->has_log;
        hr_cap_ledger_save(ledger, entry);
    }
    return entry;
}

static struct hr_cap_entry *take_bucket(struct hr_cap_keeper *keeper, const struct hr_lone_usage *usage)
{
    struct hr_cap_entry *entry = hr_cap_ledger_find(&keeper->ledger, usage->id, usage->number, HR_CAP_SLOT_BUCKET);
    if (entry != NULL) {
        return entry;
    }
    entry = hr_cap_ledger_get(&keeper->ledger, usage->id, usage->number, HR_CAP_SLOT_BUCKET);
    if (entry != NULL) {
        entry->bucket.exact = entry->bucket.floor = (struct hr_cap_level){usage->level, keeper->now.steady};
        entry->is_exact_lent = entry->is_floor_lent = false;
        entry->is_local = !hr_cap_bucket_is_logged(keeper, usage->number);
        hr_cap_ledger_save(&keeper->ledger, entry);
    }
    return entry;
}

/* The ledger may have the counter from an earlier conversion, and is then at least as recent as the cell. */
static bool take_cell(void *context, const struct hr_lone_usage *usage)
{
    struct hr_cap_keeper *keeper = context;
    uint32_t partition = hr_partition_of(usage->id);
    keeper->partitions.marks[partition].has_cells = true;
    if ((usage->is_bucket ? take_bucket(keeper, usage) : take_window(keeper, usage)) == NULL) {
        keeper->partitions.marks[partition].lost_at_ns = hr_max(1, hr_cap_wall(keeper).ns);
        keeper->partitions.marks[partition].logged_since = keeper->now.steady;
        hr_caps_forfeit(keeper->caps, partition, keeper->now.steady);
    }
    return false;
}

/* A cell is emptied only when the store and the standby have its entry. */
static bool clear_cell(void *context, const struct hr_lone_usage *usage)
{
    struct hr_cap_keeper *keeper = context;
    const struct hr_cap_entry *entry =
        hr_cap_ledger_find(&keeper->ledger, usage->id, usage->number,
                           usage->is_bucket ? HR_CAP_SLOT_BUCKET : hr_cover_place(usage->label));
    bool is_saved = entry == NULL || (!entry->is_unsaved && !entry->is_writing);
    keeper->partitions.marks[hr_partition_of(usage->id)].has_cells |= !is_saved;
    return is_saved;
}

static void visit_cells(struct hr_cap_keeper *keeper, uint32_t partition, hr_lone_visit *visit)
{
    const struct hr_range range = {hr_partition_first(partition), hr_partition_last(partition)};
    keeper->partitions.marks[partition].has_cells = false;
    hr_lone_visit_range(hr_cap_limiter_of(keeper, partition), range, visit, keeper, keeper->now);
}

void hr_cap_lone_take(struct hr_cap_keeper *keeper, uint32_t partition)
{
    if (keeper->local.rules.count > 0 && !hr_defect(LONE_FORGETS)) {
        visit_cells(keeper, partition, take_cell);
    }
}

static bool has_waking_cells(const struct hr_cap_keeper *keeper)
{
    struct hr_lone_dormant dormant;
    for (uint32_t worker = 0; worker < keeper->config.worker_count; worker++) {
        for (uint32_t cursor = 0; hr_lone_next_dormant(keeper->config.limiters[worker], &cursor, &dormant);) {
            if (dormant.is_waking) {
                return true;
            }
        }
    }
    return false;
}

/* The cells of a cap that was missing when their partition arrived are converted when it returns. */
void hr_cap_lone_take_returning(struct hr_cap_keeper *keeper)
{
    const bool is_due = keeper->dormant.has_new_cap && has_waking_cells(keeper);
    keeper->dormant.has_new_cap = false;
    for (uint32_t p = 0; is_due && p < HR_PARTITIONS; p++) {
        if (keeper->partitions.holding[p] == HR_HOLDING) {
            hr_cap_lone_take(keeper, p);
        }
    }
}

/* A lone standby keeps its copy of the ledger in these cells, and would empty them too. */
void hr_cap_lone_clear(struct hr_cap_keeper *keeper, uint32_t partition)
{
    if (keeper->partitions.marks[partition].has_cells && keeper->partitions.holding[partition] == HR_HOLDING &&
        !keeper->agreement.has_lone_member) {
        visit_cells(keeper, partition, clear_cell);
    }
}

/* --- from the ledger to cells --- */

/* Without room for a dormant counter, it is lost like any other. */
static void set_cell(const struct hr_cap_lone_source *source, const struct hr_lone_usage *usage, struct hr_age age,
                     struct hr_now now)
{
    struct hr_limiter *limiter = source->limiters[hr_slice_of(hr_partition_of(usage->id), source->worker_count)];
    struct hr_counter_snapshot snapshot;
    if (hr_lone_set(limiter, usage, !source->is_stored, now)) {
        return;
    }
    now.wall = hr_limiter_wall(limiter, now);
    struct hr_lone_usage written = *usage; /* the arrival adds the age of the record */
    written.age_ns = hr_max(0, usage->age_ns - hr_age_ns(age));
    for (uint32_t form = 0; form < HR_MISSING_CAP_FORMS; form++) {
        if (hr_missing_cap_snapshot(&written, form, now, &snapshot)) {
            const struct hr_arrival arrival = {source->is_stored ? HR_FROM_STORE : HR_FROM_HANDOVER, age,
                                               .counter = &snapshot};
            enum hr_err err = hr_limiter_receive(limiter, &arrival, now);
            (void)err;
        }
    }
}

/* The other regions had weight 0 before they were removed, so all that they have spent was lent by this one. */
void hr_cap_lone_apply(const struct hr_cap_lone_source *source, struct hr_span bytes, struct hr_age age,
                       struct hr_now now)
{
    struct hr_caps_write write;
    struct hr_cap_tags tags;
    struct hr_cap_floor_snapshot floor;
    struct hr_lone_usage usage;
    if (hr_defect(LEDGER_DROPPED)) {
        return;
    }
    if (hr_cap_snapshot_decode(bytes, &write, &tags) == HR_OK) {
        usage = (struct hr_lone_usage){.id = write.id,
                                       .number = write.limit,
                                       .label = write.snapshot.label,
                                       .spent = write.snapshot.charged + spent_elsewhere(&write.snapshot)};
    } else if (hr_cap_floor_decode(bytes, &floor) == HR_OK) {
        usage = (struct hr_lone_usage){.id = floor.id,
                                       .number = floor.limit,
                                       .is_bucket = true,
                                       .level = floor.level,
                                       .age_ns = hr_clamp_time(-hr_cap_instant_of(floor.offset, -hr_age_ns(age)))};
    } else {
        return;
    }
    set_cell(source, &usage, age, now);
}
