#include "base/id_index.h"

#include <string.h>

#include "base/assert.h"

void hr_id_index_init(struct hr_id_index *index, uint32_t count_max, struct hr_bump *bump)
{
    uint64_t entries = 2;
    while (entries < (uint64_t)count_max * 2) {
        entries *= 2;
    }
    index->mask = entries - 1;
    index->entries = hr_bump_take(bump, entries, sizeof(struct hr_id_entry), alignof(struct hr_id_entry));
}

void hr_id_index_clear(struct hr_id_index *index)
{
    memset(index->entries, 0, (index->mask + 1) * sizeof(struct hr_id_entry));
}

/* The entry of the id, or the empty entry where it would go. */
static struct hr_id_entry *entry_of(const struct hr_id_index *index, struct hr_id128 id)
{
    uint64_t at = id.lo & index->mask;
    while (index->entries[at].slot_plus_one != 0 && !hr_id128_equal(index->entries[at].id, id)) {
        at = (at + 1) & index->mask;
    }
    return &index->entries[at];
}

uint32_t hr_id_index_find(const struct hr_id_index *index, struct hr_id128 id)
{
    return (uint32_t)entry_of(index, id)->slot_plus_one - 1U; /* an empty entry gives HR_SLOT_NONE */
}

void hr_id_index_insert(struct hr_id_index *index, struct hr_id128 id, uint32_t slot)
{
    hr_assert(slot != HR_SLOT_NONE);
    hr_assert(hr_id_index_find(index, id) == HR_SLOT_NONE);
    *entry_of(index, id) = (struct hr_id_entry){id, slot + UINT64_C(1)};
}

void hr_id_index_erase(struct hr_id_index *index, struct hr_id128 id)
{
    hr_assert(hr_id_index_find(index, id) != HR_SLOT_NONE);
    struct hr_id_entry *entries = index->entries;
    uint64_t hole = (uint64_t)(entry_of(index, id) - entries);
    for (uint64_t at = (hole + 1) & index->mask; entries[at].slot_plus_one != 0; at = (at + 1) & index->mask) {
        uint64_t from_home = (at - (entries[at].id.lo & index->mask)) & index->mask;
        uint64_t from_hole = (at - hole) & index->mask;
        if (from_home >= from_hole) { /* its probe sequence crosses the hole */
            entries[hole] = entries[at];
            hole = at;
        }
    }
    entries[hole].slot_plus_one = 0;
}
