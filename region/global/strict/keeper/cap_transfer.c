/* The messages that carry a partition to its next owner or to its standby:
 *
 *    begin    TAG_BEGIN 1, flags 1, log 8, time since counts were lost 8, and since buckets were 8 (-1: never)
 *    floors   TAG_FLOORS 1, logged_since 8 and buckets_since 8 as offsets; buckets follow as floors. After a change
 *             of weights, then hr_cap_reweighed: epoch 4, its time as an offset 8, self 1, the weights
 *    entries  see cap_snapshots.h; later also each entry that is saved
 *    end      TAG_END 1: the copy is complete. Then the awaited names 4 and 4, which older nodes neither send nor read
 *
 * A node without a keeper sends only HR_CAP_LONE_TAG 1: its counters have all usage (cap_lone.c). */
#include <string.h>

#include "base/defect.h"
#include "base/feature_level.h"
#include "base/le.h"
#include "gossip/message/protocol_level.h"
#include "region/global/strict/keeper/cap_keeper_state.h"

#define TAG_BEGIN 'B'
#define TAG_FLOORS 'L'
#define TAG_END 'E'
#define TAG_SHARE 'S' /* repeats a floor: 0.2.0 sends it while it remembers a dead member of protocol level 0 */

#define BEGIN_ORIGIN_PENDING 1U
#define BEGIN_BUCKETS 2U  /* all buckets follow, not only the logged ones */
#define BEGIN_OUTDATED 4U /* it lacks what the receiver has spent, if that has held the partition already */

/* --- entries --- */

static void write_of(const struct hr_cap_keeper *keeper, const struct hr_cap_entry *entry,
                     struct hr_caps_write *ret_write)
{
    ret_write->id = entry->id;
    ret_write->limit = entry->limit;
    ret_write->window = entry->slot;
    hr_cap_ledger_read_window(&keeper->ledger, entry, &ret_write->snapshot);
    if (ret_write->snapshot.boot == 0) {
        ret_write->snapshot.boot = keeper->partitions.marks[hr_partition_of(entry->id)].log;
    }
}

size_t hr_cap_entry_encode(const struct hr_cap_keeper *keeper, const struct hr_cap_entry *entry,
                           uint8_t out[HR_CAP_SNAPSHOT_BYTES_MAX])
{
    if (entry->slot != HR_CAP_SLOT_BUCKET) {
        struct hr_caps_write write;
        write_of(keeper, entry, &write);
        return hr_cap_snapshot_encode(&write, entry->window.rows != 0 ? &keeper->peers.tags : NULL, out);
    }
    const struct hr_cap_floor_snapshot floor = {
        .id = entry->id,
        .limit = entry->limit,
        .level = entry->bucket.floor.level,
        .offset = hr_cap_offset_of(entry->bucket.floor.at, keeper->now.steady),
        .uptime_ns = hr_cap_uptime_ns(keeper),
        .spent_elsewhere = entry->spent_elsewhere,
        .is_lent = entry->is_floor_lent,
    };
    return hr_cap_floor_encode(&floor, out);
}

size_t hr_cap_entry_encode_receipts(const struct hr_cap_keeper *keeper, const struct hr_cap_entry *entry,
                                    uint8_t out[HR_CAP_SNAPSHOT_BYTES_MAX])
{
    struct hr_caps_write write;
    if (entry->slot == HR_CAP_SLOT_BUCKET || entry->window.rows == 0) {
        return 0;
    }
    write_of(keeper, entry, &write);
    write.snapshot.count = 0; /* the snapshot has named the rows */
    write.snapshot.is_sending &= hr_region_level(keeper->config.members) >= HR_LEVEL_CAP_RETURN;
    return hr_cap_receipts_encode(&write, out);
}

static struct hr_cap_entry *put_floor(struct hr_cap_keeper *keeper, const struct hr_cap_floor_snapshot *floor,
                                      hr_ns written_at)
{
    struct hr_cap_entry *entry = hr_cap_ledger_get(&keeper->ledger, floor->id, floor->limit, HR_CAP_SLOT_BUCKET);
    if (entry != NULL) {
        entry->bucket.exact = (struct hr_cap_level){floor->level, hr_cap_instant_of(floor->offset, written_at)};
        entry->is_exact_lent = floor->is_lent;
        entry->spent_elsewhere = floor->spent_elsewhere;
        (void)hr_cap_bucket_trim(entry);
    }
    return entry;
}

