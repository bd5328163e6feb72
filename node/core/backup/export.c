/* Writes the records of a backup. docs/internals/storage.md has their payloads. */
#include "base/assert.h"
#include "limiter/persist/backup.h"
#include "limiter/signal/live_codec.h"
#include "node/core/backup/backup_state.h"
#include "node/core/core_state.h"
#include "region/global/strict/keeper/cap_backup.h"
#include "storage/format/segment.h"
#include "storage/format/snapshots.h"

/* A record ends with the item that passes the first size. An answer ends with the part that passes the second, or
 * within a part at the third. That is about two thousand counters, so a step pauses the node only briefly. */
#define RECORD_BYTES (32U << 10)
#define ANSWER_BYTES (48U << 10)
#define SPLIT_BYTES (96U << 10)

static_assert(SPLIT_BYTES + HR_BACKUP_RECORD_BYTES_MAX + (17U << 10) <= HR_BACKUP_DATA_BYTES_MAX, "an answer fits");
static_assert(HR_SEGMENT_BYTES_MAX <= HR_BACKUP_PAYLOAD_BYTES_MAX, "a segment fits a payload");
static_assert(RECORD_BYTES + HR_LIVE_SEGMENT_BYTES_MAX <= HR_BACKUP_PAYLOAD_BYTES_MAX, "so does one of a live table");

/* One record that is being filled. Each fill function returns true if the cursor's kind has no further items. */
struct filling {
    struct hr_node_state *node;
    struct hr_backup_cursor *cursor;
    struct hr_now now;
    struct hr_le_writer payload;
    uint32_t count;
};

static void flush(const struct filling *f, enum hr_backup_kind kind, struct hr_le_writer *out)
{
    const struct hr_span payload = {(const char *)f->payload.at, f->payload.used};
    if (f->count > 0) {
        hr_backup_record_write(out, &(struct hr_backup_record){kind, f->cursor->part, f->count, f->now.wall, payload});
    }
}

/* --- settings --- */

static bool fill_names(struct filling *f)
{
    struct hr_limit_keys keys;
    for (; f->payload.used < RECORD_BYTES; f->cursor->at++, f->count++) {
        if (!hr_limiter_limit_keys(f->node->first->limiter, f->cursor->at, &keys)) {
            return true;
        }
        hr_le_write_u64(&f->payload, keys.id);
        hr_le_write_u32(&f->payload, keys.cap_number);
        hr_backup_name_write(&f->payload, keys.name);
    }
    return false;
}

/* Entries are never removed, so a concurrent put can only make this repeat one. */
static bool fill_limits(struct filling *f)
{
    const struct hr_replicated_map *map = &f->node->replicated_map;
    for (; f->cursor->at < map->count; f->cursor->at++) {
        struct hr_span name, value;
        const struct hr_replicated_entry_version version =
            hr_replicated_map_at(map, (uint32_t)f->cursor->at, &name, &value);
        if (f->count > 0 && f->payload.used + value.bytes > RECORD_BYTES) {
            return false;
        }
        if (name.at[0] != HR_CAP_MAP_ENTRY_MARK) {
            hr_le_write_u64(&f->payload, version.time);
            hr_le_write_u64(&f->payload, version.writer);
            hr_backup_name_write(&f->payload, name);
            hr_le_write_u32(&f->payload, (uint32_t)value.bytes);
            hr_le_write_bytes(&f->payload, value.at, value.bytes);
            f->count++;
        }
    }
    return true;
}

static bool fill_table(struct filling *f, struct hr_live_table *table)
{
    for (; f->cursor->at < HR_LIVE_SEGMENTS && f->payload.used < RECORD_BYTES; f->cursor->at++) {
        table->ops->write(table, (uint32_t)f->cursor->at, false, &f->payload);
        f->count += table->segments[f->cursor->at].count;
    }
    return f->cursor->at == HR_LIVE_SEGMENTS;
}

static bool fill_gauges(struct filling *f)
{
    const struct hr_signal_states *signals = &f->node->first->live->signals;
    for (const struct hr_signal_state *state = signals->all; state < signals->all + signals->count; state++) {
        if (state->spec->kind == HR_SIGNAL_GAUGE && state->change.version != 0) {
            hr_signal_change_write(&f->payload, state, f->now.steady);
            f->count++;
        }
    }
    return true;
}

