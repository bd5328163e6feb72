/* Sliding window: the previous window is weighted by its overlap with the last P. If e is the time since the current
 * window began, a cost c fits if previous x (P - e) + (current + c) x P <= N x P. Each product is below 2^108. Without
 * takes the left side never grows, so a cost that fits keeps fitting. */
#include "base/defect.h"
#include "base/minmax.h"
#include "limiter/algorithm/window.h"
#include "limiter/persist/packing.h"

/* Negative for an early window. */
static int64_t elapsed_ns(const struct hr_sliding_window *window, const struct hr_rule *rule, hr_ns now)
{
    const int64_t period_ns = (int64_t)rule->period_ns;
    return now % period_ns - (window->index > now / period_ns ? period_ns : 0);
}

static void slide(struct hr_sliding_window *window, const struct hr_rule *rule, hr_ns now)
{
    int64_t index = now / (int64_t)rule->period_ns;
    if (hr_window_is_current(window->index, rule, now)) {
        return;
    }
    uint64_t previous = index == window->index + 1 ? window->current : 0;
    *window = (struct hr_sliding_window){.index = index, .previous = previous};
}

/* The weighted count of both windows, in units of 1/P. */
static struct hr_u128 weight(const struct hr_sliding_window *window, const struct hr_rule *rule, hr_ns now)
{
    uint64_t faded_ns = (uint64_t)hr_max(elapsed_ns(window, rule, now), (int64_t)0);
    struct hr_u128 previous = hr_u128_mul(window->previous, rule->period_ns - faded_ns);
    return hr_u128_add(previous, hr_u128_mul(window->current, rule->period_ns));
}

/* The smallest e in [0, P] with previous x (P - e) <= room x P. */
static int64_t least_elapsed_ns(uint64_t previous, uint64_t room, uint64_t period_ns)
{
    if (previous <= room) {
        return 0;
    }
    struct hr_u128 covered_max = hr_u128_div(hr_u128_mul(room, period_ns), previous);
    return (int64_t)(period_ns - covered_max.lo); /* room < previous, so covered_max < P fits 64 bits */
}

/* If the period changes, the weighted count is rounded up and charged to the current window. */
static void restate(struct hr_sliding_window *window, const struct hr_rule *from, const struct hr_rule *to, hr_ns now)
{
    slide(window, from, now);
    if (from->period_ns == to->period_ns) {
        return;
    }
    struct hr_u128 weighted = hr_u128_div_ceil(weight(window, from, now), from->period_ns);
    *window = (struct hr_sliding_window){
        .index = now / (int64_t)to->period_ns,
        .current = hr_u128_saturate(weighted, HR_COST_MAX),
    };
}

static void advance(union hr_state *state, const struct hr_rule *rule, const struct hr_context *context)
{
    slide(&state->sliding_window, rule, context->now.steady);
    if (hr_defect(WINDOW_FORGETS)) {
        state->sliding_window.previous = 0;
    }
}

static uint64_t spent(const union hr_state *state, const struct hr_rule *rule, const struct hr_context *context)
{
    struct hr_u128 both = weight(&state->sliding_window, rule, context->now.steady);
    return hr_u128_saturate(hr_u128_div_ceil(both, rule->period_ns), HR_COST_MAX);
}

static void take(union hr_state *state, const struct hr_rule *rule, uint64_t cost, struct hr_grant grant,
                 const struct hr_context *context)
{
    state->sliding_window.current += cost;
}

static void give_back(union hr_state *state, const struct hr_rule *rule, uint64_t cost,
                      const struct hr_context *context)
{
    cost -= hr_subtract(&state->sliding_window.current, cost);
    hr_subtract(&state->sliding_window.previous, cost);
}

static void backdate(union hr_state *state, const struct hr_rule *rule, uint64_t cost, hr_ns at,
                     const struct hr_context *context)
{
    struct hr_sliding_window *window = &state->sliding_window;
    const int64_t period_ns = (int64_t)rule->period_ns;
    if (at / period_ns < context->now.steady / period_ns) { /* an early window includes the present one */
        window->previous = hr_min(window->previous + hr_subtract(&window->current, cost), HR_COST_MAX);
    }
}

