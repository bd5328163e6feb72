/* What other files need to know of fixed and sliding windows.
 *
 * A clock window that comes from another clock keeps its number if the two clocks are less than a period apart, so
 * that each window admits its limit once. Here it may then be over already, or be *early*: one ahead of this clock. An
 * early window counts as the current one until its own end.
 *
 * Thread: any. Pure. */
#ifndef HR_LIMITER_ALGORITHM_WINDOW_H
#define HR_LIMITER_ALGORITHM_WINDOW_H

#include "base/minmax.h"
#include "limiter/algorithm/algorithm.h"
#include "limiter/persist/packing.h"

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

/* --- fixed windows from first use --- */

static inline bool hr_rule_is_first_use(const struct hr_rule *rule)
{
    return rule->starts == HR_STARTS_FIRST_USE;
}

static inline enum hr_window_start hr_window_saved_starts(const struct hr_counter_snapshot *snapshot)
{
    const bool is_first_use =
        snapshot->algorithm == HR_FIXED_WINDOW && hr_saved_fixed_window_unpack(snapshot).left_ns != 0;
    return is_first_use ? HR_STARTS_FIRST_USE : HR_STARTS_CLOCK;
}

/* True if the units that were just taken have opened a first-use window. */
static inline bool hr_window_was_opened_by(const union hr_state *state, const struct hr_rule *rule, uint64_t units)
{
    return hr_rule_is_first_use(rule) && state->fixed_window.used <= units;
}

/* True if a first-use window was open at the time `at`. The request that opened it may seem to precede it, since
 * ages are rounded and a move delays the window. A margin of 1 % of the period, at most 100 ms, covers that.
 */
static inline bool hr_window_includes(const union hr_state *state, const struct hr_rule *rule, hr_ns at)
{
    const hr_ns margin = hr_min((hr_ns)rule->period_ns / 100, 100 * HR_NS_PER_MS);
    return state->fixed_window.used > 0 && at > state->fixed_window.opened_at - hr_max(margin, HR_NS_PER_MS);
}

/* Two owners have each opened a window for one key. The earlier one began with the first use. */
static inline void hr_window_merge_start(union hr_state *state, const union hr_state *theirs,
                                         const struct hr_rule *rule)
{
    if (hr_rule_is_first_use(rule) && theirs->fixed_window.used > 0 &&
        theirs->fixed_window.opened_at < state->fixed_window.opened_at) {
        state->fixed_window.index = theirs->fixed_window.index;
        state->fixed_window.opened_at = theirs->fixed_window.opened_at;
    }
}

#endif
