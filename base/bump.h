/* Bump allocator: lays out aligned parts in memory that was handed in. With at = NULL it only measures, so the same
 * code computes a size and its layout. Nothing is freed. */
#ifndef HR_BASE_BUMP_H
#define HR_BASE_BUMP_H

#include <stddef.h>
#include <stdint.h>

struct hr_bump {
    uint8_t *at;  /* NULL: measure only */
    size_t taken; /* bytes so far, including padding */
};

/* Takes `count` objects of `bytes` each, aligned to a power of two. Returns NULL while measuring. Callers keep count x
 * bytes below 2^63. */
static inline void *hr_bump_take(struct hr_bump *bump, size_t count, size_t bytes, size_t align)
{
    size_t begin = (bump->taken + align - 1) & ~(align - 1);
    bump->taken = begin + count * bytes;
    return bump->at == NULL ? NULL : bump->at + begin;
}

#endif
