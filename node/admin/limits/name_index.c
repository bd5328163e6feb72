#include <stdlib.h>
#include <string.h>

#include "base/hash.h"
#include "node/admin/limits/limits.h"

struct hr_name_slot {
    struct hr_span name;
    const void *item; /* NULL: the slot is free */
};

bool hr_name_index_make(struct hr_name_index *index, size_t count)
{
    index->mask = 1;
    while (index->mask < 2 * count) {
        index->mask = index->mask * 2 + 1;
    }
    index->slots = calloc(index->mask + 1, sizeof(*index->slots));
    return index->slots != NULL;
}

bool hr_name_index_of_limits(struct hr_name_index *index, const struct hr_limit *limits, uint32_t count)
{
    bool is_made = hr_name_index_make(index, count);
    for (uint32_t i = 0; is_made && i < count; i++) {
        hr_name_index_add(index, limits[i].name, &limits[i]);
    }
    return is_made;
}

bool hr_name_index_copy(struct hr_name_index *index, const struct hr_name_index *from)
{
    size_t bytes = (from->mask + 1) * sizeof(*from->slots);
    *index = (struct hr_name_index){from->mask, malloc(bytes)};
    return index->slots != NULL && memcpy(index->slots, from->slots, bytes) != NULL;
}

static struct hr_name_slot *slot_of(const struct hr_name_index *index, struct hr_span name)
{
    size_t at = hr_plain_hash(name.at, name.bytes, 0) & index->mask;
    while (index->slots[at].item != NULL && !hr_span_equal(index->slots[at].name, name)) {
        at = (at + 1) & index->mask;
    }
    return &index->slots[at];
}

void hr_name_index_add(struct hr_name_index *index, struct hr_span name, const void *item)
{
    *slot_of(index, name) = (struct hr_name_slot){name, item};
}

void hr_name_index_clear(struct hr_name_index *index)
{
    memset(index->slots, 0, (index->mask + 1) * sizeof(*index->slots));
}

const void *hr_name_index_find(const struct hr_name_index *index, struct hr_span name)
{
    return slot_of(index, name)->item;
}
