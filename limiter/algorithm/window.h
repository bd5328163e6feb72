/* What fixed and sliding windows share: the number of a window that comes from another clock.
 *
 * A window keeps its number if the two clocks are less than a period apart, so that each window admits its limit once.
 * Here it may then be over already, or be *early*: one ahead of this clock. An early window counts as the current one
 * until its own end.
 *
 * Thread: any. Pure. */
#ifndef HR_LIMITER_ALGORITHM_WINDOW_H
#define HR_LIMITER_ALGORITHM_WINDOW_H

#include "base/minmax.h"
#include "limiter/algorithm/algorithm.h"

/* True for the window that `now` lies in, and for an early one. */
static inline bool hr_window_is_current(int64_t index, const struct hr_rule *rule, hr_ns now)
{
    int64_t present = now / (int64_t)rule->period_ns;
    return index == present || index - 1 == present;
}

/* The number here of a window that is current for its writer. If the numbers cannot be compared, it is the window that
 * `now` lies in. So it is for a counter with a usage record, whose totals follow this clock (loose/codec.h). */
static inline int64_t hr_window_restored(int64_t index, const struct hr_rule *rule, const struct hr_restoring *saved,
                                         hr_ns now)
{
    const int64_t period_ns = (int64_t)rule->period_ns, present = now / period_ns;
    bool keeps_number = saved->rule.period_ns == rule->period_ns && saved->snapshot->usage_bytes == 0 &&
                        hr_max(now - saved->old_now, saved->old_now - now) < period_ns;
    return keeps_number ? hr_min(index, present + 1) : present;
}

#endif
