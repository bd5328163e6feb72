/* Ends a forfeit when the failed owner returns with its store (docs/internals/adr/0060). Its entries are complete up to
 * the failover, and the holder's begin there, so the two add up. The next owner adds them by the same rule if it has
 * lost the partition too (region/transfer/recovery.h), and later returns the sum. A message has
 *
 *    HR_CAP_RETURN_TAG 1, the sender's name 4 (region/view/succession.h), the number of the message from 0 on 4
 *
 * and then either spent_elsewhere 8, kept_elsewhere 8 and an entry (cap_snapshots.h), or, in the last one, the sender's
 * mark: time since counts were lost 8 (-1: never), logged_since as an offset 8, the awaited names 8, and
 * HR_CAP_LOG_OF_LONE of its log 1. */
#include "base/assert.h"
#include "region/global/strict/caps_state.h"
#include "region/global/strict/keeper/cap_keeper_state.h"

#define MARK_BYTES 25U
#define UNITS_MAX (INT64_C(1) << 56)
#define CURSOR_BEGUN (UINT64_C(1) << 48)
#define CURSOR_DONE (UINT64_MAX >> 1)

/* --- the former owner --- */

static void write_entry(const struct hr_cap_keeper *keeper, const struct hr_cap_entry *entry, struct hr_le_writer *out)
{
    struct hr_cover_snapshot window = {0};
    uint8_t bytes[HR_CAP_SNAPSHOT_BYTES_MAX];
    if (entry->slot != HR_CAP_SLOT_BUCKET) {
        hr_cap_ledger_read_window(&keeper->ledger, entry, &window);
    }
    hr_le_write_i64(out, window.spent_elsewhere);
    hr_le_write_i64(out, window.kept_elsewhere);
    hr_le_write_bytes(out, bytes, hr_cap_entry_encode(keeper, entry, bytes));
}

size_t hr_cap_keeper_next_return(struct hr_cap_keeper *keeper, uint32_t partition, uint64_t *cursor,
                                 uint8_t out[HR_CAP_RETURN_BYTES_MAX], struct hr_now now)
{
    struct hr_cap_mark *mark = &keeper->partitions.marks[partition];
    const struct hr_cap_ledger_partition *list = &keeper->ledger.partitions[partition];
    const struct hr_cap_entry *entries = keeper->ledger.entries;
    const uint32_t name = hr_ownership_succession(keeper->config.ownership, partition)->own_name;
    uint32_t at = (uint32_t)*cursor;
    keeper->now = now;
    hr_cap_partition_sync(keeper, partition);
    if (mark->trust != HR_CAP_TRUST_FORMER || mark->epoch < (name & ~HR_SUCCESSION_MAY_HAVE_GIVEN) ||
        *cursor == CURSOR_DONE) {
        return 0;
    }
    if (*cursor == 0 || (uint16_t)(*cursor >> 32) != list->removals) { /* its entry may be gone: start over */
        at = list->first;
        mark->sent_count = 0;
    }
    while (at != 0 && (entries[at].is_over || entries[at].is_local)) {
        at = entries[at].sibling;
    }
    struct hr_le_writer writer = hr_le_writer_of(out, HR_CAP_RETURN_BYTES_MAX);
    hr_le_write_u8(&writer, HR_CAP_RETURN_TAG);
    hr_le_write_u32(&writer, name);
    hr_le_write_u32(&writer, mark->sent_count++);
    if (at != 0) {
        write_entry(keeper, &entries[at], &writer);
    } else {
        hr_le_write_i64(&writer, mark->lost_at_ns == 0 ? -1 : hr_max(0, hr_cap_wall(keeper).ns - mark->lost_at_ns));
        hr_le_write_i64(&writer, hr_cap_offset_of(mark->logged_since, now.steady));
        hr_predecessors_write(&writer, mark->awaited);
        hr_le_write_u8(&writer, mark->log & HR_CAP_LOG_OF_LONE);
    }
    *cursor = at == 0 ? CURSOR_DONE : CURSOR_BEGUN | (uint64_t)list->removals << 32 | entries[at].sibling;
    return writer.used;
}

