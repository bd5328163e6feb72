/* Slots: allocates the indices of a fixed array, and lists those in use. The index freed last is reused first, and
 * memory is touched only as far as it is needed.
 *
 * Thread: the caller's. Pure. Memory: handed in. Every call is O(1). */
#ifndef HR_BASE_SLOTS_H
#define HR_BASE_SLOTS_H

#include "base/assert.h"
#include "base/bump.h"
#include "base/id_index.h"

struct hr_slots {
    uint32_t *order;     /* the `count` indices in use, unordered, and then the freed ones up to `fresh` */
    uint32_t *positions; /* in `order`, by index */
    uint32_t count, fresh, count_max;
};

static inline void hr_slots_init(struct hr_slots *slots, uint32_t count_max, struct hr_bump *bump)
{
    *slots = (struct hr_slots){.count_max = count_max};
    slots->order = hr_bump_take(bump, count_max, sizeof(uint32_t), 64);
    slots->positions = hr_bump_take(bump, count_max, sizeof(uint32_t), 64);
}

/* HR_SLOT_NONE: all are in use. */
static inline uint32_t hr_slots_take(struct hr_slots *slots)
{
    if (slots->count == slots->count_max) {
        return HR_SLOT_NONE;
    }
    if (slots->count == slots->fresh) {
        slots->order[slots->count] = slots->fresh++;
    }
    uint32_t index = slots->order[slots->count];
    slots->positions[index] = slots->count++;
    return index;
}

/* The last index in use fills the gap, so a loop that frees slots must run backwards. */
static inline void hr_slots_free(struct hr_slots *slots, uint32_t index)
{
    uint32_t position = slots->positions[index];
    hr_assert(position < slots->count && slots->order[position] == index);
    uint32_t last = slots->order[--slots->count];
    slots->order[position] = last;
    slots->positions[last] = position;
    slots->order[slots->count] = index;
}

#endif
