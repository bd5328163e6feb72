#include "region/global/strict/keeper/cap_backup.h"

#include "base/defect.h"
#include "region/global/strict/caps_state.h"
#include "region/global/strict/keeper/cap_keeper_state.h"

#define ENTRY_BYTES 53U
#define UNITS_MAX (INT64_C(1) << 56)

enum { FLAG_BUCKET = 1, FLAG_DORMANT = 2 };

static struct hr_allocation *cached(const struct hr_cap_keeper *keeper, struct hr_id128 id, uint32_t limit)
{
    return hr_limiter_find_allocation(hr_cap_limiter_of(keeper, hr_partition_of(id)), id, limit);
}

static int64_t window_now(const struct hr_cap_keeper *keeper, struct hr_id128 id, uint32_t limit)
{
    return hr_limiter_window(hr_cap_limiter_of(keeper, hr_partition_of(id)), limit, keeper->now).label;
}

/* --- export --- */

/* The cache is newer than the ledger. */
static struct hr_cap_saved saved_of(const struct hr_cap_keeper *keeper, const struct hr_cap_entry *entry)
{
    const struct hr_allocation *allocation = cached(keeper, entry->id, entry->limit);
    struct hr_cap_saved saved = {entry->id, entry->limit, .is_bucket = entry->slot == HR_CAP_SLOT_BUCKET};
    if (saved.is_bucket) {
        bool is_cached = allocation != NULL && allocation->kind == HR_ALLOCATION_SHARE && !allocation->share.is_fresh;
        const struct hr_cap_level known =
            is_cached ? (struct hr_cap_level){allocation->share.level, allocation->share.at} : entry->bucket.exact;
        saved.label = hr_clamp_time(keeper->now.steady - hr_clamp_time(known.at));
        saved.units = known.level;
        return saved;
    }
    struct hr_cover_snapshot window;
    hr_cap_ledger_read_window(&keeper->ledger, entry, &window);
    bool is_cached = allocation != NULL && allocation->kind == HR_ALLOCATION_ESCROW &&
                     (allocation->escrow.is_loaded || allocation->escrow.is_promoted) &&
                     allocation->escrow.label == window.label;
    int64_t used = is_cached ? (int64_t)allocation->escrow.used : entry->window.used;
    saved.label = window.label;
    saved.units = hr_max(0, used + window.lost - hr_cover_snapshot_balance(&window));
    saved.used = used;
    saved.spent_elsewhere = hr_max(window.lost, window.spent_elsewhere);
    return saved;
}

/* Slots and sliding windows have their usage in the limiter's cells, and only their loans here. */
static bool is_worth_saving(const struct hr_cap_keeper *keeper, const struct hr_cap_entry *entry)
{
    struct hr_cap_limit limit;
    return !entry->is_over &&
           (entry->slot == HR_CAP_SLOT_BUCKET || !hr_cap_limit_in_force(keeper, entry->limit, &limit) ||
            (limit.cover.has_windows && entry->window.label >= window_now(keeper, entry->id, entry->limit)));
}

enum hr_cap_export hr_cap_backup_export(struct hr_cap_keeper *keeper, uint32_t partition, uint64_t *cursor,
                                        struct hr_le_writer *out, uint32_t *count, struct hr_now now)
{
    const struct hr_cap_ledger_partition *list = &keeper->ledger.partitions[partition];
    keeper->now = now;
    hr_cap_partition_sync(keeper, partition);
    if (*cursor != 0 && *cursor >> 32 != list->removals) {
        return HR_CAP_EXPORT_STALE;
    }
    uint32_t at = *cursor == 0 ? list->first : (uint32_t)*cursor;
    hr_le_write_u64(out, keeper->partitions.marks[partition].log);
    for (; at != 0 && out->used + ENTRY_BYTES <= out->bytes_max; at = keeper->ledger.entries[at].sibling) {
        const struct hr_cap_entry *entry = &keeper->ledger.entries[at];
        if (!is_worth_saving(keeper, entry)) {
            continue;
        }
        const struct hr_cap_saved saved = saved_of(keeper, entry);
        bool is_dormant = hr_cap_rules_find(&keeper->local.rules, entry->limit) == NULL;
        hr_le_write_id(out, saved.id);
        hr_le_write_u32(out, saved.limit);
        hr_le_write_u8(out, (saved.is_bucket ? FLAG_BUCKET : 0) | (is_dormant ? FLAG_DORMANT : 0));
        hr_le_write_i64(out, saved.label);
        hr_le_write_i64(out, saved.units);
        hr_le_write_i64(out, saved.used);
        hr_le_write_i64(out, saved.spent_elsewhere);
        ++*count;
    }
    *cursor = (uint64_t)list->removals << 32 | at;
    return at == 0 ? HR_CAP_EXPORT_DONE : HR_CAP_EXPORT_MORE;
}

