/* Bits: a set of table indexes, as a bitmap.
 *
 * Thread: the owner's. Pure. Memory: handed in. */
#ifndef HR_BASE_BITS_H
#define HR_BASE_BITS_H

#include <stdint.h>
#include <string.h>

#include "base/bump.h"

#define HR_BITS_NONE UINT32_MAX

struct hr_bits {
    uint64_t *words;
    uint32_t word_count;
    uint32_t count; /* members */
    uint32_t at;    /* where the next search starts */
};

/* An empty set of indexes below `size`. */
static inline void hr_bits_init(struct hr_bits *bits, uint32_t size, struct hr_bump *bump)
{
    *bits = (struct hr_bits){.word_count = size / 64 + 1};
    bits->words = hr_bump_take(bump, bits->word_count, sizeof bits->words[0], 8);
    if (bits->words != NULL) {
        memset(bits->words, 0, bits->word_count * sizeof bits->words[0]);
    }
}

static inline bool hr_bits_has(const struct hr_bits *bits, uint32_t index)
{
    return (bits->words[index / 64] >> index % 64 & 1) != 0;
}

static inline void hr_bits_add(struct hr_bits *bits, uint32_t index)
{
    bits->count += !hr_bits_has(bits, index);
    bits->words[index / 64] |= UINT64_C(1) << index % 64;
}

static inline void hr_bits_remove(struct hr_bits *bits, uint32_t index)
{
    bits->count -= hr_bits_has(bits, index);
    bits->words[index / 64] &= ~(UINT64_C(1) << index % 64);
}

/* Returns a member, or HR_BITS_NONE. If the caller removes each, all members get their turn. */
static inline uint32_t hr_bits_next(struct hr_bits *bits)
{
    if (bits->count == 0) {
        return HR_BITS_NONE;
    }
    while (bits->words[bits->at] == 0) {
        bits->at = bits->at + 1 < bits->word_count ? bits->at + 1 : 0;
    }
    return bits->at * 64 + (uint32_t)__builtin_ctzll(bits->words[bits->at]);
}

/* Adds the members of another set of the same size. */
static inline void hr_bits_add_all(struct hr_bits *bits, const struct hr_bits *others)
{
    bits->count = 0;
    for (uint32_t i = 0; i < bits->word_count; i++) {
        bits->words[i] |= others->words[i];
        bits->count += (uint32_t)__builtin_popcountll(bits->words[i]);
    }
}

#endif
