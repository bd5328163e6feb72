/* Restores the records of a backup. Each function returns false if the payload is malformed. */
#include "base/assert.h"
#include "limiter/persist/receive.h"
#include "limiter/signal/live_codec.h"
#include "node/core/backup/backup_state.h"
#include "node/core/core_state.h"
#include "region/global/strict/keeper/cap_backup.h"
#include "storage/format/segment.h"
#include "storage/format/snapshots.h"

struct importing {
    struct hr_node_state *node;
    struct hr_core *core; /* has the record's partition */
    const struct hr_backup_record *record;
    struct hr_le_reader in;
    struct hr_le_writer *notes;
    struct hr_now now;
    struct hr_age age;
};

static void note(const struct importing *i, enum hr_err err, uint64_t limit)
{
    if (err == HR_E_NOT_FOUND) {
        hr_backup_note(i->notes, HR_BACKUP_NO_LIMIT, limit);
    } else if (err == HR_E_INVALID) {
        hr_backup_note(i->notes, HR_BACKUP_OTHER_FORM, limit);
    } else if (err != HR_OK) {
        hr_backup_note(i->notes, err == HR_E_FULL ? HR_BACKUP_NO_ROOM : HR_BACKUP_INVALID, limit);
    }
}

/* A change keeps its version, so it does not undo a later one. */
static bool import_limits(struct importing *i)
{
    while (!hr_le_is_at_end(&i->in)) {
        struct hr_replicated_entry_version version = {.time = hr_le_read_u64(&i->in)};
        version.writer = hr_le_read_u64(&i->in);
        const struct hr_span name = hr_backup_name_read(&i->in);
        const struct hr_span json = hr_le_read_bytes(&i->in, hr_le_read_u32(&i->in));
        if (i->in.failed || !hr_limit_name_is_valid(name) || name.at[0] == HR_CAP_MAP_ENTRY_MARK ||
            version.time > INT64_MAX) {
            return false;
        }
        enum hr_err err =
            hr_replicated_map_merge(&i->node->replicated_map, name, json, version, i->node->members, i->node->outbox);
        note(i, err == HR_E_INVALID ? HR_OK : err, 0);
    }
    return true;
}

static bool import_table(struct importing *i, struct hr_live_table *table, enum hr_backup_note if_full)
{
    uint64_t dropped = table->dropped;
    bool is_sound = table->ops->read(table, i->record->payload, i->now.wall);
    for (; dropped < table->dropped; dropped++) {
        hr_backup_note(i->notes, if_full, 0);
    }
    hr_core_note_overrides(i->node->first);
    return is_sound;
}

static bool import_gauges(struct importing *i)
{
    while (!i->in.failed && !hr_le_is_at_end(&i->in)) {
        const struct hr_le_reader change = i->in;
        uint32_t worker = 0, signal;
        do {
            uint64_t version;
            i->in = change;
            signal = hr_signal_change_read(&i->node->cores[worker]->live->signals, &i->in,
                                           hr_clamp_time(i->now.steady - hr_age_ns(i->age)), &version);
        } while (++worker < i->node->worker_count);
        if (signal == HR_SIGNAL_NONE && !i->in.failed) {
            hr_backup_note(i->notes, HR_BACKUP_NO_SIGNAL, 0);
        }
    }
    return !i->in.failed;
}

static bool import_counters(struct importing *i)
{
    hr_assert(hr_slice_has(i->core->slice, i->record->part));
    const struct hr_store_key key = hr_segment_key(0);
    struct hr_segment_reader reader;
    struct hr_counter_snapshot counter;
    bool is_forgotten;
    enum hr_err err =
        hr_segment_open(&(struct hr_record){HR_RECORD_COUNTER, hr_store_key_span(&key), i->record->payload}, &reader);
    while (err == HR_OK && (err = hr_segment_next(&reader, &counter, &is_forgotten)) == HR_OK) {
        if (is_forgotten || hr_partition_of(counter.id) != i->record->part) {
            return false;
        }
        const struct hr_arrival arrival = {HR_FROM_BACKUP, i->age, .counter = &counter};
        note(i, hr_limiter_receive(i->core->limiter, &arrival, i->now), counter.limit.lo);
    }
    return err == HR_E_NOT_FOUND;
}