bool hr_cap_backup_is_whole(const struct hr_cap_keeper *keeper, uint32_t partition)
{
    const struct hr_cap_mark *mark = &keeper->partitions.marks[partition];
    return (mark->trust == HR_CAP_TRUST_OWN || mark->trust == HR_CAP_TRUST_COPY) && mark->lost_at_ns == 0 &&
           !hr_cap_partition_may_be_outdated(keeper, partition);
}

/* --- restore --- */

bool hr_cap_backup_read(struct hr_le_reader *in, struct hr_cap_saved *ret_saved)
{
    if (hr_le_is_at_end(in)) {
        return false;
    }
    struct hr_cap_saved saved = {.id = hr_le_read_id(in)};
    saved.limit = hr_le_read_u32(in);
    uint8_t flags = hr_le_read_u8(in);
    saved.is_bucket = (flags & FLAG_BUCKET) != 0;
    saved.is_dormant = (flags & FLAG_DORMANT) != 0;
    saved.label = hr_le_read_i64(in);
    saved.units = hr_le_read_i64(in);
    saved.used = hr_le_read_i64(in);
    saved.spent_elsewhere = hr_le_read_i64(in);
    in->failed |= saved.units < 0 || saved.units > (saved.is_bucket ? 2 * HR_SHARE_UNITS_MAX : UNITS_MAX) ||
                  saved.used < 0 || saved.used > UNITS_MAX || saved.spent_elsewhere < 0 ||
                  saved.spent_elsewhere > UNITS_MAX;
    *ret_saved = saved;
    return !in->failed;
}

bool hr_cap_backup_is_ready(const struct hr_cap_keeper *keeper)
{
    struct hr_cap_limit limit;
    bool is_ready = keeper->past.origin != HR_CAP_ORIGIN_UNKNOWN || keeper->peers.contact_at < 0;
    for (uint32_t i = 0; i < keeper->local.rules.count && is_ready; i++) {
        is_ready = hr_cap_limit_in_force(keeper, keeper->local.rules.at[i].number, &limit);
    }
    return is_ready;
}

bool hr_cap_uncache(struct hr_cap_keeper *keeper, struct hr_allocation *allocation)
{
    if (allocation == NULL) {
        return true;
    }
    if (hr_allocation_is_promoted(allocation)) {
        hr_caps_demote(keeper->caps, hr_caps_find(keeper->caps, allocation->id.hi));
    }
    if (!hr_cap_write_back(keeper, allocation)) {
        return false;
    }
    hr_allocation_reset(allocation, keeper->now.steady);
    return true;
}

static hr_ns time_of_level(const struct hr_cap_keeper *keeper, const struct hr_cap_saved *saved, int64_t elapsed_ns)
{
    return hr_clamp_time(hr_clamp_time(keeper->now.steady - elapsed_ns) - hr_clamp_time(saved->label));
}

/* Lowers the bucket to the backup's level plus the refill since. */
static enum hr_err restore_bucket(struct hr_cap_keeper *keeper, const struct hr_cap_saved *saved,
                                  const struct hr_cap_limit *limit, int64_t elapsed_ns)
{
    hr_ns now = keeper->now.steady;
    struct hr_allocation *live = cached(keeper, saved->id, saved->limit);
    struct hr_allocation ours = {.id = saved->id, .number = saved->limit, .kind = HR_ALLOCATION_SHARE};
    struct hr_share theirs;
    hr_share_init(&theirs, time_of_level(keeper, saved, elapsed_ns));
    theirs.level = saved->units;
    hr_caps_size_bucket(keeper->caps, saved->id, limit, &theirs, now);
    if (theirs.level == theirs.size.depth) {
        return HR_OK;
    }
    if (live != NULL && hr_allocation_is_promoted(live)) { /* the log has it as empty already */
        hr_share_advance(&live->share, &limit->lend.scale, now);
        live->share.level = hr_min(live->share.level, theirs.level);
        return HR_OK;
    }
    if (!hr_cap_uncache(keeper, live)) {
        return HR_E_FULL;
    }
    hr_allocation_reset(&ours, now);
    hr_cap_bucket_refresh(keeper, &ours, limit);
    if (ours.share.level <= theirs.level) {
        return HR_OK;
    }
    ours.share.level = theirs.level;
    if (!hr_cap_bucket_open(keeper, &ours, &limit->lend)) {
        return HR_E_FULL;
    }
    struct hr_cap_entry *entry = hr_cap_ledger_find(&keeper->ledger, saved->id, saved->limit, HR_CAP_SLOT_BUCKET);
    (void)hr_cap_bucket_trim(entry);
    hr_cap_ledger_save(&keeper->ledger, entry);
    return HR_OK;
}

