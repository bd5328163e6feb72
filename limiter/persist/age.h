/* Age: the time from when a counter or lease was saved until it arrives here.
 *
 * Only the reader that a record came through can know it: the store, the stream from another node, or the reader of a
 * backup. All other code passes it on. tests/lint/check_ages.sh lists the files that may call hr_age_measured, and
 * hr_age_ns rejects an age that was left out of an initializer. Thread: any. Pure. */
#ifndef HR_LIMITER_PERSIST_AGE_H
#define HR_LIMITER_PERSIST_AGE_H

#include "base/assert.h"
#include "base/units.h"

struct hr_age {
    hr_ns measured_ns;
    bool is_measured;
};

static inline struct hr_age hr_age_measured(int64_t ns)
{
    return (struct hr_age){hr_clamp_time(ns), true};
}

/* In [0, HR_TIME_NS_MAX]. */
static inline hr_ns hr_age_ns(struct hr_age age)
{
    hr_assert(age.is_measured);
    return age.measured_ns;
}

#endif
