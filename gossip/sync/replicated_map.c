#include "gossip/sync/replicated_map.h"

#include <string.h>

#include "base/defect.h"
#include "base/hash.h"
#include "base/le.h"
#include "base/minmax.h"

/* Bodies, little-endian. Each begins with its type.
 *
 *   SUM        sum 8                       a checksum of all entries
 *   RANGE      first 8, last 8, { hash 8, time 8, writer 8 }...   all entries with a hash in [first, last]
 *   WANT       { hash 8 }...               asks for these entries
 *   MAP_ENTRY  time 8, writer 8, name bytes 1, value bytes 4, name, value */
enum message_type { SUM = 1, RANGE = 2, WANT = 3, MAP_ENTRY = 4 };

#define RANGE_HEAD_BYTES (1 + 16)
#define RANGE_ENTRY_BYTES 24
#define RANGE_ENTRIES_MAX 2048
#define MAP_ENTRY_HEAD_BYTES (1 + 8 + 8 + 1 + 4)
#define MESSAGE_BYTES (MAP_ENTRY_HEAD_BYTES + HR_REPLICATED_ENTRY_NAME_BYTES_MAX + HR_REPLICATED_ENTRY_VALUE_BYTES_MAX)
#define TIME_SHIFT 16

static_assert(RANGE_HEAD_BYTES + RANGE_ENTRIES_MAX * RANGE_ENTRY_BYTES <= MESSAGE_BYTES, "a range fits one message");
static_assert(MESSAGE_BYTES <= HR_PEER_MESSAGE_BYTES_MAX, "an entry fits one message");

void hr_replicated_map_init(struct hr_replicated_map *map, uint32_t count_max, size_t arena_bytes, uint64_t self,
                            uint64_t rng_seed, struct hr_bump *bump)
{
    struct hr_replicated_entry *all = hr_bump_take(bump, count_max, sizeof(struct hr_replicated_entry), 8);
    uint8_t *arena = hr_bump_take(bump, arena_bytes, 1, 8);
    uint8_t *message = hr_bump_take(bump, MESSAGE_BYTES, 1, 8);
    *map = (struct hr_replicated_map){.all = all,
                                      .count_max = count_max,
                                      .arena = arena,
                                      .arena_bytes = arena_bytes,
                                      .message = message,
                                      .self = self,
                                      .rng = {rng_seed}};
}

/* --- the map --- */

static uint64_t hash_of(struct hr_span name)
{
    return hr_plain_hash(name.at, name.bytes, 0);
}

static bool is_newer(struct hr_replicated_entry_version a, struct hr_replicated_entry_version b)
{
    if (hr_defect(MAP_ENTRY_OLDER)) {
        return a.time < b.time;
    }
    return a.time != b.time ? a.time > b.time : a.writer > b.writer;
}

static struct hr_span name_of(const struct hr_replicated_map *map, const struct hr_replicated_entry *entry)
{
    return (struct hr_span){(const char *)map->arena + entry->at, entry->name_bytes};
}

static struct hr_span value_of(const struct hr_replicated_map *map, const struct hr_replicated_entry *entry)
{
    return (struct hr_span){(const char *)map->arena + entry->at + entry->name_bytes, entry->value_bytes};
}

/* The first entry whose hash is not less than `hash`. */
static uint32_t lower_bound(const struct hr_replicated_map *map, uint64_t hash)
{
    uint32_t low = 0, high = map->count;
    while (low < high) {
        uint32_t middle = low + (high - low) / 2;
        if (map->all[middle].hash < hash) {
            low = middle + 1;
        } else {
            high = middle;
        }
    }
    return low;
}

static struct hr_replicated_entry *find(const struct hr_replicated_map *map, uint64_t hash)
{
    uint32_t i = lower_bound(map, hash);
    return i < map->count && map->all[i].hash == hash ? &map->all[i] : NULL;
}

