/* Units of time, and the bounds of every number that users can send or receive.
 *
 * There are two clocks, with distinct types so that they cannot be mixed up:
 *   hr_ns           monotonic nanoseconds, anchored to Unix time at start. Rates and windows use it.
 *   struct hr_wall  Unix time in nanoseconds by the machine's clock, which may step. Only calendar periods use it. */
#ifndef HR_BASE_UNITS_H
#define HR_BASE_UNITS_H

#include <stdint.h>

#include "base/minmax.h"

typedef int64_t hr_ns;

struct hr_wall {
    int64_t ns;
};

/* One instant on both clocks. It is passed in with each event; pure code never reads a clock. */
struct hr_now {
    hr_ns steady;
    struct hr_wall wall;
};

#define HR_NS_PER_US INT64_C(1000)
#define HR_NS_PER_MS INT64_C(1000000)
#define HR_NS_PER_S INT64_C(1000000000)
#define HR_S_PER_DAY INT64_C(86400)

/* Instants lie in [0, HR_TIME_NS_MAX]: 1970 to 2255. The room up to 2^63 holds any window end or lease expiry computed
 * from an instant, so those sums cannot overflow. */
#define HR_TIME_NS_MAX (INT64_C(9000000000) * HR_NS_PER_S)

/* The longest period of a rate and the longest ttl of a lease: 366 days. */
#define HR_PERIOD_NS_MAX (INT64_C(366) * HR_S_PER_DAY * HR_NS_PER_S)

/* The largest cost, burst, rate or quota, and the largest integer in any answer: 2^53 - 1, which every
 * JSON and MessagePack reader can hold. */
#define HR_COST_MAX ((UINT64_C(1) << 53) - 1)
#define HR_ANSWER_MAX ((INT64_C(1) << 53) - 1)

/* A wait that never ends: the request can never be admitted. */
#define HR_NEVER_MS INT64_C(-1)

static inline int64_t hr_clamp_time(int64_t ns)
{
    if (ns < 0) {
        return 0;
    }
    return ns > HR_TIME_NS_MAX ? HR_TIME_NS_MAX : ns;
}

/* The next multiple of `every` after now. Aligned timers fire together, so an idle node wakes less often. */
static inline hr_ns hr_next_beat(hr_ns now, hr_ns every)
{
    return (now / every + 1) * every;
}

/* Nanoseconds (0 or more) to milliseconds, rounded up. */
static inline int64_t hr_ms_ceil(int64_t ns)
{
    return ns / HR_NS_PER_MS + (ns % HR_NS_PER_MS != 0);
}

static inline bool hr_period_is_valid(uint64_t period_ns)
{
    return period_ns >= 1 && period_ns <= (uint64_t)HR_PERIOD_NS_MAX;
}

/* Subtracts down to 0 at most. Returns what was subtracted. */
static inline uint64_t hr_subtract(uint64_t *from, uint64_t amount)
{
    amount = hr_min(amount, *from);
    *from -= amount;
    return amount;
}

#endif