/* --- the holder --- */

/* The former owner's rows are of an earlier boot, so their totals go into the bases. */
static void add_window(struct hr_cover_snapshot *sum, const struct hr_cover_snapshot *former)
{
    for (uint32_t k = 0; k < former->count; k++) {
        const struct hr_cover_snapshot_row *row = &former->rows[k];
        sum->rows[k].out_base = hr_min(sum->rows[k].out_base + row->out + row->out_base, UNITS_MAX);
        sum->rows[k].in_base = hr_min(sum->rows[k].in_base + row->in + row->in_base, UNITS_MAX);
        sum->rows[k].spent = hr_max(sum->rows[k].spent, row->spent);
    }
    sum->charged = hr_min(sum->charged + former->charged, UNITS_MAX);
    sum->spent_elsewhere = hr_max(sum->spent_elsewhere - sum->lost, former->spent_elsewhere);
    sum->lost = former->lost;
}

/* A restore records in the region's own row what it has added of a backup. The former owner's window has that too. */
static void undo_restore(struct hr_cover_snapshot *window, struct hr_cover_snapshot_row *own)
{
    if (own->boot == 0 && window->charged >= own->in_base) {
        window->charged -= own->in_base;
        own->in_base = own->out_base = 0;
    }
}

/* The last former owner whose usage was added to a window, and the last one that this owner had added. 0: none. */
struct added {
    uint32_t last, within;
};

static struct added added_to(const struct hr_cover_snapshot_row *own)
{
    const uint64_t names = own->boot < HR_CAP_BOOT_RETURNED ? 0 : own->boot - HR_CAP_BOOT_RETURNED;
    return (struct added){(uint32_t)names, (uint32_t)(names >> 32)};
}

/* A repeat changes nothing. False if there is no room, if the own row is needed for a removed region, or if the sender
 * may have added to its window since that was taken. */
static bool take_window(struct hr_cap_keeper *keeper, const struct hr_caps_write *write, const struct hr_cap_mark *mark)
{
    const struct hr_cover_snapshot *former = &write->snapshot;
    const uint32_t self = keeper->config.regions.self;
    struct hr_cover_snapshot window = {.label = former->label};
    if (!hr_cap_uncache(keeper, hr_limiter_find_allocation(hr_cap_limiter_of(keeper, hr_partition_of(write->id)),
                                                           write->id, write->limit))) {
        return false;
    }
    struct hr_cap_entry *entry =
        hr_cap_ledger_find(&keeper->ledger, write->id, write->limit, hr_cover_place(former->label));
    const bool has_window = entry != NULL && entry->window.label >= former->label;
    if (has_window) {
        hr_cap_ledger_read_window(&keeper->ledger, entry, &window);
        window.charged = entry->window.used;
    }
    struct hr_cover_snapshot_row *own = &window.rows[self];
    const struct added had = added_to(own), next = {mark->awaited.names[0], added_to(&former->rows[self]).last};
    if (window.label > former->label) {
        return true;
    }
    if (had.last == next.last || had.within == next.last) {
        return next.within == (had.last == next.last ? had.within : 0);
    }
    if (own->boot != 0 && own->boot < HR_CAP_BOOT_RETURNED) {
        return false;
    }
    /* A former owner may have sent its window already, so any change must show in the own row. */
    const bool must_show = mark->trust == HR_CAP_TRUST_FORMER && has_window && former->charged > window.charged;
    if (window.boot == 0 && !hr_cap_needs_rows(former) && !must_show) { /* forfeited without rows, it spent nothing */
        window.charged = hr_max(window.charged, former->charged);
    } else {
        if (window.boot == 0 && window.charged == 0 && former->rows[self].boot == 0) {
            window = *former; /* units in transit still arrive under its boot */
        } else {
            undo_restore(&window, own);
            add_window(&window, former);
            if (window.boot == 0) {
                window.boot = mark->log;
            }
        }
        window.count = keeper->config.regions.count;
        own->boot = HR_CAP_BOOT_RETURNED | (uint64_t)next.within << 32 | next.last;
    }
    entry = hr_cap_ledger_put_window(&keeper->ledger, write->id, write->limit, &window);
    if (entry != NULL) {
        hr_cap_ledger_save(&keeper->ledger, entry);
    }
    return entry != NULL;
}

