/* Counts: admissions and denials by route or by counter during one interval, in a table of fixed size. The first to
 * come get the entries. What is frequent comes early, so a flood of distinct values displaces only rare ones.
 *
 * Thread: one at a time. Memory: the struct; zero-filled, it is empty. */
#ifndef HR_NODE_ADMIN_DASHBOARD_COUNTS_H
#define HR_NODE_ADMIN_DASHBOARD_COUNTS_H

#include "base/hash.h"
#include "base/span.h"

#define HR_COUNTS_MAX 512U
#define HR_COUNT_LABEL_BYTES_MAX 120U

struct hr_count {
    struct hr_id128 id; /* a keyed hash */
    uint64_t admitted, denied;
    uint32_t label_bytes;
    char label[HR_COUNT_LABEL_BYTES_MAX];
};

struct hr_counts {
    uint32_t count;
    uint16_t index[2 * HR_COUNTS_MAX]; /* open addressing: an entry's number and 1, or 0 */
    struct hr_count entries[HR_COUNTS_MAX];
};

/* The entry of that id, made if need be. A label that is too long is cut between characters, and ends in an ellipsis.
 * NULL: the table is full. */
struct hr_count *hr_counts_entry(struct hr_counts *counts, struct hr_id128 id, struct hr_span label);

/* Adds the `count` largest entries of `part` to `sum`, and empties `part`. */
void hr_counts_move_top(struct hr_counts *part, uint32_t count, struct hr_counts *sum);

/* Sorts the entries, the largest first. The table can then only be read or cleared. */
void hr_counts_sort(struct hr_counts *counts);

void hr_counts_clear(struct hr_counts *counts);

#endif