/* Skipped on a node that was already running at the time of the backup: it would bring back released leases. */
static bool import_leases(struct importing *i)
{
    while (!hr_le_is_at_end(&i->in) && i->node->backup->started_at.wall.ns > i->record->saved_at.ns) {
        const struct hr_store_key key = hr_store_key_of_id(HR_RECORD_LEASE, hr_le_read_id(&i->in));
        const struct hr_record record = {HR_RECORD_LEASE, hr_store_key_span(&key), hr_backup_name_read(&i->in)};
        struct hr_lease_snapshot lease;
        if (i->in.failed || hr_lease_decode(&record, &lease) != HR_OK || hr_partition_of(lease.id) != i->record->part ||
            hr_partition_of(lease.counter) != i->record->part) {
            return false;
        }
        const struct hr_arrival arrival = {HR_FROM_BACKUP, i->age, .lease = &lease};
        enum hr_err err = hr_limiter_receive(i->core->limiter, &arrival, i->now);
        note(i, err == HR_E_NOT_FOUND ? HR_OK : err, lease.limit.lo); /* it has ended, or is here already */
    }
    return true;
}

static bool import_strict(struct importing *i)
{
    struct hr_cap_keeper *caps = i->node->caps;
    struct hr_cap_saved saved;
    uint64_t log = hr_le_read_u64(&i->in);
    while (hr_cap_backup_read(&i->in, &saved)) {
        if (hr_partition_of(saved.id) != i->record->part) {
            return false;
        }
        note(i, caps == NULL ? HR_E_INVALID : hr_cap_backup_restore(caps, log, &saved, hr_age_ns(i->age), i->now),
             saved.limit);
    }
    return !i->in.failed;
}

static bool import_payload(struct importing *i)
{
    switch (i->record->kind) {
    case HR_BACKUP_LIMITS:
        return import_limits(i);
    case HR_BACKUP_LIST_EDITS:
        return import_table(i, &i->node->list_edits.table, HR_BACKUP_LISTS_FULL);
    case HR_BACKUP_OVERRIDES:
        return import_table(i, &i->node->overrides.table, HR_BACKUP_OVERRIDES_FULL);
    case HR_BACKUP_GAUGES:
        return import_gauges(i);
    case HR_BACKUP_COUNTERS:
        return import_counters(i);
    case HR_BACKUP_LEASES:
        return import_leases(i);
    case HR_BACKUP_STRICT:
        return import_strict(i);
    case HR_BACKUP_ORIGIN:
    case HR_BACKUP_NAMES:
    case HR_BACKUP_GAPS:
    case HR_BACKUP_END:
        break;
    }
    return true;
}

void hr_backup_import(struct hr_node_state *node, const struct hr_backup_record *record, struct hr_le_writer *notes,
                      struct hr_now now)
{
    /* hr_backup_record_read has checked both. */
    hr_assert(record->part < HR_BACKUP_PARTS);
    hr_assert((record->kind >= HR_BACKUP_COUNTERS && record->kind <= HR_BACKUP_STRICT) ==
              (record->part != HR_BACKUP_SETTINGS));
    struct importing importing = {
        .node = node,
        .core = record->part == HR_BACKUP_SETTINGS ? node->first
                                                   : node->cores[hr_slice_of(record->part, node->worker_count)],
        .record = record,
        .in = hr_le_reader_of(record->payload),
        .notes = notes,
        .now = now,
        .age = hr_age_measured(hr_clamp_time(now.wall.ns) - record->saved_at.ns),
    };
    /* Any counter may have been spent after the backup, or be missing from it. */
    hr_estimates_mark_partition(node->estimates, HR_ALL_PARTITIONS, HR_CAUSE_RESTORE);
    if (!import_payload(&importing)) {
        hr_backup_note(notes, HR_BACKUP_INVALID, 0);
    }
    hr_shard_note_change(importing.core->shard, now.steady);
}
