/* The transport's clock. nng 1.5.2 reads the wall clock for nng_clock, sleeps and timeouts, so a step back lengthens
 * every wait that is pending. The transport therefore measures time itself, and relies on no timer of nng's alone.
 *
 * Thread: any. */
#ifndef HR_GOSSIP_TRANSPORT_STEADY_CLOCK_H
#define HR_GOSSIP_TRANSPORT_STEADY_CLOCK_H

#include <stdint.h>
#include <time.h>

#include "base/units.h"

/* Milliseconds since the machine's start. */
static inline uint64_t hr_steady_ms(void)
{
    struct timespec now;
    (void)clock_gettime(CLOCK_MONOTONIC, &now); /* cannot fail on Linux */
    return (uint64_t)(now.tv_sec * HR_NS_PER_S + now.tv_nsec) / HR_NS_PER_MS;
}

#endif
