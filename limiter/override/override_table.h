/* Override table: the amounts that overrides.set has given to single counters (docs/internals/adr/0048).
 *
 * Of two entries for one counter, the one with the greater version wins. A deleted or expired entry stays as a
 * tombstone, so that neither a node that was away nor a backup can bring an earlier one back. Only a full segment drops
 * an entry: the one that ends first. That choice needs no clock, so all nodes make it alike.
 *
 * Thread: any number of readers, or one writer. Pure. Memory: the caller's, zero-filled; a page is first written when
 * an entry needs it. */
#ifndef HR_LIMITER_OVERRIDE_OVERRIDE_TABLE_H
#define HR_LIMITER_OVERRIDE_OVERRIDE_TABLE_H

#include <assert.h>

#include "base/bump.h"
#include "base/err.h"
#include "limiter/signal/live_table.h"

#define HR_OVERRIDE_TABLE_MAX 150000 /* entries that have not ended */
#define HR_OVERRIDE_SEGMENT_MAX 256U /* so a full table still has room for over 100,000 tombstones */
#define HR_OVERRIDE_NOTE_BYTES_MAX 64
#define HR_OVERRIDE_FOREVER INT64_MAX

/* Encoded, little-endian: id 16, amount 8, ends at 8, limit 8, version 8, shape 4, deleted 1, note's length 1, note. */
struct hr_override_entry {
    struct hr_id128 id; /* of the counter */
    uint64_t amount;    /* 0 to HR_COST_MAX */
    int64_t ends_at;    /* wall clock, ns: the end of its ttl, or the time of the deletion */
    uint64_t limit;     /* the limit_id.lo of the limit's name (policy/version.h) */
    uint64_t version;   /* the writer's wall clock, raised above the version that it replaced */
    uint32_t shape;     /* of the limit's key when it was set */
    bool is_deleted, is_unsent;
    uint8_t note_bytes;
    char note[HR_OVERRIDE_NOTE_BYTES_MAX]; /* a valid attribute value */
    uint8_t padding[9];                    /* in the table, all that a lookup reads is then in one cache line */
};
static_assert(sizeof(struct hr_override_entry) == 128, "entries begin at cache lines");

struct hr_override_index;

struct hr_override_table {
    struct hr_live_table table;
    struct hr_override_entry *all; /* HR_OVERRIDE_SEGMENT_MAX for each segment, in no order */
    struct hr_override_index *indexes;
    uint16_t *current_counts; /* of each segment; valid until its due_at */
    uint64_t limits[16];      /* a bit for each limit that has had an entry, by hash */
};

void hr_override_table_init(struct hr_override_table *overrides, struct hr_bump *bump);

/* Only id.lo is spread evenly: shard_by replaces the first bits of id.hi. */
static inline uint32_t hr_override_segment_of(struct hr_id128 id)
{
    return (uint32_t)(id.lo / (UINT64_MAX / HR_LIVE_SEGMENTS + 1));
}

static inline bool hr_override_is_current(const struct hr_override_entry *entry, struct hr_wall now)
{
    return !entry->is_deleted && now.ns < entry->ends_at;
}

/* False if the limit surely has no entry. Its counters then need no lookup. */
static inline bool hr_override_table_may_have(const struct hr_override_table *overrides, uint64_t limit)
{
    return (overrides->limits[limit / 64 % 16] >> (limit % 64) & 1) != 0;
}

/* NULL: the counter has no current entry. */
const struct hr_override_entry *hr_override_table_find(const struct hr_override_table *overrides, struct hr_id128 id,
                                                       struct hr_wall now);

/* The number of current entries. O(segments), plus the size of the segments that have changed. */
uint32_t hr_override_table_count(struct hr_override_table *overrides, struct hr_wall now);

/* Writes entries in their order, as this node's changes, and gives them versions. HR_E_FULL: more than
 * HR_OVERRIDE_TABLE_MAX would be current; nothing was changed. */
HR_MUST enum hr_err hr_override_table_set(struct hr_override_table *overrides, const struct hr_override_entry *entries,
                                          uint32_t count, struct hr_wall now);

/* False: the counter had no current entry here. It gets a tombstone anyway, because one may be on its way. */
bool hr_override_table_delete(struct hr_override_table *overrides, struct hr_id128 id, struct hr_wall now);

/* A page of the current entries, in an order that is the same on every node. */
struct hr_override_page {
    const struct hr_id128 *after; /* NULL: from the first */
    uint64_t limit;               /* 0: of all limits */
    uint32_t count_max;
};

/* Returns how many entries it has put into ret_entries. They are valid until the table changes. */
uint32_t hr_override_table_list(const struct hr_override_table *overrides, struct hr_override_page page,
                                struct hr_wall now, const struct hr_override_entry **ret_entries);

#endif