/* A bucket that has an entry started empty at the failover, and keeps its level. */
static bool take_bucket(struct hr_cap_keeper *keeper, const struct hr_cap_floor_snapshot *floor, struct hr_span bytes,
                        struct hr_age age)
{
    struct hr_cap_entry *entry = hr_cap_ledger_find(&keeper->ledger, floor->id, floor->limit, HR_CAP_SLOT_BUCKET);
    if (entry != NULL) {
        return true;
    }
    if (hr_cap_entry_apply(keeper, hr_partition_of(floor->id), bytes, age, false, &entry) != HR_OK) {
        return false;
    }
    hr_cap_ledger_save(&keeper->ledger, entry);
    return true;
}

static bool take_entry(struct hr_cap_keeper *keeper, uint32_t partition, struct hr_le_reader *in, struct hr_age age)
{
    struct hr_caps_write write;
    struct hr_cap_floor_snapshot floor;
    struct hr_cap_tags named;
    const int64_t spent = hr_le_read_i64(in), kept = hr_le_read_i64(in);
    const struct hr_span bytes = hr_le_read_bytes(in, in->bytes - in->used);
    if (hr_cap_floor_decode(bytes, &floor) == HR_OK) {
        return hr_partition_of(floor.id) == partition && take_bucket(keeper, &floor, bytes, age);
    }
    if (hr_cap_snapshot_decode(bytes, &write, &named) != HR_OK || hr_partition_of(write.id) != partition ||
        hr_min(spent, kept) < 0 || hr_max(spent, kept) > UNITS_MAX) {
        return false;
    }
    hr_cap_snapshot_renumber(&write.snapshot, named.count > 0 ? &named : &keeper->peers.tags, &keeper->peers.tags,
                             keeper->config.regions.self);
    write.snapshot.spent_elsewhere = spent;
    write.snapshot.kept_elsewhere = kept;
    return take_window(keeper, &write, &keeper->partitions.marks[partition]);
}

/* True if the partition's forfeit covers this window of the limit, or may do so. */
static bool is_forfeited(struct hr_cap_keeper *keeper, struct hr_id128 id, uint32_t number, int64_t label)
{
    const struct hr_caps_host *host = &keeper->caps->host;
    const struct hr_caps_ownership *ownership = &keeper->caps->ownerships[hr_partition_of(id)];
    if (!ownership->has_lost_log || hr_cap_rules_find(&keeper->local.rules, number) == NULL) {
        return ownership->has_lost_log;
    }
    const struct hr_cover_when when = host->when(host->context, id, number, keeper->now.steady);
    return label < when.label || label <= hr_caps_forfeits_until(ownership, true, &when, keeper->now.steady);
}

/* The partition continues under the former owner's mark, which may have an earlier forfeit. */
static void take_mark(struct hr_cap_keeper *keeper, uint32_t partition, struct hr_le_reader *in)
{
    struct hr_cap_mark *mark = &keeper->partitions.marks[partition];
    const int64_t ago_ns = hr_le_read_i64(in);
    hr_assert(mark->lost_at_ns != 0);
    mark->stored_lost_at_ns = hr_max(mark->stored_lost_at_ns, mark->lost_at_ns);
    mark->lost_at_ns = ago_ns < 0 ? 0 : hr_max(1, hr_cap_wall(keeper).ns - hr_clamp_time(ago_ns));
    mark->logged_since = hr_min(mark->logged_since, hr_cap_instant_of(hr_le_read_i64(in), keeper->now.steady));
    mark->awaited = hr_predecessors_read(in);
    mark->log |= hr_le_read_u8(in) & HR_CAP_LOG_OF_LONE;
    keeper->store.marks.is_unsaved = true;
    hr_cap_ledger_set_backlog(&keeper->ledger, partition, true);
}

