#include "limiter/signal/marks.h"

#include "base/assert.h"
#include "base/le.h"

#define ENTRY_BYTES 24U

static_assert(HR_MARKS_SEGMENT_MAX * ENTRY_BYTES <= HR_LIVE_SEGMENT_BYTES_MAX, "a segment can be encoded");

static void write_entry(struct hr_le_writer *out, const struct hr_mark *mark)
{
    hr_le_write_id(out, mark->key);
    hr_le_write_u64(out, mark->value);
}

static uint64_t checksum_of(const struct hr_mark *mark)
{
    uint8_t bytes[ENTRY_BYTES];
    struct hr_le_writer out = hr_le_writer_of(bytes, sizeof(bytes));
    write_entry(&out, mark);
    return hr_plain_hash(bytes, sizeof(bytes), 0);
}

static uint32_t segment_of(struct hr_id128 key)
{
    uint64_t hash = checksum_of(&(struct hr_mark){.key = key});
    return (key.hi & HR_MARK_LISTED) != 0 ? 0 : 1 + (uint32_t)(hash % (HR_LIVE_SEGMENTS - 1));
}

static struct hr_mark *entries_of(const struct hr_marks *marks, uint32_t segment)
{
    return &marks->all[(size_t)segment * HR_MARKS_SEGMENT_MAX];
}

static struct hr_mark *find(const struct hr_marks *marks, struct hr_id128 key)
{
    uint32_t segment = segment_of(key);
    struct hr_mark *all = entries_of(marks, segment);
    for (uint32_t i = 0; i < marks->table.segments[segment].count; i++) {
        if (hr_id128_equal(all[i].key, key)) {
            return &all[i];
        }
    }
    return NULL;
}

uint64_t hr_marks_get(const struct hr_marks *marks, struct hr_id128 key)
{
    const struct hr_mark *mark = marks->table.count == 0 ? NULL : find(marks, key);
    return mark == NULL ? 0 : mark->value;
}

static void put(struct hr_marks *marks, const struct hr_mark *mark)
{
    uint32_t number = segment_of(mark->key);
    struct hr_live_segment *segment = &marks->table.segments[number];
    struct hr_mark *place = find(marks, mark->key);
    if (mark->value <= (place == NULL ? 0 : place->value)) {
        return;
    }
    if (place != NULL) {
        hr_live_table_account(&marks->table, segment, checksum_of(place), -1);
    } else if (segment->count < HR_MARKS_SEGMENT_MAX) {
        place = &entries_of(marks, number)[segment->count];
    } else {
        marks->table.dropped++;
        return;
    }
    *place = *mark;
    place->change = (uint32_t)marks->changes++;
    hr_live_table_account(&marks->table, segment, checksum_of(mark), 1);
    hr_assert(find(marks, mark->key) == place);
    segment->is_unsent |= mark->is_unsent;
    marks->table.has_unsent |= mark->is_unsent;
}

void hr_marks_raise(struct hr_marks *marks, struct hr_id128 key, uint64_t value)
{
    put(marks, &(struct hr_mark){.key = key, .value = value, .is_unsent = true});
}

void hr_marks_resend(struct hr_marks *marks, uint64_t value_min, uint64_t value_max)
{
    for (uint32_t number = 0; number < HR_LIVE_SEGMENTS; number++) {
        struct hr_live_segment *segment = &marks->table.segments[number];
        struct hr_mark *all = entries_of(marks, number);
        for (struct hr_mark *mark = all; mark < all + segment->count; mark++) {
            if (mark->value >= value_min && mark->value <= value_max) {
                mark->is_unsent = segment->is_unsent = marks->table.has_unsent = true;
            }
        }
    }
}

void hr_marks_write_since(const struct hr_marks *marks, uint32_t segment, uint64_t changes, struct hr_le_writer *out)
{
    const struct hr_mark *all = entries_of(marks, segment);
    for (const struct hr_mark *mark = all; mark < all + marks->table.segments[segment].count; mark++) {
        if ((uint32_t)(marks->changes - mark->change) <= marks->changes - changes) {
            write_entry(out, mark);
        }
    }
}

static bool read_entries(struct hr_live_table *table, struct hr_span bytes, struct hr_wall now)
{
    (void)now;
    for (struct hr_le_reader in = hr_le_reader_of(bytes); !hr_le_is_at_end(&in);) {
        struct hr_mark mark = {.key = hr_le_read_id(&in)};
        mark.value = hr_le_read_u64(&in);
        if (in.failed) {
            return false;
        }
        put((struct hr_marks *)table, &mark);
    }
    return true;
}

static void write_segment(struct hr_live_table *table, uint32_t segment, bool only_unsent, struct hr_le_writer *out)
{
    struct hr_mark *all = entries_of((struct hr_marks *)table, segment);
    for (struct hr_mark *mark = all; mark < all + table->segments[segment].count; mark++) {
        if (!only_unsent || mark->is_unsent) {
            write_entry(out, mark);
        }
        mark->is_unsent &= !only_unsent;
    }
}

void hr_marks_init(struct hr_marks *marks, struct hr_bump *bump)
{
    static const struct hr_live_table_ops ops = {ENTRY_BYTES, write_segment, read_entries, NULL};
    *marks = (struct hr_marks){.table.ops = &ops};
    marks->table.segments = hr_bump_take(bump, HR_LIVE_SEGMENTS, sizeof(struct hr_live_segment), 64);
    marks->all = hr_bump_take(bump, (size_t)HR_LIVE_SEGMENTS * HR_MARKS_SEGMENT_MAX, sizeof(struct hr_mark), 64);
}