/* Receipts may be older than the snapshot. They apply only if both boots match, or if they have no rows and
 * hr_cap_snapshot_renumber has just replaced their boot. */
static void add_receipts(struct hr_cap_keeper *keeper, const struct hr_cap_entry *entry,
                         const struct hr_cover_snapshot *receipts)
{
    struct hr_caps_write write;
    struct hr_cover_snapshot *snapshot = &write.snapshot;
    write_of(keeper, entry, &write);
    const bool is_renumbered = receipts->count == 0 && snapshot->boot == hr_cap_boot_after_removal(receipts->boot);
    if (snapshot->label != receipts->label || (snapshot->boot != receipts->boot && !is_renumbered)) {
        return;
    }
    for (uint32_t k = 0; k < receipts->count; k++) {
        if (snapshot->count == 0 || snapshot->rows[k].boot == receipts->rows[k].boot) {
            snapshot->rows[k].boot = receipts->rows[k].boot;
            snapshot->rows[k].in = receipts->rows[k].in;
        }
    }
    snapshot->count = keeper->config.regions.count;
    snapshot->spent_elsewhere = receipts->spent_elsewhere;
    snapshot->is_sending = receipts->is_sending;
    snapshot->kept_elsewhere = receipts->kept_elsewhere;
    (void)hr_cap_ledger_put_window(&keeper->ledger, write.id, write.limit,
                                   snapshot); /* without room, the senders report them again */
}

enum hr_err hr_cap_entry_apply(struct hr_cap_keeper *keeper, uint32_t partition, struct hr_span bytes,
                               struct hr_age age, bool is_stored, struct hr_cap_entry **ret_entry)
{
    struct hr_caps_write write;
    struct hr_cap_floor_snapshot floor;
    struct hr_cap_entry *entry;
    struct hr_cap_tags named;
    const struct hr_cap_tags *unnamed = is_stored ? &keeper->store.unnamed_tags : &keeper->peers.tags;
    uint32_t self = keeper->config.regions.self;
    if (hr_cap_snapshot_decode(bytes, &write, &named) == HR_OK && hr_partition_of(write.id) == partition) {
        hr_cap_snapshot_renumber(&write.snapshot, named.count > 0 ? &named : unnamed, &keeper->peers.tags, self);
        entry = hr_cap_ledger_put_window(&keeper->ledger, write.id, write.limit, &write.snapshot);
    } else if (hr_cap_floor_decode(bytes, &floor) == HR_OK && hr_partition_of(floor.id) == partition) {
        entry = put_floor(keeper, &floor, keeper->now.steady - hr_age_ns(age));
    } else if (hr_cap_receipts_decode(bytes, &write) == HR_OK && hr_partition_of(write.id) == partition) {
        entry = hr_cap_ledger_find(&keeper->ledger, write.id, write.limit, write.window);
        if (entry == NULL) {
            return HR_E_NOT_FOUND;
        }
        hr_cap_snapshot_renumber(&write.snapshot, unnamed, &keeper->peers.tags, self);
        add_receipts(keeper, entry, &write.snapshot);
        entry->has_stored_receipts |= is_stored;
    } else {
        return HR_E_CORRUPT;
    }
    if (entry == NULL) {
        return HR_E_FULL;
    }
    entry->is_stored |= is_stored;
    *ret_entry = entry;
    return HR_OK;
}

/* --- sending --- */

/* Buckets without a log are sent in a handover but not in a copy, since the owner may spend them at any time. */
static bool gives_buckets(const struct hr_cap_keeper *keeper, uint32_t partition)
{
    return keeper->partitions.holding[partition] == HR_HOLDING_GIVING &&
           keeper->partitions.marks[partition].buckets_epoch != 0;
}

