/* Marks: a live table (live_table.h) of numbers that only grow. Of two entries with one key the greater wins, so the
 * table needs no versions and no tombstones. limiter/memory/estimates.h gives the keys their meaning.
 *
 * Thread: any number of readers, or one writer. Pure. Memory: the caller's, zero-filled; a page is first written when
 * an entry needs it. */
#ifndef HR_LIMITER_SIGNAL_MARKS_H
#define HR_LIMITER_SIGNAL_MARKS_H

#include "base/bump.h"
#include "base/hash.h"
#include "limiter/signal/live_table.h"

#define HR_MARKS_SEGMENT_MAX 512U

/* Keys with this bit in key.hi are all in segment 0, so that they can be listed. */
#define HR_MARK_LISTED 1U

/* Encoded, little-endian: key 16, value 8. */
struct hr_mark {
    struct hr_id128 key;
    uint64_t value;  /* not 0 */
    uint32_t change; /* the low bits of `changes` before it was last raised */
    bool is_unsent;
};

struct hr_marks {
    struct hr_live_table table;
    struct hr_mark *all; /* HR_MARKS_SEGMENT_MAX for each segment, in no order */
    uint64_t changes;    /* since the start */
};

void hr_marks_init(struct hr_marks *marks, struct hr_bump *bump);

/* 0: there is no entry. */
uint64_t hr_marks_get(const struct hr_marks *marks, struct hr_id128 key);

/* Raises the key's entry to at least `value`, as this node's change. Without room it counts in table.dropped. */
void hr_marks_raise(struct hr_marks *marks, struct hr_id128 key, uint64_t value);

/* Sends the entries with a value in this range again, as if they were new. */
void hr_marks_resend(struct hr_marks *marks, uint64_t value_min, uint64_t value_max);

/* Encodes at least those entries of a segment that any node has raised since `changes` had that value. */
void hr_marks_write_since(const struct hr_marks *marks, uint32_t segment, uint64_t changes, struct hr_le_writer *out);

/* The entries with HR_MARK_LISTED. Raising an entry does not move any. */
static inline const struct hr_mark *hr_marks_listed(const struct hr_marks *marks, uint32_t *ret_count)
{
    *ret_count = marks->table.count == 0 ? 0 : marks->table.segments[0].count;
    return marks->all;
}

#endif