bool hr_replicated_map_find(const struct hr_replicated_map *map, struct hr_span name, struct hr_span *ret_value)
{
    const struct hr_replicated_entry *entry = find(map, hash_of(name));
    if (entry == NULL || !hr_span_equal(name_of(map, entry), name)) {
        return false;
    }
    *ret_value = value_of(map, entry);
    return true;
}

struct hr_replicated_entry_version hr_replicated_map_version(const struct hr_replicated_map *map, struct hr_span name)
{
    const struct hr_replicated_entry *entry = find(map, hash_of(name));
    return entry != NULL ? entry->version : (struct hr_replicated_entry_version){0};
}

bool hr_replicated_map_has_room(const struct hr_replicated_map *map, uint32_t new_names, size_t bytes)
{
    return new_names <= map->count_max - map->count && bytes <= map->arena_bytes - map->arena_live;
}

/* Compacts the arena, lowest offset first, so that no byte is overwritten before it has moved. Quadratic, but it runs
 * rarely and entries are few. */
static void compact(struct hr_replicated_map *map)
{
    size_t to = 0;
    for (size_t floor = 0;;) {
        struct hr_replicated_entry *lowest = NULL;
        for (uint32_t i = 0; i < map->count; i++) {
            struct hr_replicated_entry *entry = &map->all[i];
            if (entry->at >= floor && (lowest == NULL || entry->at < lowest->at)) {
                lowest = entry;
            }
        }
        if (lowest == NULL) {
            break;
        }
        size_t bytes = lowest->name_bytes + (size_t)lowest->value_bytes;
        floor = lowest->at + bytes;
        memmove(map->arena + to, map->arena + lowest->at, bytes);
        lowest->at = to;
        to += bytes;
    }
    map->arena_used = to;
}

/* True if `bytes` fit at the end of the arena, after compacting it if that helps. */
static bool make_room(struct hr_replicated_map *map, size_t bytes)
{
    if (bytes > map->arena_bytes - map->arena_used && bytes <= map->arena_bytes - map->arena_live) {
        compact(map);
    }
    return bytes <= map->arena_bytes - map->arena_used;
}

static struct hr_replicated_entry *insert(struct hr_replicated_map *map, uint64_t hash)
{
    uint32_t i = lower_bound(map, hash);
    memmove(&map->all[i + 1], &map->all[i], (map->count - i) * sizeof(struct hr_replicated_entry));
    map->count++;
    map->all[i] = (struct hr_replicated_entry){.hash = hash, .at = map->arena_used};
    return &map->all[i];
}

/* Inserts or replaces an entry. HR_E_INVALID: the existing one is not older. */
static enum hr_err put(struct hr_replicated_map *map, struct hr_span name, struct hr_span value,
                       struct hr_replicated_entry_version version, bool is_foreign)
{
    uint64_t hash = hash_of(name);
    const struct hr_replicated_entry *old = find(map, hash);
    if (old != NULL && (!is_newer(version, old->version) || !hr_span_equal(name_of(map, old), name))) {
        return HR_E_INVALID;
    }
    size_t bytes = name.bytes + value.bytes;
    if ((old == NULL && map->count == map->count_max) || !make_room(map, bytes)) {
        return HR_E_FULL;
    }
    struct hr_replicated_entry *entry = find(map, hash);
    if (entry == NULL) {
        entry = insert(map, hash);
    }
    memcpy(map->arena + map->arena_used, name.at, name.bytes);
    if (value.bytes > 0) {
        memcpy(map->arena + map->arena_used + name.bytes, value.at, value.bytes);
    }
    map->arena_live += bytes - entry->name_bytes - entry->value_bytes;
    map->changed_count += is_foreign && !entry->is_changed;
    *entry = (struct hr_replicated_entry){.hash = hash,
                                          .version = version,
                                          .value_bytes = (uint32_t)value.bytes,
                                          .name_bytes = (uint8_t)name.bytes,
                                          .is_changed = is_foreign || entry->is_changed,
                                          .at = map->arena_used};
    map->arena_used += bytes;
    map->latest = hr_max(version.time, map->latest);
    return HR_OK;
}

