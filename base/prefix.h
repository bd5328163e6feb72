/* Compares bytes a word at a time. Thread: any. Pure. */
#ifndef HR_BASE_PREFIX_H
#define HR_BASE_PREFIX_H

#include "base/load.h"

/* The length of the common prefix, up to `most`. */
static inline uint32_t hr_common_prefix(const char *a, const char *b, uint32_t most)
{
    uint32_t same = 0;
    for (; most - same >= 8; same += 8) {
        uint64_t differs = hr_load64(a + same) ^ hr_load64(b + same);
        if (differs != 0) {
            return same + (uint32_t)__builtin_ctzll(differs) / 8;
        }
    }
    while (same < most && a[same] == b[same]) {
        same++;
    }
    return same;
}

#endif
