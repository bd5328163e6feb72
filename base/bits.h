/* Bits: some of the places of a table, as a bit for each. Which of them is next is found 64 at a time.
 *
 * Thread: the owner's. Pure. Memory: handed in. */
#ifndef HR_BASE_BITS_H
#define HR_BASE_BITS_H

#include <stdbool.h>
#include <stdint.h>
#include <string.h>

#include "base/bump.h"

#define HR_BITS_NONE UINT32_MAX

struct hr_bits {
    uint64_t *words;
    uint32_t word_count;
    uint32_t count; /* that are in */
    uint32_t at;    /* the word that is looked at next */
};

/* Of a table of `size` places; none is in. */
static inline void hr_bits_init(struct hr_bits *bits, uint32_t size, struct hr_bump *bump)
{
    *bits = (struct hr_bits){.word_count = size / 64 + 1};
    bits->words = hr_bump_take(bump, bits->word_count, sizeof bits->words[0], 8);
    if (bits->words != NULL) {
        memset(bits->words, 0, bits->word_count * sizeof bits->words[0]);
    }
}

static inline bool hr_bits_has(const struct hr_bits *bits, uint32_t place)
{
    return (bits->words[place / 64] >> place % 64 & 1) != 0;
}

static inline void hr_bits_add(struct hr_bits *bits, uint32_t place)
{
    bits->count += !hr_bits_has(bits, place);
    bits->words[place / 64] |= UINT64_C(1) << place % 64;
}

static inline void hr_bits_remove(struct hr_bits *bits, uint32_t place)
{
    bits->count -= hr_bits_has(bits, place);
    bits->words[place / 64] &= ~(UINT64_C(1) << place % 64);
}

/* One that is in, each in its turn as long as they are removed; HR_BITS_NONE: there is none. */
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

/* Adds all that are in the other, which is of the same table. */
static inline void hr_bits_add_all(struct hr_bits *bits, const struct hr_bits *others)
{
    bits->count = 0;
    for (uint32_t i = 0; i < bits->word_count; i++) {
        bits->words[i] |= others->words[i];
        bits->count += (uint32_t)__builtin_popcountll(bits->words[i]);
    }
}

#endif