static bool is_in_bounds(struct hr_span name, struct hr_span value)
{
    return name.bytes >= 1 && name.bytes <= HR_REPLICATED_ENTRY_NAME_BYTES_MAX &&
           value.bytes <= HR_REPLICATED_ENTRY_VALUE_BYTES_MAX;
}

/* --- messages --- */

static void send(struct hr_outbox *outbox, uint64_t to, const struct hr_le_writer *writer)
{
    hr_outbox_send(outbox, HR_PEER_MESSAGE_CATALOG, to,
                   (struct hr_span){(const char *)writer->at, writer->used}); /* the next comparison repairs a loss */
}

static struct hr_le_writer begin(struct hr_replicated_map *map, enum message_type type)
{
    struct hr_le_writer writer = hr_le_writer_of(map->message, MESSAGE_BYTES);
    hr_le_write_uint(&writer, type, 1);
    return writer;
}

static void send_map_entry(struct hr_replicated_map *map, const struct hr_replicated_entry *entry, uint64_t to,
                           struct hr_outbox *outbox)
{
    struct hr_le_writer writer = begin(map, MAP_ENTRY);
    hr_le_write_uint(&writer, entry->version.time, 8);
    hr_le_write_uint(&writer, entry->version.writer, 8);
    hr_le_write_uint(&writer, entry->name_bytes, 1);
    hr_le_write_uint(&writer, entry->value_bytes, 4);
    hr_le_write_bytes(&writer, name_of(map, entry).at, entry->name_bytes);
    hr_le_write_bytes(&writer, value_of(map, entry).at, entry->value_bytes);
    send(outbox, to, &writer);
}

uint64_t hr_replicated_map_sum(const struct hr_replicated_map *map)
{
    uint64_t sum = map->count;
    for (uint32_t i = 0; i < map->count; i++) {
        const struct hr_replicated_entry *entry = &map->all[i];
        const uint64_t fields[3] = {entry->hash, entry->version.time, entry->version.writer};
        sum += hr_plain_hash(fields, sizeof(fields), 1);
    }
    return sum;
}

/* Sends all versions, in as many messages as needed; together their ranges cover every hash. */
static void send_ranges(struct hr_replicated_map *map, uint64_t to, struct hr_outbox *outbox)
{
    uint64_t first = 0;
    for (uint32_t from = 0;;) {
        uint32_t left = map->count - from;
        uint32_t count = hr_min(left, RANGE_ENTRIES_MAX);
        bool is_last = count == left;
        uint64_t last = is_last ? UINT64_MAX : map->all[from + count - 1].hash;
        struct hr_le_writer writer = begin(map, RANGE);
        hr_le_write_uint(&writer, first, 8);
        hr_le_write_uint(&writer, last, 8);
        for (uint32_t i = from; i < from + count; i++) {
            hr_le_write_uint(&writer, map->all[i].hash, 8);
            hr_le_write_uint(&writer, map->all[i].version.time, 8);
            hr_le_write_uint(&writer, map->all[i].version.writer, 8);
        }
        send(outbox, to, &writer);
        if (is_last) {
            return;
        }
        from += count;
        first = last + 1;
    }
}

static void take_sum(struct hr_replicated_map *map, uint64_t from, struct hr_le_reader *reader,
                     struct hr_outbox *outbox)
{
    uint64_t sum = hr_le_read_uint(reader, 8);
    if (hr_le_is_at_end(reader) && sum != hr_replicated_map_sum(map)) {
        send_ranges(map, from, outbox);
    }
}

/* Sends the entries of the range that the peer lacks, and asks for those that are newer there. Both lists are
 * sorted. */
