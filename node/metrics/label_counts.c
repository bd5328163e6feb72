#include "node/metrics/label_counts.h"

#include <assert.h>
#include <string.h>

#include "base/minmax.h"

/* Special values that a series has in place of a dictionary slot. */
enum { EMPTY = HR_LABEL_VALUES_MAX, OTHER, NEW };

static_assert(HR_LABELS_MAX * sizeof(uint16_t) == sizeof(uint64_t), "a combination fits in 64 bits");

void hr_label_counts_init(struct hr_label_counts *counts, const struct hr_labels *labels, struct hr_bump *bump)
{
    *counts = (struct hr_label_counts){.labels = *labels};
    if (labels->count == 0) {
        return;
    }
    for (uint32_t i = 0; i < labels->count; i++) {
        struct hr_label_dictionary *dictionary = &counts->dictionaries[i];
        dictionary->values =
            hr_bump_take(bump, labels->values_max, sizeof(struct hr_label_value), alignof(struct hr_label_value));
        hr_id_index_init(&dictionary->index, labels->values_max, bump);
    }
    counts->series_max = labels->count == 1 ? labels->values_max + 2 : labels->values_max * HR_LABEL_SERIES_PER_VALUE;
    counts->series =
        hr_bump_take(bump, counts->series_max + 1, sizeof(struct hr_label_series), alignof(struct hr_label_series));
    hr_id_index_init(&counts->index, counts->series_max + 1, bump);
}

/* --- values --- */

/* An unkeyed hash is enough: colliding values only share a series, and the tables are too small for long probes to
 * hurt. */
static struct hr_id128 value_id(struct hr_span text)
{
    return (struct hr_id128){text.bytes, hr_plain_hash(text.at, text.bytes, 0)};
}

static uint16_t find_value(const struct hr_label_counts *counts, uint32_t label, struct hr_span text)
{
    const struct hr_label_dictionary *dictionary = &counts->dictionaries[label];
    if (text.bytes == 0) {
        return EMPTY;
    }
    if (text.bytes > HR_LABEL_VALUE_BYTES_MAX || hr_span_equal(text, HR_LABEL_OTHER)) {
        return OTHER;
    }
    uint32_t slot = hr_id_index_find(&dictionary->index, value_id(text));
    if (slot != HR_SLOT_NONE) {
        return (uint16_t)slot;
    }
    return dictionary->count < counts->labels.values_max ? NEW : OTHER;
}

static uint16_t insert_value(struct hr_label_dictionary *dictionary, struct hr_span text)
{
    uint16_t slot = 0;
    while (dictionary->values[slot].users > 0) {
        slot++;
    }
    dictionary->values[slot].bytes = (uint32_t)text.bytes;
    memcpy(dictionary->values[slot].text, text.at, text.bytes);
    hr_id_index_insert(&dictionary->index, value_id(text), slot);
    dictionary->count++;
    return slot;
}

static void release_value(struct hr_label_dictionary *dictionary, uint16_t slot)
{
    if (slot >= EMPTY) {
        return;
    }
    struct hr_label_value *value = &dictionary->values[slot];
    if (--value->users == 0) {
        hr_id_index_erase(&dictionary->index, value_id((struct hr_span){value->text, value->bytes}));
        dictionary->count--;
    }
}

struct hr_span hr_label_counts_value(const struct hr_label_counts *counts, uint32_t series, uint32_t label)
{
    uint16_t slot = counts->series[series].values[label];
    if (slot >= EMPTY) {
        return slot == EMPTY ? HR_SPAN("") : HR_LABEL_OTHER;
    }
    const struct hr_label_value *value = &counts->dictionaries[label].values[slot];
    return (struct hr_span){value->text, value->bytes};
}

/* --- series --- */

static struct hr_id128 series_id(const struct hr_label_series *series)
{
    uint64_t packed;
    memcpy(&packed, series->values, sizeof(packed));
    return (struct hr_id128){packed, hr_plain_hash(&packed, sizeof(packed), 0)};
}