static size_t write_begin(const struct hr_cap_keeper *keeper, uint32_t partition, uint8_t *out)
{
    const struct hr_cap_mark *mark = &keeper->partitions.marks[partition];
    bool has_buckets = gives_buckets(keeper, partition);
    hr_ns since = has_buckets ? mark->buckets_since : keeper->now.steady;
    struct hr_le_writer writer = hr_le_writer_of(out, HR_CAP_MESSAGE_BYTES_MAX);
    hr_le_write_u8(&writer, TAG_BEGIN);
    hr_le_write_u8(&writer,
                   (uint8_t)((mark->is_origin_pending ? BEGIN_ORIGIN_PENDING : 0) | (has_buckets ? BEGIN_BUCKETS : 0) |
                             (hr_cap_partition_may_be_outdated(keeper, partition) ? BEGIN_OUTDATED : 0)));
    hr_le_write_u64(&writer, mark->log);
    hr_le_write_i64(&writer, mark->lost_at_ns == 0 ? -1 : hr_max(0, hr_cap_wall(keeper).ns - mark->lost_at_ns));
    hr_le_write_i64(&writer, since == HR_CAP_LONG_AGO ? -1 : hr_max(0, keeper->now.steady - since));
    return writer.used;
}

static size_t write_floors(const struct hr_cap_keeper *keeper, uint32_t partition, uint8_t *out)
{
    struct hr_le_writer writer = hr_le_writer_of(out, HR_CAP_MESSAGE_BYTES_MAX);
    hr_le_write_u8(&writer, TAG_FLOORS);
    hr_le_write_i64(&writer, hr_cap_offset_of(keeper->partitions.marks[partition].logged_since, keeper->now.steady));
    hr_le_write_i64(&writer, hr_cap_offset_of(keeper->partitions.marks[partition].buckets_since, keeper->now.steady));
    if (keeper->epochs.reweighed.epoch != 0) {
        hr_le_write_u32(&writer, keeper->epochs.reweighed.epoch);
        hr_le_write_i64(&writer, hr_cap_offset_of(keeper->epochs.reweighed.at, keeper->now.steady));
        hr_le_write_u8(&writer, (uint8_t)keeper->epochs.reweighed.self);
        hr_cap_rules_write_weights(&writer, &keeper->epochs.reweighed.rules);
    }
    return writer.used;
}

enum step { STEP_BEGIN, STEP_FLOORS, STEP_ENTRY, STEP_COMPANION, STEP_DONE };

struct cursor {
    uint32_t entry;
    uint16_t removals; /* of the partition when `entry` was read */
    uint8_t step;
};

/* Writes an entry, then its receipts. Returns 0 if this step has no message. */
static size_t write_entry(struct hr_cap_keeper *keeper, uint32_t partition, struct cursor *at, uint8_t *out)
{
    const struct hr_cap_entry *entry = &keeper->ledger.entries[at->entry];
    bool is_bucket = entry->slot == HR_CAP_SLOT_BUCKET;
    bool goes = !entry->is_over && (!entry->is_local || (is_bucket && gives_buckets(keeper, partition)));
    if (at->step == STEP_ENTRY) {
        at->step = STEP_COMPANION;
        return goes ? hr_cap_entry_encode(keeper, entry, out) : 0;
    }
    at->step = STEP_ENTRY;
    at->entry = entry->sibling;
    return goes ? hr_cap_entry_encode_receipts(keeper, entry, out) : 0;
}

static size_t write_step(struct hr_cap_keeper *keeper, uint32_t partition, struct cursor *at, uint8_t *out)
{
    const struct hr_cap_ledger_partition *list = &keeper->ledger.partitions[partition];
    if (at->step == STEP_BEGIN) {
        hr_cap_partition_sync(keeper, partition); /* a partition that is being handed over stops spending here */
        at->step = STEP_FLOORS;
        return write_begin(keeper, partition, out);
    }
    const struct hr_cap_mark *mark = &keeper->partitions.marks[partition];
    if (mark->trust == HR_CAP_TRUST_NONE || mark->trust == HR_CAP_TRUST_FORMER ||
        (hr_cap_partition_may_be_outdated(keeper, partition) &&
         hr_region_level(keeper->config.members) < HR_LEVEL_CAP_RETURN)) {
        at->step = STEP_DONE; /* without TAG_END the receiver trusts nothing */
        return 0;
    }
    if (at->step == STEP_FLOORS || at->removals != list->removals) { /* its entry may be gone: start over */
        *at = (struct cursor){list->first, list->removals, STEP_ENTRY};
        return write_floors(keeper, partition, out);
    }
    if (at->entry != 0) {
        return write_entry(keeper, partition, at, out);
    }
    at->step = STEP_DONE;
    struct hr_le_writer writer = hr_le_writer_of(out, HR_CAP_MESSAGE_BYTES_MAX);
    hr_le_write_u8(&writer, TAG_END);
    hr_predecessors_write(&writer, mark->awaited);
    return writer.used;
}