static void take_range(struct hr_replicated_map *map, uint64_t from, struct hr_le_reader *reader,
                       struct hr_outbox *outbox)
{
    uint64_t first = hr_le_read_uint(reader, 8), last = hr_le_read_uint(reader, 8);
    if (reader->failed || (reader->bytes - reader->used) % RANGE_ENTRY_BYTES != 0) {
        map->refused++;
        return;
    }
    uint32_t entries = (uint32_t)((reader->bytes - reader->used) / RANGE_ENTRY_BYTES);
    uint64_t wanted[RANGE_ENTRIES_MAX];
    uint32_t wanted_count = 0, at = lower_bound(map, first);
    for (uint32_t i = 0; i < entries && i < RANGE_ENTRIES_MAX; i++) {
        uint64_t hash = hr_le_read_uint(reader, 8);
        struct hr_replicated_entry_version version = {.time = hr_le_read_uint(reader, 8)};
        version.writer = hr_le_read_uint(reader, 8);
        for (; at < map->count && map->all[at].hash < hash; at++) {
            send_map_entry(map, &map->all[at], from, outbox);
        }
        bool is_here = at < map->count && map->all[at].hash == hash;
        if (is_here && is_newer(map->all[at].version, version)) {
            send_map_entry(map, &map->all[at], from, outbox);
        }
        if (!is_here || is_newer(version, map->all[at].version)) {
            wanted[wanted_count++] = hash;
        }
        at += is_here;
    }
    for (; at < map->count && map->all[at].hash <= last; at++) {
        send_map_entry(map, &map->all[at], from, outbox);
    }
    struct hr_le_writer writer = begin(map, WANT);
    for (uint32_t i = 0; i < wanted_count; i++) {
        hr_le_write_uint(&writer, wanted[i], 8);
    }
    if (wanted_count > 0) {
        send(outbox, from, &writer);
    }
}

static void take_want(struct hr_replicated_map *map, uint64_t from, struct hr_le_reader *reader,
                      struct hr_outbox *outbox)
{
    for (uint32_t i = 0; i < RANGE_ENTRIES_MAX && !hr_le_is_at_end(reader); i++) {
        const struct hr_replicated_entry *entry = find(map, hr_le_read_uint(reader, 8));
        if (reader->failed) {
            map->refused++;
            return;
        }
        if (entry != NULL) {
            send_map_entry(map, entry, from, outbox);
        }
    }
}

static void take_map_entry(struct hr_replicated_map *map, struct hr_le_reader *reader)
{
    struct hr_replicated_entry_version version = {.time = hr_le_read_uint(reader, 8)};
    version.writer = hr_le_read_uint(reader, 8);
    size_t name_bytes = hr_le_read_uint(reader, 1), value_bytes = hr_le_read_uint(reader, 4);
    struct hr_span name = hr_le_read_bytes(reader, name_bytes), value = hr_le_read_bytes(reader, value_bytes);
    if (!hr_le_is_at_end(reader) || !is_in_bounds(name, value) || put(map, name, value, version, true) == HR_E_FULL) {
        map->refused++;
    }
}

void hr_replicated_map_receive(struct hr_replicated_map *map, uint64_t from, struct hr_span body,
                               struct hr_outbox *outbox)
{
    struct hr_le_reader reader = hr_le_reader_of(body);
    switch (hr_le_read_uint(&reader, 1)) {
    case SUM:
        take_sum(map, from, &reader, outbox);
        return;
    case RANGE:
        take_range(map, from, &reader, outbox);
        return;
    case WANT:
        take_want(map, from, &reader, outbox);
        return;
    case MAP_ENTRY:
        take_map_entry(map, &reader);
        return;
    default:
        map->refused++;
    }
}

/* --- writes and time --- */

struct hr_replicated_entry_version hr_replicated_map_next_version(const struct hr_replicated_map *map,
                                                                  struct hr_now now)
{
    uint64_t time = (uint64_t)(hr_clamp_time(now.wall.ns) / HR_NS_PER_MS) << TIME_SHIFT;
    return (struct hr_replicated_entry_version){time > map->latest ? time : map->latest + 1, map->self};
}

