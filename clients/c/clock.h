/* Clock: the monotonic time in which all deadlines of the library are given. */
#ifndef HR_CLIENTS_C_CLOCK_H
#define HR_CLIENTS_C_CLOCK_H

#include <stdint.h>
#include <time.h>

static inline int64_t hrc_now_ms(void)
{
    struct timespec now;
    (void)clock_gettime(CLOCK_MONOTONIC, &now); /* it cannot fail for this clock */
    return (int64_t)now.tv_sec * 1000 + now.tv_nsec / 1000000;
}

static inline struct timespec hrc_timespec(int64_t ms)
{
    return (struct timespec){.tv_sec = ms / 1000, .tv_nsec = ms % 1000 * 1000000};
}

static inline int64_t hrc_min(int64_t a, int64_t b)
{
    return a < b ? a : b;
}

#endif
