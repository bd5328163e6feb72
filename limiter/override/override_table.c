#include "limiter/override/override_table.h"

#include "base/assert.h"
#include "base/defect.h"
#include "base/minmax.h"
#include "limiter/policy/limit.h"

#define ENTRY_BYTES_MAX (54 + HR_OVERRIDE_NOTE_BYTES_MAX)
#define SLOTS (2 * HR_OVERRIDE_SEGMENT_MAX)
#define VERSION_MAX ((uint64_t)INT64_MAX)

static_assert(HR_OVERRIDE_SEGMENT_MAX * ENTRY_BYTES_MAX <= HR_LIVE_SEGMENT_BYTES_MAX, "a segment can be encoded");
static_assert(HR_OVERRIDE_SEGMENT_MAX <= 256, "an entry's position fits the low byte of a slot");

/* One segment's hash index, with linear probing. A slot is 0, or has a tag from the id above the entry's position. The
 * tag spares most keys without an override the access to an entry. */
struct hr_override_index {
    uint16_t slots[SLOTS];
};

/* --- encoding --- */

static void write_entry(struct hr_le_writer *out, const struct hr_override_entry *entry)
{
    hr_le_write_id(out, entry->id);
    hr_le_write_u64(out, entry->amount);
    hr_le_write_i64(out, entry->ends_at);
    hr_le_write_u64(out, entry->limit);
    hr_le_write_u64(out, entry->version);
    hr_le_write_u32(out, entry->shape);
    hr_le_write_u8(out, entry->is_deleted);
    hr_le_write_u8(out, entry->note_bytes);
    hr_le_write_bytes(out, entry->note, entry->note_bytes);
}

static bool read_entry(struct hr_le_reader *in, struct hr_override_entry *ret_entry)
{
    struct hr_override_entry entry = {.id = hr_le_read_id(in)};
    entry.amount = hr_le_read_u64(in);
    entry.ends_at = hr_le_read_i64(in);
    entry.limit = hr_le_read_u64(in);
    entry.version = hr_le_read_u64(in);
    entry.shape = hr_le_read_u32(in);
    uint8_t is_deleted = hr_le_read_u8(in);
    const struct hr_span note = hr_le_read_bytes(in, hr_le_read_u8(in));
    if (in->failed || entry.amount > HR_COST_MAX || entry.ends_at < 0 || entry.version > VERSION_MAX ||
        is_deleted > 1 || note.bytes > sizeof(entry.note) || !hr_attribute_value_is_valid(note)) {
        return false;
    }
    entry.is_deleted = is_deleted != 0;
    entry.note_bytes = (uint8_t)note.bytes;
    memcpy(entry.note, note.at, note.bytes);
    *ret_entry = entry;
    return true;
}

static uint64_t checksum_of(const struct hr_override_entry *entry)
{
    uint8_t bytes[ENTRY_BYTES_MAX];
    struct hr_le_writer out = hr_le_writer_of(bytes, sizeof(bytes));
    write_entry(&out, entry);
    return hr_plain_hash(bytes, out.used, 0);
}

/* --- lookup --- */

static uint16_t tag_of(struct hr_id128 id)
{
    return (uint16_t)((id.lo >> 16 & 0xff00) | 0x100);
}

static struct hr_override_entry *entries_of(const struct hr_override_table *overrides, uint32_t segment)
{
    return &overrides->all[(size_t)segment * HR_OVERRIDE_SEGMENT_MAX];
}

static struct hr_override_entry *find(const struct hr_override_table *overrides, struct hr_id128 id)
{
    const uint16_t *slots = overrides->indexes[hr_override_segment_of(id)].slots;
    struct hr_override_entry *all = entries_of(overrides, hr_override_segment_of(id));
    for (uint64_t at = id.lo % SLOTS; slots[at] != 0; at = (at + 1) % SLOTS) {
        if ((slots[at] & 0xff00) == tag_of(id) && hr_id128_equal(all[slots[at] & 0xff].id, id)) {
            return &all[slots[at] & 0xff];
        }
    }
    return NULL;
}

const struct hr_override_entry *hr_override_table_find(const struct hr_override_table *overrides, struct hr_id128 id,
                                                       struct hr_wall now)
{
    const struct hr_override_entry *entry = find(overrides, id);
    return entry != NULL && hr_override_is_current(entry, now) ? entry : NULL;
}

