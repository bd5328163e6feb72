/* Times as the doors report them. */
#ifndef HR_NODE_DOOR_COMMON_SECONDS_H
#define HR_NODE_DOOR_COMMON_SECONDS_H

#include <stdint.h>

/* A time that is not negative in whole seconds, rounded up, as for Retry-After. */
static inline int64_t hr_seconds_up(int64_t ms)
{
    return ms / 1000 + (ms % 1000 != 0);
}

#endif
