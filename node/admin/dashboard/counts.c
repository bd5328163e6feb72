#include <stdlib.h>
#include <string.h>

#include "node/admin/dashboard/dashboard.h"

#define ELLIPSIS "\xe2\x80\xa6"
#define ELLIPSIS_BYTES (sizeof(ELLIPSIS) - 1)

static void set_label(struct hr_count *entry, struct hr_span label)
{
    size_t bytes = label.bytes;
    if (bytes > sizeof(entry->label)) {
        bytes = sizeof(entry->label) - ELLIPSIS_BYTES;
        while (bytes > 0 && (label.at[bytes] & 0xc0) == 0x80) {
            bytes--;
        }
        memcpy(entry->label + bytes, ELLIPSIS, ELLIPSIS_BYTES);
    }
    memcpy(entry->label, label.at, bytes);
    entry->label_bytes = (uint32_t)(bytes < label.bytes ? bytes + ELLIPSIS_BYTES : bytes);
}

struct hr_count *hr_counts_entry(struct hr_counts *counts, struct hr_id128 id, struct hr_span label)
{
    const size_t places = sizeof(counts->index) / sizeof(counts->index[0]);
    size_t place = id.lo % places;
    for (; counts->index[place] != 0; place = (place + 1) % places) {
        struct hr_count *entry = &counts->entries[counts->index[place] - 1];
        if (hr_id128_equal(entry->id, id)) {
            return entry;
        }
    }
    if (counts->count == HR_COUNTS_MAX) {
        return NULL;
    }
    struct hr_count *entry = &counts->entries[counts->count++];
    counts->index[place] = (uint16_t)counts->count;
    *entry = (struct hr_count){.id = id};
    set_label(entry, label);
    return entry;
}

void hr_counts_move_top(struct hr_counts *part, uint32_t count, struct hr_counts *sum)
{
    hr_counts_sort(part);
    for (uint32_t i = 0; i < part->count && i < count; i++) {
        const struct hr_count *one = &part->entries[i];
        struct hr_count *entry = hr_counts_entry(sum, one->id, (struct hr_span){one->label, one->label_bytes});
        if (entry != NULL) {
            entry->admitted += one->admitted;
            entry->denied += one->denied;
        }
    }
    hr_counts_clear(part);
}

static int compare_largest_first(const void *left, const void *right)
{
    const struct hr_count *a = left, *b = right;
    uint64_t of_a = a->admitted + a->denied, of_b = b->admitted + b->denied;
    return of_a != of_b ? (of_a < of_b) - (of_a > of_b) : (a->id.lo > b->id.lo) - (a->id.lo < b->id.lo);
}

void hr_counts_sort(struct hr_counts *counts)
{
    qsort(counts->entries, counts->count, sizeof(counts->entries[0]), compare_largest_first);
}

void hr_counts_clear(struct hr_counts *counts)
{
    counts->count = 0;
    memset(counts->index, 0, sizeof(counts->index));
}