uint32_t hr_override_table_count(struct hr_override_table *overrides, struct hr_wall now)
{
    uint32_t count = 0;
    for (uint32_t number = 0; overrides->table.count > 0 && number < HR_LIVE_SEGMENTS; number++) {
        struct hr_live_segment *segment = &overrides->table.segments[number];
        const struct hr_override_entry *all = entries_of(overrides, number);
        if (segment->due_at <= now.ns) {
            segment->due_at = HR_OVERRIDE_FOREVER;
            overrides->current_counts[number] = 0;
            for (uint32_t i = 0; i < segment->count; i++) {
                if (hr_override_is_current(&all[i], now)) {
                    overrides->current_counts[number]++;
                    segment->due_at = hr_min(segment->due_at, all[i].ends_at);
                }
            }
        }
        count += overrides->current_counts[number];
    }
    return count;
}

static bool is_before(struct hr_id128 a, struct hr_id128 b)
{
    return a.lo != b.lo ? a.lo < b.lo : a.hi < b.hi;
}

uint32_t hr_override_table_list(const struct hr_override_table *overrides, struct hr_override_page page,
                                struct hr_wall now, const struct hr_override_entry **ret_entries)
{
    uint32_t count = 0, number = page.after == NULL ? 0 : hr_override_segment_of(*page.after);
    for (; count < page.count_max && number < HR_LIVE_SEGMENTS; number++) {
        const struct hr_override_entry *all = entries_of(overrides, number);
        for (const struct hr_override_entry *entry = all; entry < all + overrides->table.segments[number].count;
             entry++) {
            if (!hr_override_is_current(entry, now) || (page.limit != 0 && entry->limit != page.limit) ||
                (page.after != NULL && !is_before(*page.after, entry->id)) ||
                (count == page.count_max && !is_before(entry->id, ret_entries[count - 1]->id))) {
                continue;
            }
            count += count < page.count_max; /* a full page loses its last entry */
            uint32_t at = count - 1;
            for (; at > 0 && is_before(entry->id, ret_entries[at - 1]->id); at--) {
                ret_entries[at] = ret_entries[at - 1];
            }
            ret_entries[at] = entry;
        }
    }
    return count;
}

/* --- changes --- */

static void add_to_index(struct hr_override_index *index, struct hr_id128 id, uint32_t position)
{
    hr_assert(position < HR_OVERRIDE_SEGMENT_MAX);
    uint64_t at = id.lo % SLOTS;
    while (index->slots[at] != 0) {
        at = (at + 1) % SLOTS;
    }
    index->slots[at] = (uint16_t)(tag_of(id) | position);
}

static bool ends_before(const struct hr_override_entry *a, const struct hr_override_entry *b)
{
    return a->ends_at != b->ends_at ? a->ends_at < b->ends_at : is_before(a->id, b->id);
}

/* Returns the place in a full segment that the entry takes over, or NULL if the entry itself ends first. */
static struct hr_override_entry *evict(struct hr_override_table *overrides, const struct hr_override_entry *entry,
                                       struct hr_wall now)
{
    hr_assert(overrides->table.segments[hr_override_segment_of(entry->id)].count == HR_OVERRIDE_SEGMENT_MAX);
    struct hr_override_index *index = &overrides->indexes[hr_override_segment_of(entry->id)];
    struct hr_override_entry *all = entries_of(overrides, hr_override_segment_of(entry->id)), *first = all;
    for (uint32_t i = 1; i < HR_OVERRIDE_SEGMENT_MAX; i++) {
        if (ends_before(&all[i], first)) {
            first = &all[i];
        }
    }
    bool is_refused = ends_before(entry, first);
    overrides->table.dropped += hr_override_is_current(is_refused ? entry : first, now);
    if (is_refused) {
        return NULL;
    }
    *index = (struct hr_override_index){0};
    for (uint32_t i = 0; i < HR_OVERRIDE_SEGMENT_MAX; i++) {
        add_to_index(index, &all[i] == first ? entry->id : all[i].id, i);
    }
    return first;
}

/* `place` has the counter's present entry, or is NULL. */
static void put(struct hr_override_table *overrides, struct hr_override_entry *place,
                const struct hr_override_entry *entry, struct hr_wall now)
{
    hr_assert(place == find(overrides, entry->id));
    hr_assert(entry->version <= VERSION_MAX && entry->note_bytes <= sizeof(entry->note));
    const uint32_t number = hr_override_segment_of(entry->id);
    struct hr_live_segment *segment = &overrides->table.segments[number];
    if (place == NULL && segment->count < HR_OVERRIDE_SEGMENT_MAX) {
        place = &entries_of(overrides, number)[segment->count];
        add_to_index(&overrides->indexes[number], entry->id, segment->count);
    } else {
        if (place == NULL) {
            place = evict(overrides, entry, now);
        }
        if (place == NULL) {
            return;
        }
        hr_live_table_account(&overrides->table, segment, checksum_of(place), -1);
    }
    *place = *entry;
    hr_assert(find(overrides, entry->id) == place);
    hr_live_table_account(&overrides->table, segment, checksum_of(entry), 1);
    segment->due_at = INT64_MIN;
    segment->is_unsent |= entry->is_unsent;
    overrides->table.has_unsent |= entry->is_unsent;
    overrides->limits[entry->limit / 64 % 16] |= (uint64_t)!entry->is_deleted << (entry->limit % 64);
}

