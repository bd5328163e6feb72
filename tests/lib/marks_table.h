/* A table of marks on the heap, and what a limiter has noted for it. */
#ifndef HR_TESTS_LIB_MARKS_TABLE_H
#define HR_TESTS_LIB_MARKS_TABLE_H

#include <stdlib.h>

#include "limiter/memory/estimates.h"

/* Makes the table empty. Returns its memory, which the caller frees. */
static inline void *open_marks(struct hr_marks *marks)
{
    struct hr_bump bump = {0};
    hr_marks_init(marks, &bump);
    uint8_t *memory = calloc(1, bump.taken + 64);
    hr_marks_init(marks, &(struct hr_bump){.at = memory + (64 - (uintptr_t)memory % 64)});
    return memory;
}

/* Merges one segment into another table, as the exchange between two nodes does. */
static inline bool send_marks(struct hr_marks *from, struct hr_marks *to, uint32_t segment)
{
    static uint8_t bytes[HR_LIVE_SEGMENT_BYTES_MAX];
    struct hr_le_writer out = hr_le_writer_of(bytes, sizeof(bytes));
    from->table.ops->write(&from->table, segment, false, &out);
    return to->table.ops->read(&to->table, (struct hr_span){(const char *)bytes, out.used}, (struct hr_wall){0});
}

/* The worst class of the marks of single counters that are not committed yet. */
static inline enum hr_accuracy new_mark(const struct hr_estimates *estimates)
{
    if (estimates->new_lost.has_any) {
        return HR_ACCURACY_LOSS;
    }
    return estimates->new_brief.has_any ? HR_ACCURACY_BRIEF : HR_ACCURACY_EXACT;
}

/* Of what a regional counter has spent since that Unix second. */
static inline enum hr_accuracy accuracy_since(const struct hr_estimates *estimates, struct hr_id128 counter,
                                              int64_t from_s)
{
    return hr_estimates_accuracy(estimates, &(struct hr_figure){counter, false, HR_LOSS_UNFLUSHED, from_s, INT64_MAX});
}

#endif