/* --- partitions --- */

/* The leases that lie between the counters go to `out` as a record of their own. */
static bool fill_counters(struct filling *f, struct hr_le_writer *out)
{
    struct hr_limiter *limiter = f->node->limiters[hr_slice_of(f->cursor->part, f->node->worker_count)];
    struct filling leases = *f;
    struct hr_segment_writer segment;
    struct hr_counter_snapshot counter;
    struct hr_lease_snapshot lease;
    enum hr_range_kind kind = HR_RANGE_COUNTER;
    leases.payload = hr_le_writer_of(f->node->backup->leases, sizeof(f->node->backup->leases));
    hr_segment_clear(&segment, f->payload.at);
    while (kind != HR_RANGE_END && segment.used < RECORD_BYTES &&
           leases.payload.used + 17 + HR_LEASE_BYTES_MAX <= leases.payload.bytes_max) {
        kind = hr_limiter_range_next(limiter, &f->cursor->range, HR_RANGE_UPPER_BOUND, f->now, &counter, &lease);
        if (kind == HR_RANGE_COUNTER) {
            counter.reserved_units = 0; /* they have not been spent */
            hr_segment_put(&segment, &counter);
            f->count++;
        } else if (kind == HR_RANGE_LEASE) {
            uint8_t bytes[HR_LEASE_BYTES_MAX];
            hr_le_write_id(&leases.payload, lease.id);
            hr_backup_name_write(&leases.payload, (struct hr_span){(char *)bytes, hr_lease_encode(&lease, bytes)});
            leases.count++;
        }
    }
    hr_assert(!leases.payload.failed);
    f->payload.used = segment.used;
    flush(&leases, HR_BACKUP_LEASES, out);
    return kind == HR_RANGE_END;
}

static struct hr_backup_cursor cursor_of(uint32_t part)
{
    struct hr_backup_cursor cursor = {part, .kind = HR_BACKUP_NAMES};
    if (part != HR_BACKUP_SETTINGS) {
        cursor.kind = HR_BACKUP_COUNTERS;
        hr_range_cursor_init(&cursor.range, (struct hr_range){hr_partition_first(part), hr_partition_last(part)});
    }
    return cursor;
}

/* Writes the cursor's next record. False: the part must be read again. */
static bool write_record(struct hr_node_state *node, struct hr_backup_cursor *cursor, struct hr_le_writer *out,
                         struct hr_now now)
{
    struct filling f = {node, cursor, now, hr_le_writer_of(node->backup->payload, HR_BACKUP_PAYLOAD_BYTES_MAX), 0};
    const enum hr_backup_kind kind = cursor->kind;
    enum hr_backup_kind next = HR_BACKUP_END;
    if (kind == HR_BACKUP_NAMES) {
        next = fill_names(&f) ? HR_BACKUP_LIMITS : kind;
    } else if (kind == HR_BACKUP_LIMITS) {
        next = fill_limits(&f) ? HR_BACKUP_LIST_EDITS : kind;
    } else if (kind == HR_BACKUP_LIST_EDITS) {
        next = fill_table(&f, &node->list_edits.table) ? HR_BACKUP_OVERRIDES : kind;
    } else if (kind == HR_BACKUP_OVERRIDES) {
        next = fill_table(&f, &node->overrides.table) ? HR_BACKUP_GAUGES : kind;
    } else if (kind == HR_BACKUP_GAUGES) {
        (void)fill_gauges(&f);
    } else if (kind == HR_BACKUP_COUNTERS) {
        next = fill_counters(&f, out) ? HR_BACKUP_STRICT : kind;
    } else if (node->caps != NULL) {
        enum hr_cap_export end = hr_cap_backup_export(node->caps, cursor->part, &cursor->at, &f.payload, &f.count, now);
        if (end == HR_CAP_EXPORT_STALE) {
            return false;
        }
        if (end == HR_CAP_EXPORT_MORE) {
            next = kind;
        }
    }
    hr_assert(!f.payload.failed); /* each fill function stops while the largest item still fits */
    flush(&f, kind, out);
    if (next != kind) {
        cursor->at = 0;
    }
    cursor->kind = next;
    return true;
}