enum hr_err hr_replicated_map_write(struct hr_replicated_map *map, struct hr_span name, struct hr_span value,
                                    struct hr_replicated_entry_version version, const struct hr_members *members,
                                    struct hr_outbox *outbox)
{
    if (!is_in_bounds(name, value)) {
        return HR_E_RANGE;
    }
    enum hr_err err = put(map, name, value, version, false);
    if (err != HR_OK) {
        return err;
    }
    const struct hr_replicated_entry *entry = find(map, hash_of(name));
    for (uint32_t i = 0; members != NULL && i < members->count; i++) {
        if (i != members->self && hr_member_is_live(&members->all[i])) {
            send_map_entry(map, entry, members->all[i].id, outbox);
        }
    }
    return HR_OK;
}

enum hr_err hr_replicated_map_merge(struct hr_replicated_map *map, struct hr_span name, struct hr_span value,
                                    struct hr_replicated_entry_version version, const struct hr_members *members,
                                    struct hr_outbox *outbox)
{
    enum hr_err err = hr_replicated_map_write(map, name, value, version, members, outbox);
    struct hr_replicated_entry *entry = err == HR_OK ? find(map, hash_of(name)) : NULL;
    if (entry != NULL) {
        map->changed_count += !entry->is_changed;
        entry->is_changed = true;
    }
    return err;
}

struct hr_replicated_entry_version hr_replicated_map_at(const struct hr_replicated_map *map, uint32_t index,
                                                        struct hr_span *ret_name, struct hr_span *ret_value)
{
    *ret_name = name_of(map, &map->all[index]);
    *ret_value = value_of(map, &map->all[index]);
    return map->all[index].version;
}

enum hr_err hr_replicated_map_restore(struct hr_replicated_map *map, struct hr_span name, struct hr_span value,
                                      struct hr_replicated_entry_version version)
{
    return is_in_bounds(name, value) ? put(map, name, value, version, false) : HR_E_RANGE;
}

void hr_replicated_map_catch_up(struct hr_replicated_map *map, uint64_t member, struct hr_outbox *outbox)
{
    if (!map->has_caught_up) {
        map->has_caught_up = true;
        send_ranges(map, member, outbox);
    }
}

/* A random live member other than this node; HR_MEMBER_NONE: there is none. */
static uint32_t draw_member(struct hr_replicated_map *map, const struct hr_members *members)
{
    uint32_t chosen = HR_MEMBER_NONE, seen = 0;
    for (uint32_t i = 0; i < members->count; i++) {
        if (i != members->self && hr_member_is_live(&members->all[i]) && hr_rng_below(&map->rng, ++seen) == 0) {
            chosen = i;
        }
    }
    return chosen;
}

void hr_replicated_map_compare(struct hr_replicated_map *map, uint64_t member, struct hr_outbox *outbox)
{
    struct hr_le_writer writer = begin(map, SUM);
    hr_le_write_uint(&writer, hr_replicated_map_sum(map), 8);
    send(outbox, member, &writer);
}

void hr_replicated_map_tick(struct hr_replicated_map *map, const struct hr_members *members, struct hr_outbox *outbox,
                            hr_ns now)
{
    if (now < map->compare_at) {
        return;
    }
    map->compare_at = now + HR_REPLICATED_MAP_COMPARE_NS;
    uint32_t member = draw_member(map, members);
    if (member != HR_MEMBER_NONE) {
        hr_replicated_map_compare(map, members->all[member].id, outbox);
    }
}

bool hr_replicated_map_next_change(struct hr_replicated_map *map, struct hr_span *ret_name, struct hr_span *ret_value,
                                   struct hr_replicated_entry_version *ret_version)
{
    for (uint32_t i = 0; map->changed_count > 0 && i < map->count; i++) {
        struct hr_replicated_entry *entry = &map->all[i];
        if (entry->is_changed) {
            entry->is_changed = false;
            map->changed_count--;
            *ret_name = name_of(map, entry);
            *ret_value = value_of(map, entry);
            *ret_version = entry->version;
            return true;
        }
    }
    return false;
}