static uint32_t insert_series(struct hr_label_counts *counts, struct hr_label_series series,
                              const struct hr_span *texts)
{
    for (uint32_t i = 0; i < counts->labels.count; i++) {
        if (series.values[i] == NEW) {
            series.values[i] = insert_value(&counts->dictionaries[i], texts[i]);
        }
        if (series.values[i] < EMPTY) {
            counts->dictionaries[i].values[series.values[i]].users++;
        }
    }
    counts->series[counts->series_count] = series;
    hr_id_index_insert(&counts->index, series_id(&series), counts->series_count);
    return counts->series_count++;
}

static uint32_t series_for(struct hr_label_counts *counts, const struct hr_span *texts)
{
    struct hr_label_series wanted = {.allowed = 0};
    for (uint32_t i = 0; i < counts->labels.count; i++) {
        wanted.values[i] = find_value(counts, i, texts[i]);
    }
    uint32_t found = hr_id_index_find(&counts->index, series_id(&wanted));
    if (found == HR_SLOT_NONE && counts->series_count >= counts->series_max) {
        for (uint32_t i = 0; i < counts->labels.count; i++) {
            wanted.values[i] = OTHER;
        }
        found = hr_id_index_find(&counts->index, series_id(&wanted));
    }
    return found != HR_SLOT_NONE ? found : insert_series(counts, wanted, texts);
}

static void add(struct hr_label_counts *counts, const struct hr_span *texts, struct hr_label_amounts amounts)
{
    struct hr_label_series *series = &counts->series[series_for(counts, texts)];
    series->allowed += amounts.allowed;
    series->denied += amounts.denied;
    series->used_at = hr_max(series->used_at, amounts.now);
}

static struct hr_span value_of(const struct hr_attribute *attributes, uint32_t count, struct hr_span name)
{
    for (uint32_t i = 0; i < count; i++) {
        if (hr_span_equal(attributes[i].name, name)) {
            return attributes[i].value;
        }
    }
    return HR_SPAN("");
}

void hr_label_counts_add(struct hr_label_counts *counts, const struct hr_attribute *attributes,
                         uint32_t attribute_count, struct hr_label_amounts amounts)
{
    struct hr_span texts[HR_LABELS_MAX] = {0};
    if (counts->labels.count == 0) {
        return;
    }
    for (uint32_t i = 0; i < counts->labels.count; i++) {
        texts[i] = value_of(attributes, attribute_count, hr_span_of(counts->labels.names[i]));
    }
    add(counts, texts, amounts);
}

void hr_label_counts_move(struct hr_label_counts *from, struct hr_label_counts *to)
{
    struct hr_span texts[HR_LABELS_MAX] = {0};
    for (uint32_t series = 0; series < from->series_count; series++) {
        struct hr_label_series *moved = &from->series[series];
        if (moved->allowed + moved->denied == 0) {
            continue;
        }
        for (uint32_t i = 0; i < from->labels.count; i++) {
            texts[i] = hr_label_counts_value(from, series, i);
        }
        add(to, texts, (struct hr_label_amounts){moved->allowed, moved->denied, moved->used_at});
        moved->allowed = moved->denied = 0;
    }
}

/* Moves the last series into the gap. */
static void erase_series(struct hr_label_counts *counts, uint32_t number)
{
    struct hr_label_series *series = &counts->series[number];
    for (uint32_t i = 0; i < counts->labels.count; i++) {
        release_value(&counts->dictionaries[i], series->values[i]);
    }
    hr_id_index_erase(&counts->index, series_id(series));
    if (number != --counts->series_count) {
        *series = counts->series[counts->series_count];
        hr_id_index_erase(&counts->index, series_id(series));
        hr_id_index_insert(&counts->index, series_id(series), number);
    }
}

void hr_label_counts_expire(struct hr_label_counts *counts, hr_ns before)
{
    for (uint32_t number = counts->series_count; number-- > 0;) {
        if (counts->series[number].used_at < before) {
            erase_series(counts, number);
        }
    }
}