/* False: the answer ends here. */
static bool write_part(struct hr_node_state *node, struct hr_backup_cursor *cursor, struct hr_backup_step *answer,
                       struct hr_le_writer *out, struct hr_now now)
{
    struct hr_backup *backup = node->backup;
    while (cursor->kind != HR_BACKUP_END && out->used < SPLIT_BYTES) {
        if (!write_record(node, cursor, out, now)) {
            return false;
        }
    }
    if (cursor->kind != HR_BACKUP_END) {
        backup->cursor = *cursor;
        backup->token_generation = answer->generation;
        answer->token = backup->token = hr_plain_hash(&backup->token, 8, answer->generation) | 1;
        return false;
    }
    hr_backup_parts_set(&answer->parts, cursor->part, true);
    return out->used < ANSWER_BYTES;
}

void hr_backup_export(struct hr_node_state *node, const struct hr_backup_step *request, struct hr_backup_step *answer,
                      struct hr_le_writer *out, struct hr_now now)
{
    const struct hr_backup *backup = node->backup;
    struct hr_backup_cursor cursor = backup->cursor;
    if (request->token != 0) {
        if (request->token == backup->token && answer->generation == backup->token_generation &&
            hr_backup_parts_has(&request->parts, cursor.part)) {
            (void)write_part(node, &cursor, answer, out, now);
        }
        return;
    }
    HR_BACKUP_EACH_PART (part, &request->parts) {
        cursor = cursor_of(part);
        if (!write_part(node, &cursor, answer, out, now)) {
            return;
        }
    }
}

/* --- a stopped node --- */

static bool is_stored(const struct hr_node_state *node, uint32_t part)
{
    return node->is_alone || part == HR_BACKUP_SETTINGS || hr_ownership_may_hold(node->ownership, part) ||
           hr_ownership_standby(node->ownership, part) == node->members->self;
}

/* The map lets a restore tell whether the region may have gone on without this node. */
static struct hr_span write_gaps(const struct hr_node_state *node, const uint8_t gaps[HR_PARTITION_SET_BYTES])
{
    static_assert(HR_PARTITION_SET_BYTES + 8 + HR_PARTITION_MAP_BYTES_MAX <= HR_BACKUP_PAYLOAD_BYTES_MAX, "a map fits");
    struct hr_le_writer out = hr_le_writer_of(node->backup->payload, HR_BACKUP_PAYLOAD_BYTES_MAX);
    hr_le_write_bytes(&out, gaps, HR_PARTITION_SET_BYTES);
    if (!node->is_alone && hr_ownership_has_store(node->ownership)) {
        hr_le_write_u64(&out, node->id);
        out.used += hr_partition_map_encode(hr_ownership_map(node->ownership), out.at + out.used);
    }
    return (struct hr_span){(const char *)out.at, out.used};
}

uint32_t hr_core_backup_stored(struct hr_core *first, bool is_damaged, struct hr_now now, hr_backup_sink *put,
                               void *user)
{
    struct hr_node_state *node = hr_node_to_change(first);
    uint8_t gaps[HR_PARTITIONS / 8] = {0};
    uint32_t count = 0;
    struct hr_le_writer out = hr_le_writer_of(node->backup->data, sizeof(node->backup->data));
    for (uint32_t part = 0; part < HR_BACKUP_PARTS; part++) {
        const bool has_part = is_stored(node, part);
        for (struct hr_backup_cursor cursor = cursor_of(part); has_part && cursor.kind != HR_BACKUP_END; out.used = 0) {
            const bool is_written = write_record(node, &cursor, &out, now);
            hr_assert(is_written);
            (void)is_written; /* nothing changes meanwhile */
            put(user, (struct hr_span){(const char *)out.at, out.used});
        }
        if (part != HR_BACKUP_SETTINGS) {
            const bool is_whole =
                has_part && !is_damaged && (first->caps == NULL || hr_cap_backup_is_whole(first->caps, part));
            gaps[part / 8] |= (uint8_t)(!is_whole << part % 8);
            count += has_part;
        }
    }
    const struct hr_span payload = write_gaps(node, gaps);
    hr_backup_record_write(&out, &(struct hr_backup_record){HR_BACKUP_GAPS, HR_BACKUP_SETTINGS, 1, now.wall, payload});
    put(user, (struct hr_span){(const char *)out.at, out.used});
    return count;
}
