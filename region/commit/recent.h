/* Recent: a bounded map from pairs of numbers to small values, for detecting duplicates. When it is full, the oldest
 * entry is dropped. Most lookups miss, so there are many buckets and a miss rarely reads an entry.
 *
 * Thread: the caller's. Pure. Memory: handed in. Every call is O(1) on average. */
#ifndef HR_REGION_COMMIT_RECENT_H
#define HR_REGION_COMMIT_RECENT_H

#include <stdint.h>

#include "base/bump.h"

struct hr_recent_entry {
    uint64_t first, second;
    uint32_t chain; /* number of the next entry in the bucket; 0: none */
    uint8_t value;
};

struct hr_recent {
    struct hr_recent_entry *entries; /* a ring, numbered from 1 */
    uint32_t *buckets;
    uint32_t count_max, count, next; /* next: position of the next entry to be written */
    uint32_t bucket_mask;
};

/* count_max is a power of two. */
void hr_recent_init(struct hr_recent *recent, uint32_t count_max, struct hr_bump *bump);

bool hr_recent_find(const struct hr_recent *recent, uint64_t first, uint64_t second, uint8_t *ret_value);

/* A pair that is in the map already gets the new value. */
void hr_recent_add(struct hr_recent *recent, uint64_t first, uint64_t second, uint8_t value);

#endif