size_t hr_cap_keeper_next_message(struct hr_cap_keeper *keeper, uint32_t partition, uint64_t *cursor,
                                  uint8_t out[HR_CAP_MESSAGE_BYTES_MAX], struct hr_now now)
{
    struct cursor at = {(uint32_t)*cursor, (uint16_t)(*cursor >> 32), (uint8_t)(*cursor >> 48)};
    size_t bytes = 0;
    keeper->now = now;
    while (bytes == 0 && at.step != STEP_DONE) {
        bytes = write_step(keeper, partition, &at, out);
    }
    *cursor = at.entry | (uint64_t)at.removals << 32 | (uint64_t)at.step << 48;
    return bytes;
}

/* --- receiving --- */

bool hr_cap_keeper_is_message(struct hr_span bytes)
{
    static const char tags[] = {TAG_BEGIN,        TAG_FLOORS, TAG_END,         HR_CAP_SNAPSHOT_TAG, HR_CAP_RECEIPTS_TAG,
                                HR_CAP_FLOOR_TAG, TAG_SHARE,  HR_CAP_LONE_TAG, HR_CAP_RETURN_TAG};
    return bytes.bytes > 0 && memchr(tags, bytes.at[0], sizeof(tags)) != NULL;
}

hr_ns hr_cap_message_uptime_ns(struct hr_span bytes)
{
    struct hr_cap_floor_snapshot floor;
    return hr_cap_floor_decode(bytes, &floor) == HR_OK ? floor.uptime_ns : -1;
}

static void take_begin(struct hr_cap_keeper *keeper, uint32_t partition, struct hr_le_reader *reader)
{
    struct hr_cap_mark *mark = &keeper->partitions.marks[partition];
    uint8_t flags = hr_le_read_u8(reader);
    uint64_t log = hr_le_read_u64(reader);
    int64_t ago_ns = hr_le_read_i64(reader), buckets_ago_ns = hr_le_read_i64(reader);
    bool is_origin_pending = (flags & BEGIN_ORIGIN_PENDING) != 0, has_buckets = (flags & BEGIN_BUCKETS) != 0;
    bool is_outdated = (flags & BEGIN_OUTDATED) != 0 && hr_cap_partition_has_held(keeper, partition);
    hr_ns since = buckets_ago_ns < 0 ? HR_CAP_LONG_AGO : hr_cap_instant_of(-buckets_ago_ns, keeper->now.steady);
    hr_cap_ledger_end_partition(&keeper->ledger, partition);
    keeper->store.marks.is_unsaved |= mark->trust == HR_CAP_TRUST_OWN;
    *mark = (struct hr_cap_mark){
        .is_coming = hr_le_is_at_end(reader) && log != 0 && !is_outdated,
        .epoch = mark->epoch,
        .is_origin_pending = is_origin_pending,
        .is_founded = is_origin_pending && has_buckets, /* as on the sending node */
        .log = log,
        .lost_at_ns = ago_ns < 0 ? 0 : hr_max(1, hr_cap_wall(keeper).ns - hr_clamp_time(ago_ns)),
        .logged_since = has_buckets ? since : INT64_MAX,
        .buckets_since = since,
        .buckets_epoch = has_buckets ? hr_ownership_epoch(keeper->config.ownership, partition) : 0,
    };
}

