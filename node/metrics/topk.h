/* Top-k: finds the most requested counters in fixed memory, without storing keys. An entry has the counter's id, which
 * is a keyed hash. A caller that knows a key can find its entry by the same hash.
 *
 * Space-Saving (Metwally, Agrawal, El Abbadi 2005): a new id replaces the entry with the lowest count, and inherits
 * that count as its possible error. All counts are halved every HR_TOPK_HALF_LIFE_NS, so the list shows recent traffic.
 * Compared with exact counts that are halved at the same moments, rounding down, every id always satisfies:
 *
 *   count - error <= exact <= count       if it is listed
 *   exact <= total / capacity             if it is not listed
 *
 * Each counter is counted only by the shard that decides it, so the lists of several shards are merged by sorting.
 *
 * Thread: the caller's. Pure. Memory: handed in, 122 to 172 bytes per entry. */
#ifndef HR_NODE_METRICS_TOPK_H
#define HR_NODE_METRICS_TOPK_H

#include <stdint.h>

#include "base/bump.h"
#include "base/hash.h"
#include "base/id_index.h"
#include "base/units.h"

#define HR_TOPK_CAPACITY_MAX 65536
#define HR_TOPK_HALF_LIFE_NS (10 * HR_NS_PER_S)

struct hr_topk_entry {
    struct hr_id128 id;
    uint64_t count;  /* requests, an upper bound */
    uint64_t error;  /* by how much count may be too high */
    uint64_t denied; /* denials seen while it was listed: a lower bound */
    uint32_t limit;  /* from the last hr_topk_add */
    uint32_t heap_at;
};

/* A heap node: a slot and a copy of its count, so that comparisons do not touch the entries. */
struct hr_topk_place {
    uint64_t count;
    uint32_t slot;
};

struct hr_topk {
    struct hr_topk_entry *entries; /* indexed by slot */
    struct hr_topk_place *heap;    /* min-heap of the slots in use, followed by the unused ones */
    struct hr_id_index index;
    uint32_t capacity, count;
    uint64_t total; /* the sum of all counts */
    hr_ns halved_at;
};

/* capacity: 1 to HR_TOPK_CAPACITY_MAX. */
void hr_topk_init(struct hr_topk *topk, uint32_t capacity, hr_ns now, struct hr_bump *bump);

/* Drops all entries. Call it when the limits' indexes change. */
void hr_topk_clear(struct hr_topk *topk);

/* Counts one request for the counter. O(log capacity) at worst. */
void hr_topk_add(struct hr_topk *topk, struct hr_id128 id, uint32_t limit, bool is_denied);

/* Applies the halvings that are due. Call it periodically, before add or list. */
void hr_topk_tick(struct hr_topk *topk, hr_ns now);

/* Merges this sketch's entries into the `listed` sorted entries from other sketches, keeping the top count_max. The
 * order is by descending count, then by id. Returns the new length. */
uint32_t hr_topk_list(const struct hr_topk *topk, uint32_t count_max, uint32_t listed, struct hr_topk_entry *entries);

#endif