/* version = max(now, old version + 1), so a change supersedes the entry that this node has, however far ahead the clock
 * of that entry's writer was. */
static void put_own(struct hr_override_table *overrides, const struct hr_override_entry *change, struct hr_wall now)
{
    struct hr_override_entry entry = *change, *old = find(overrides, change->id);
    entry.version = (uint64_t)hr_clamp_time(now.ns);
    if (old != NULL && old->version >= entry.version && !hr_defect(OVERRIDE_BY_CLOCK)) {
        entry.version = hr_min(old->version + 1, VERSION_MAX);
    }
    hr_assert(old == NULL || entry.version > old->version || old->version == VERSION_MAX);
    entry.is_unsent = true;
    put(overrides, old, &entry, now);
}

enum hr_err hr_override_table_set(struct hr_override_table *overrides, const struct hr_override_entry *entries,
                                  uint32_t count, struct hr_wall now)
{
    uint32_t added = 0;
    for (uint32_t i = 0; i < count; i++) {
        added += hr_override_table_find(overrides, entries[i].id, now) == NULL;
    }
    if (added > 0 && overrides->table.count + added > HR_OVERRIDE_TABLE_MAX &&
        hr_override_table_count(overrides, now) + added > HR_OVERRIDE_TABLE_MAX) {
        return HR_E_FULL;
    }
    for (uint32_t i = 0; i < count; i++) {
        put_own(overrides, &entries[i], now);
    }
    return HR_OK;
}

bool hr_override_table_delete(struct hr_override_table *overrides, struct hr_id128 id, struct hr_wall now)
{
    bool was_current = hr_override_table_find(overrides, id, now) != NULL;
    put_own(overrides, &(struct hr_override_entry){.id = id, .ends_at = hr_clamp_time(now.ns), .is_deleted = true},
            now);
    return was_current;
}

/* --- as a live table --- */

static bool wins_over(const struct hr_override_entry *entry, const struct hr_override_entry *old)
{
    if (hr_defect(OVERRIDE_RETURNS) && old->is_deleted) {
        return !entry->is_deleted;
    }
    return entry->version != old->version ? entry->version > old->version : checksum_of(entry) > checksum_of(old);
}

static bool read_entries(struct hr_live_table *table, struct hr_span bytes, struct hr_wall now)
{
    struct hr_override_table *overrides = (struct hr_override_table *)table;
    struct hr_override_entry entry;
    for (struct hr_le_reader in = hr_le_reader_of(bytes); !hr_le_is_at_end(&in);) {
        if (!read_entry(&in, &entry)) {
            return false;
        }
        struct hr_override_entry *old = find(overrides, entry.id);
        if (old == NULL || wins_over(&entry, old)) {
            put(overrides, old, &entry, now);
        }
    }
    return true;
}

static void write_segment(struct hr_live_table *table, uint32_t segment, bool only_unsent, struct hr_le_writer *out)
{
    struct hr_override_entry *all = entries_of((struct hr_override_table *)table, segment);
    for (struct hr_override_entry *entry = all; entry < all + table->segments[segment].count; entry++) {
        if (!only_unsent) {
            write_entry(out, entry);
        } else if (entry->is_unsent) {
            write_entry(out, entry);
            entry->is_unsent = false;
        }
    }
}

void hr_override_table_init(struct hr_override_table *overrides, struct hr_bump *bump)
{
    static const struct hr_live_table_ops ops = {ENTRY_BYTES_MAX, write_segment, read_entries, NULL};
    *overrides = (struct hr_override_table){.table.ops = &ops};
    overrides->table.segments = hr_bump_take(bump, HR_LIVE_SEGMENTS, sizeof(struct hr_live_segment), 64);
    overrides->current_counts = hr_bump_take(bump, HR_LIVE_SEGMENTS, sizeof(uint16_t), 64);
    overrides->indexes = hr_bump_take(bump, HR_LIVE_SEGMENTS, sizeof(struct hr_override_index), 64);
    overrides->all =
        hr_bump_take(bump, (size_t)HR_LIVE_SEGMENTS * HR_OVERRIDE_SEGMENT_MAX, sizeof(struct hr_override_entry), 64);
}