/* A node that has not seen a change of weights assumes that all its limits existed then. */
static bool take_reweighed(struct hr_cap_keeper *keeper, struct hr_le_reader *reader)
{
    struct hr_cap_reweighed *reweighed = &keeper->epochs.reweighed;
    uint32_t epoch = hr_le_read_u32(reader);
    if (epoch <= reweighed->epoch || hr_defect(GAIN_STARTS_FULL)) {
        return !reader->failed;
    }
    reweighed->at = hr_cap_instant_of(hr_min(0, hr_le_read_i64(reader)), keeper->now.steady);
    reweighed->self = hr_le_read_u8(reader);
    reweighed->rules = keeper->local.rules;
    bool is_valid = hr_cap_rules_read_weights(reader, &reweighed->rules) && hr_le_is_at_end(reader) &&
                    reweighed->self < reweighed->rules.region_count;
    reweighed->epoch = is_valid ? epoch : 0;
    reweighed->rules.count = is_valid ? keeper->local.rules.count : 0;
    keeper->store.adopted.is_unsaved = keeper->config.saves;
    return is_valid;
}

static bool take_floors(struct hr_cap_keeper *keeper, struct hr_cap_mark *mark, struct hr_le_reader *reader)
{
    hr_ns now = keeper->now.steady;
    mark->logged_since = hr_cap_instant_of(hr_le_read_i64(reader), now);
    mark->buckets_since = hr_min(now, hr_cap_instant_of(hr_le_read_i64(reader), now));
    return hr_le_is_at_end(reader) || take_reweighed(keeper, reader);
}

/* False if the copy is now incomplete. */
static bool take(struct hr_cap_keeper *keeper, uint32_t partition, struct hr_span message, struct hr_age age)
{
    struct hr_cap_mark *mark = &keeper->partitions.marks[partition];
    struct hr_le_reader reader = hr_le_reader_of(message);
    struct hr_cap_entry *entry;
    switch (hr_le_read_u8(&reader)) {
    case TAG_BEGIN:
        take_begin(keeper, partition, &reader);
        return true;
    case HR_CAP_LONE_TAG:
        hr_cap_lone_trust(keeper, partition, HR_CAP_TRUST_COPY);
        return true;
    case TAG_FLOORS:
        return take_floors(keeper, mark, &reader);
    case TAG_SHARE:
        return true;
    case TAG_END:
        mark->trust = mark->is_coming ? HR_CAP_TRUST_COPY : HR_CAP_TRUST_NONE;
        mark->is_coming = false;
        mark->awaited = hr_predecessors_read(&reader); /* 0 if it is missing */
        return true;
    default: {
        enum hr_err err = hr_cap_entry_apply(keeper, partition, message, age, false, &entry);
        return err == HR_OK || err == HR_E_NOT_FOUND;
    }
    }
}

/* True if the message repeats a handover that this node stored before it restarted. Its entries are newer than the
 * sender's, who may have none left. A begin with another log is no repeat, and resets the mark. */
static bool is_repeat(const struct hr_cap_keeper *keeper, uint32_t partition, struct hr_span message)
{
    const struct hr_cap_mark *mark = &keeper->partitions.marks[partition];
    const struct hr_ownership *ownership = keeper->config.ownership;
    struct hr_le_reader reader = hr_le_reader_of(message);
    const uint8_t tag = hr_le_read_u8(&reader);
    (void)hr_le_read_u8(&reader);
    return mark->trust == HR_CAP_TRUST_OWN &&
           hr_ownership_owner(ownership, partition) == keeper->config.members->self && tag != HR_CAP_LONE_TAG &&
           (tag != TAG_BEGIN || hr_le_read_u64(&reader) == mark->log);
}

bool hr_cap_keeper_apply(struct hr_cap_keeper *keeper, uint32_t partition, struct hr_span message, struct hr_age age,
                         struct hr_now now)
{
    keeper->now = now;
    hr_cap_partition_sync(keeper, partition);
    if (message.bytes > 0 && message.at[0] == HR_CAP_RETURN_TAG) {
        return hr_cap_return_receive(keeper, partition, message, age);
    }
    if (keeper->partitions.marks[partition].trust == HR_CAP_TRUST_FORMER) { /* the new holder's entries replace them */
        hr_cap_partition_distrust(keeper, partition);
        hr_cap_ledger_end_partition(&keeper->ledger, partition);
    }
    /* Messages about a partition that this node holds are outdated. */
    if (keeper->partitions.holding[partition] == HR_HOLDING_NOT && !is_repeat(keeper, partition, message) &&
        !take(keeper, partition, message, age)) {
        hr_cap_partition_distrust(keeper, partition);
    }
    return false;
}