/* The window with its exact usage. It is blank if the counter, which is not cached, has none of that label. */
static struct hr_cover_snapshot read_window(const struct hr_cap_keeper *keeper, const struct hr_cap_saved *saved)
{
    const struct hr_cap_entry *entry =
        hr_cap_ledger_find(&keeper->ledger, saved->id, saved->limit, hr_cover_place(saved->label));
    struct hr_cover_snapshot window = {.label = saved->label};
    if (entry != NULL && entry->window.label == saved->label) {
        hr_cap_ledger_read_window(&keeper->ledger, entry, &window);
        window.charged = entry->window.used;
    }
    window.count = keeper->config.regions.count;
    return window;
}

/* Adds a backup's usage to a window. The region's own row records what earlier restores have added, so a repeat changes
 * nothing. Used units are booked both as charged and as received, so the share falls by `units` in all. A forfeit has
 * subtracted those units already, and is reduced by as much. */
static enum hr_err add_to_window(struct hr_cap_keeper *keeper, const struct hr_cap_saved *saved,
                                 struct hr_cover_snapshot *window, bool has_log)
{
    struct hr_cover_snapshot_row *own = &window->rows[keeper->config.regions.self];
    if (hr_defect(RESTORE_UNFORFEITS)) {
        window->lost = 0;
    }
    window->lost = hr_max(0, window->lost - hr_max(0, saved->units - own->out_base));
    window->charged = hr_min(window->charged + hr_max(0, saved->used - own->in_base), UNITS_MAX);
    own->out_base = hr_max(own->out_base, saved->units);
    own->in_base = hr_max(own->in_base, saved->used);
    if (window->lost + saved->spent_elsewhere > window->spent_elsewhere) {
        window->spent_elsewhere = hr_min(window->lost + saved->spent_elsewhere, UNITS_MAX);
        window->kept_elsewhere = UNITS_MAX; /* unknown: the reserves apply */
    }
    struct hr_cap_entry *entry = hr_cap_ledger_put_window(&keeper->ledger, saved->id, saved->limit, window);
    if (entry == NULL) {
        return HR_E_FULL;
    }
    entry->is_local = !has_log;
    hr_cap_ledger_save(&keeper->ledger, entry);
    return HR_OK;
}

static enum hr_err restore_window(struct hr_cap_keeper *keeper, const struct hr_cap_saved *saved,
                                  const struct hr_cap_limit *limit)
{
    int64_t current = window_now(keeper, saved->id, saved->limit);
    const struct hr_cover_snapshot_row own = read_window(keeper, saved).rows[keeper->config.regions.self];
    if (saved->label < current || saved->label > current + 1 ||
        (saved->units <= own.out_base && saved->used <= own.in_base)) {
        return HR_OK;
    }
    if (!hr_cap_uncache(keeper, cached(keeper, saved->id, saved->limit))) {
        return HR_E_FULL;
    }
    struct hr_cover_snapshot window = read_window(keeper, saved);
    if (window.boot == 0) { /* a window with rows records its own forfeit */
        struct hr_escrow escrow = {.label = saved->label};
        hr_caps_size_count(keeper->caps, saved->id, limit, &window, &escrow, keeper->now.steady);
        window.lost = escrow.elsewhere.spent;
        window.boot = limit->cover.has_log ? keeper->partitions.marks[hr_partition_of(saved->id)].log
                                           : keeper->config.incarnation;
    }
    return add_to_window(keeper, saved, &window, limit->cover.has_log);
}

/* A dormant counter cannot have been spent since the backup, so the backup has all its usage and nothing is
 * forfeited. */
static enum hr_err restore_dormant(struct hr_cap_keeper *keeper, const struct hr_cap_saved *saved, int64_t elapsed_ns)
{
    if (!saved->is_bucket) {
        struct hr_cover_snapshot window = read_window(keeper, saved);
        window.boot = keeper->partitions.marks[hr_partition_of(saved->id)].log;
        return add_to_window(keeper, saved, &window, true);
    }
    struct hr_cap_entry *entry = hr_cap_ledger_get(&keeper->ledger, saved->id, saved->limit, HR_CAP_SLOT_BUCKET);
    if (entry == NULL) {
        return HR_E_FULL;
    }
    const struct hr_cap_level level = {saved->units, time_of_level(keeper, saved, elapsed_ns)};
    entry->bucket.exact = entry->bucket.floor = level;
    entry->is_local = entry->is_exact_lent = entry->is_floor_lent = false;
    hr_cap_ledger_save(&keeper->ledger, entry);
    return HR_OK;
}

