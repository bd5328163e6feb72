/* Live table: what the tables that operators change at run time have in common. These are the list edits and the
 * run-time overrides. Their entries merge in any order, and are divided by hash into segments. Replication
 * (gossip/sync/table_exchange.h), the store and backups work on segments, through this interface.
 *
 * Thread: any number of readers, or one writer. Pure. Memory: the caller's, zero-filled. */
#ifndef HR_LIMITER_SIGNAL_LIVE_TABLE_H
#define HR_LIMITER_SIGNAL_LIVE_TABLE_H

#include "base/le.h"
#include "base/units.h"

#define HR_LIVE_SEGMENTS 1024U
#define HR_LIVE_SEGMENT_BYTES_MAX (30U << 10) /* encoded */

struct hr_live_segment {
    uint32_t count;
    bool is_unsaved, is_unsent; /* is_unsaved: changed by any node; is_unsent: changed by this node */
    uint64_t checksum;          /* the XOR of its entries' checksums */
    int64_t due_at;             /* for the table's own use: no entry ends before this wall time */
};

struct hr_live_table;

struct hr_live_table_ops {
    uint32_t entry_bytes_max;
    /* Encodes a segment's entries. With only_unsent: those that this node has made since the last such call. */
    void (*write)(struct hr_live_table *table, uint32_t segment, bool only_unsent, struct hr_le_writer *out);
    /* Merges encoded entries. Returns false at a malformed one; those before it stay merged. */
    bool (*read)(struct hr_live_table *table, struct hr_span bytes, struct hr_wall now);
    /* Drops the entries that are over. NULL: time removes none. */
    void (*expire)(struct hr_live_table *table, struct hr_wall now);
};

/* The first member of each table. */
struct hr_live_table {
    const struct hr_live_table_ops *ops;
    struct hr_live_segment *segments;
    uint64_t dropped; /* merged entries that found no room */
    uint32_t count;   /* tombstones included */
    bool has_unsaved, has_unsent;
};

/* Adds an entry to the counts and its segment's checksum (step 1), or removes it from them (step -1). */
static inline void hr_live_table_account(struct hr_live_table *table, struct hr_live_segment *segment,
                                         uint64_t checksum, int step)
{
    table->count += (uint32_t)step;
    segment->count += (uint32_t)step;
    segment->checksum ^= checksum;
    segment->is_unsaved = table->has_unsaved = true;
}

#endif