static int64_t retry_ms(const union hr_state *state, const struct hr_rule *rule, uint64_t cost,
                        const struct hr_context *context)
{
    const struct hr_sliding_window *window = &state->sliding_window;
    uint64_t room = rule->capacity - cost;
    int64_t elapsed = elapsed_ns(window, rule, context->now.steady);
    if (window->current <= room) { /* the cost fits by the end of this window */
        return hr_ms_ceil(least_elapsed_ns(window->previous, room - window->current, rule->period_ns) - elapsed);
    }
    int64_t this_window = (int64_t)rule->period_ns - elapsed;
    return hr_ms_ceil(this_window + least_elapsed_ns(window->current, room, rule->period_ns));
}

static int64_t reset_ms(const union hr_state *state, const struct hr_rule *rule, const struct hr_context *context)
{
    int64_t this_window = (int64_t)rule->period_ns - elapsed_ns(&state->sliding_window, rule, context->now.steady);
    return hr_ms_ceil(state->sliding_window.current == 0 ? this_window : this_window + (int64_t)rule->period_ns);
}

static void adopt(union hr_state *state, const struct hr_rule *from, const struct hr_rule *to, int64_t to_period,
                  const struct hr_context *context)
{
    restate(&state->sliding_window, from, to, context->now.steady);
}

static void mark(const union hr_state *state, const struct hr_rule *rule, struct hr_taken *taken)
{
    taken->mark = state->sliding_window.index;
}

static bool undo(union hr_state *state, const struct hr_rule *rule, const struct hr_taken *taken,
                 const struct hr_context *context)
{
    struct hr_sliding_window *window = &state->sliding_window;
    if (window->index == taken->mark) {
        return hr_subtract(&window->current, taken->cost) > 0;
    }
    return window->index == taken->mark + 1 && hr_subtract(&window->previous, taken->cost) > 0;
}

static void save(const union hr_state *state, const struct hr_rule *rule, const struct hr_context *context,
                 struct hr_counter_snapshot *snapshot)
{
    const struct hr_sliding_window *window = &state->sliding_window;
    const struct hr_saved_sliding_window saved = {
        .index = window->index, .previous = window->previous, .current = window->current};
    hr_saved_sliding_window_pack(saved, snapshot);
}

static bool is_valid(const struct hr_counter_snapshot *snapshot)
{
    const struct hr_saved_sliding_window saved = hr_saved_sliding_window_unpack(snapshot);
    return hr_period_is_valid(snapshot->period_ns) && saved.index >= 0 && saved.index <= HR_TIME_NS_MAX &&
           saved.previous <= HR_COST_MAX && saved.current <= HR_COST_MAX;
}

static void restore(union hr_state *state, const struct hr_rule *rule, const struct hr_restoring *restoring,
                    const struct hr_context *context)
{
    const struct hr_saved_sliding_window saved = hr_saved_sliding_window_unpack(restoring->snapshot);
    state->sliding_window = (struct hr_sliding_window){saved.index, saved.previous, saved.current};
    restate(&state->sliding_window, &restoring->rule, rule, restoring->old_now);
    state->sliding_window.index = hr_window_restored(state->sliding_window.index, rule, restoring, context->now.steady);
}

const struct hr_algorithm_ops hr_sliding_window_ops = {.allocation = HR_ALLOCATION_GUARD,
                                                       .advance = advance,
                                                       .spent = spent,
                                                       .take = take,
                                                       .give_back = give_back,
                                                       .backdate = backdate,
                                                       .retry_ms = retry_ms,
                                                       .reset_ms = reset_ms,
                                                       .adopt = adopt,
                                                       .mark = mark,
                                                       .undo = undo,
                                                       .save = save,
                                                       .is_valid = is_valid,
                                                       .restore = restore};