static void end_forfeit(struct hr_cap_keeper *keeper, uint32_t partition, struct hr_le_reader *in)
{
    struct hr_cap_entry *entry = NULL;
    hr_cap_partition_disown(keeper, partition);
    if (keeper->partitions.marks[partition].trust == HR_CAP_TRUST_OWN) { /* else its cached counters had no room */
        take_mark(keeper, partition, in);
    }
    hr_cap_partition_own(keeper, partition);
    while ((entry = hr_cap_ledger_next(&keeper->ledger, partition, entry)) != NULL) {
        if (entry->slot != HR_CAP_SLOT_BUCKET && !entry->is_over && !entry->is_local &&
            !is_forfeited(keeper, entry->id, entry->limit, entry->window.label)) {
            hr_cap_reclaim_window(keeper, entry);
        }
    }
    hr_cap_ledger_set_backlog(&keeper->ledger, partition, true);
}

bool hr_cap_return_receive(struct hr_cap_keeper *keeper, uint32_t partition, struct hr_span message, struct hr_age age)
{
    struct hr_cap_mark *mark = &keeper->partitions.marks[partition];
    struct hr_le_reader in = hr_le_reader_of(message);
    (void)hr_le_read_u8(&in);
    const uint32_t name = hr_le_read_u32(&in), number = hr_le_read_u32(&in);
    const bool holds = keeper->partitions.holding[partition] == HR_HOLDING;
    if (in.failed || mark->trust != (holds ? HR_CAP_TRUST_OWN : HR_CAP_TRUST_FORMER) || mark->lost_at_ns == 0 ||
        name == 0 || (name != mark->awaited.names[0] && name != mark->awaited.names[1]) ||
        (number != 0 && number != mark->return_count)) {
        return false;
    }
    mark->return_count = 0; /* after a gap or a failure, only a new start is accepted */
    if (in.bytes - in.used != MARK_BYTES) {
        mark->return_count = take_entry(keeper, partition, &in, age) ? number + 1 : 0;
        return false;
    }
    if (holds) {
        end_forfeit(keeper, partition, &in);
    } else {
        take_mark(keeper, partition, &in);
    }
    return holds;
}

/* --- status --- */

uint32_t hr_cap_keeper_forfeited(struct hr_cap_keeper *keeper, struct hr_now now)
{
    const struct hr_caps_host *host = &keeper->caps->host;
    struct hr_cover_when longest = {0};
    struct hr_cap_limit limit;
    bool has_counts = false;
    uint32_t count = 0;
    hr_cap_lock(keeper);
    keeper->now = now;
    for (uint32_t i = 0; i < keeper->local.rules.count; i++) {
        const uint32_t number = keeper->local.rules.at[i].number;
        if (!keeper->local.rules.at[i].is_shadow && hr_cap_limit_in_force(keeper, number, &limit) && limit.is_cover &&
            limit.cover.has_log && limit.cover.weights[keeper->config.regions.self] > 0) {
            struct hr_cover_when when = host->when(host->context, (struct hr_id128){0}, number, now.steady);
            if (when.length_ns == 0) {
                when.age_ns = INT64_MAX; /* without windows it never ends */
            }
            if (!has_counts || when.age_ns > longest.age_ns) {
                longest = when;
            }
            has_counts = true;
        }
    }
    if (longest.length_ns == 0) {
        longest.age_ns = 0;
    }
    for (uint32_t p = 0; has_counts && p < HR_PARTITIONS; p++) {
        count += keeper->partitions.holding[p] == HR_HOLDING && !keeper->partitions.marks[p].is_origin_pending &&
                 hr_caps_forfeits_until(&keeper->caps->ownerships[p], true, &longest, now.steady) >= longest.label;
    }
    hr_cap_unlock(keeper);
    return count;
}