enum hr_err hr_cap_backup_restore(struct hr_cap_keeper *keeper, uint64_t log, const struct hr_cap_saved *saved,
                                  int64_t elapsed_ns, struct hr_now now)
{
    uint32_t partition = hr_partition_of(saved->id);
    struct hr_cap_limit limit;
    keeper->now = now;
    hr_cap_partition_sync(keeper, partition);
    bool is_loaded = hr_cap_rules_find(&keeper->local.rules, saved->limit) != NULL;
    if (is_loaded ? !hr_cap_limit_in_force(keeper, saved->limit, &limit) || limit.is_cover == saved->is_bucket
                  : !saved->is_dormant) {
        return HR_E_NOT_FOUND;
    }
    const struct hr_cap_entry *entry = hr_cap_ledger_find(
        &keeper->ledger, saved->id, saved->limit, saved->is_bucket ? HR_CAP_SLOT_BUCKET : hr_cover_place(saved->label));
    bool has_record = entry != NULL && (saved->is_bucket || entry->window.label >= saved->label);
    bool is_unbroken = log == keeper->partitions.marks[partition].log ||
                       (keeper->partitions.marks[partition].log & HR_CAP_LOG_OF_LONE) != 0;
    if (has_record && (is_unbroken || !is_loaded) && !hr_defect(RESTORE_TWICE)) {
        return HR_OK;
    }
    if (!hr_cap_ledger_admits(&keeper->ledger, &keeper->local.rules, saved->id, saved->limit)) {
        return HR_E_FULL;
    }
    if (!is_loaded) {
        return restore_dormant(keeper, saved, elapsed_ns);
    }
    return saved->is_bucket ? restore_bucket(keeper, saved, &limit, elapsed_ns) : restore_window(keeper, saved, &limit);
}

bool hr_cap_backup_is_stored(const struct hr_cap_keeper *keeper, uint32_t partition)
{
    const struct hr_cap_entry *entry = NULL;
    bool is_stored = !keeper->store.marks.is_unsaved && !keeper->store.marks.is_writing;
    while (is_stored && (entry = hr_cap_ledger_next(&keeper->ledger, partition, entry)) != NULL) {
        is_stored = !entry->is_unsaved && !entry->is_writing;
    }
    return is_stored || !keeper->config.saves;
}

/* --- reclaim --- */

bool hr_cap_backup_has_forfeited(const struct hr_cap_keeper *keeper, uint32_t partition, struct hr_wall since)
{
    return keeper->local.rules.count > 0 && keeper->partitions.marks[partition].lost_at_ns > since.ns;
}

void hr_cap_reclaim_window(struct hr_cap_keeper *keeper, struct hr_cap_entry *entry)
{
    struct hr_cover_snapshot window;
    hr_cap_ledger_read_window(&keeper->ledger, entry, &window);
    if (window.lost > 0) {
        window.charged = entry->window.used;
        window.spent_elsewhere = hr_max(0, window.spent_elsewhere - window.lost);
        window.lost = 0;
        (void)hr_cap_ledger_put_window(&keeper->ledger, entry->id, entry->limit, &window); /* it needs no more room */
        hr_cap_ledger_save(&keeper->ledger, entry);
    }
}

void hr_cap_backup_reclaim(struct hr_cap_keeper *keeper, uint32_t partition, struct hr_now now)
{
    struct hr_allocation *allocation = NULL;
    struct hr_cap_entry *entry = NULL;
    keeper->now = now;
    hr_cap_partition_sync(keeper, partition);
    keeper->partitions.marks[partition].lost_at_ns = 0;
    if (keeper->partitions.holding[partition] != HR_HOLDING) {
        return; /* the owner sends its entries */
    }
    keeper->store.marks.is_unsaved = true;
    keeper->caps->ownerships[partition].has_lost_log = false;
    while ((allocation = hr_limiter_next_in_group(hr_cap_limiter_of(keeper, partition), partition, allocation)) !=
           NULL) {
        if (allocation->kind != HR_ALLOCATION_SHARE && !hr_cap_uncache(keeper, allocation)) {
            hr_cap_partition_distrust(keeper, partition);
        }
    }
    while ((entry = hr_cap_ledger_next(&keeper->ledger, partition, entry)) != NULL) {
        if (entry->slot != HR_CAP_SLOT_BUCKET && !entry->is_over && !entry->is_local) {
            hr_cap_reclaim_window(keeper, entry);
        }
    }
}
