/* Id index: maps a 128-bit id to a slot number in the caller's table.
 *
 * Open addressing with linear probing, at most half full. Erasing shifts entries back, so there are no tombstones and
 * no rebuilds. The ids are keyed hashes, so an attacker cannot cause collisions.
 *
 * Thread: the caller's. Pure. Memory: handed in. Every call is O(1) on average. */
#ifndef HR_BASE_ID_INDEX_H
#define HR_BASE_ID_INDEX_H

#include <stdint.h>

#include "base/bump.h"
#include "base/hash.h"

#define HR_SLOT_NONE UINT32_MAX
#define HR_ID_INDEX_COUNT_MAX (UINT32_C(1) << 30)

struct hr_id_entry {
    struct hr_id128 id;
    uint64_t slot_plus_one; /* the slot + 1; 0: empty */
};

struct hr_id_index {
    struct hr_id_entry *entries;
    uint64_t mask; /* number of entries - 1 */
};

/* For up to count_max ids, 1 to HR_ID_INDEX_COUNT_MAX. The memory must be zero-filled. It is not touched here, so
 * unused pages cost nothing. */
void hr_id_index_init(struct hr_id_index *index, uint32_t count_max, struct hr_bump *bump);

void hr_id_index_clear(struct hr_id_index *index);

/* The slot, or HR_SLOT_NONE. */
uint32_t hr_id_index_find(const struct hr_id_index *index, struct hr_id128 id);

/* The id must be absent, and the index must hold fewer than count_max. */
void hr_id_index_insert(struct hr_id_index *index, struct hr_id128 id, uint32_t slot);

/* The id must be present. */
void hr_id_index_erase(struct hr_id_index *index, struct hr_id128 id);

#endif
