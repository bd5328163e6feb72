/* Fixed window: N in each window of length P, on the steady clock.
 *
 * A clock window is [kP, (k+1)P) of Unix time. A first-use window is open exactly while it has units: the first of
 * them opens it, and an empty counter has none. Its snapshot has the time that is left, so no clocks need to agree. */
#include "base/assert.h"
#include "base/defect.h"
#include "limiter/algorithm/window.h"
#include "limiter/persist/packing.h"

static int64_t index_at(const struct hr_rule *rule, hr_ns now)
{
    return now / (int64_t)rule->period_ns;
}

/* The window that has `used` units and includes the time `at`. A first-use window begins then. */
static struct hr_fixed_window window_at(const struct hr_rule *rule, hr_ns at, uint64_t used)
{
    return (struct hr_fixed_window){index_at(rule, hr_max(at, (hr_ns)0)), used, hr_rule_is_first_use(rule) ? at : 0};
}

static hr_ns start_of(const struct hr_fixed_window *window, const struct hr_rule *rule)
{
    return hr_rule_is_first_use(rule) ? window->opened_at : window->index * (int64_t)rule->period_ns;
}

static hr_ns left_ns(const struct hr_fixed_window *window, const struct hr_rule *rule, hr_ns now)
{
    return (int64_t)rule->period_ns - (now - start_of(window, rule));
}

static bool is_current(const struct hr_fixed_window *window, const struct hr_rule *rule, hr_ns now)
{
    return hr_rule_is_first_use(rule) ? window->used > 0 && left_ns(window, rule, now) > 0
                                      : hr_window_is_current(window->index, rule, now);
}

static void advance(union hr_state *state, const struct hr_rule *rule, const struct hr_context *context)
{
    if (!is_current(&state->fixed_window, rule, context->now.steady)) {
        state->fixed_window = window_at(rule, context->now.steady, 0);
    }
}

static uint64_t spent(const union hr_state *state, const struct hr_rule *rule, const struct hr_context *context)
{
    return state->fixed_window.used;
}

static void take(union hr_state *state, const struct hr_rule *rule, uint64_t cost, struct hr_grant grant,
                 const struct hr_context *context)
{
    if (hr_rule_is_first_use(rule)) {
        advance(state, rule, context);
    }
    state->fixed_window.used += cost;
}

static void give_back(union hr_state *state, const struct hr_rule *rule, uint64_t cost,
                      const struct hr_context *context)
{
    hr_subtract(&state->fixed_window.used, cost);
}

static int64_t reset_ms(const union hr_state *state, const struct hr_rule *rule, const struct hr_context *context)
{
    return hr_ms_ceil(left_ns(&state->fixed_window, rule, context->now.steady));
}

/* A window that was open before keeps its end, or a charge that is late enough could end it at once. */
static void backdate(union hr_state *state, const struct hr_rule *rule, uint64_t cost, hr_ns at,
                     const struct hr_context *context)
{
    if (hr_window_was_opened_by(state, rule, cost)) {
        state->fixed_window = window_at(rule, at, cost);
    }
}

/* The window under `to` for the units of one that has `left` to run. By the clock, that is the present one. From first
 * use it keeps its start, unless a shorter period would end it before both its old end and a period from now. */
static struct hr_fixed_window converted(uint64_t used, hr_ns left, const struct hr_rule *from, const struct hr_rule *to,
                                        hr_ns now)
{
    const hr_ns start = now + left - (hr_ns)hr_min(from->period_ns, to->period_ns);
    return window_at(to, hr_rule_is_first_use(to) ? hr_min(start, now) : now, used);
}

/* The units of the old window stay charged in the new one. */
static void adopt(union hr_state *state, const struct hr_rule *from, const struct hr_rule *to, int64_t to_period,
                  const struct hr_context *context)
{
    struct hr_fixed_window *window = &state->fixed_window;
    advance(state, from, context);
    if (from->period_ns != to->period_ns || from->starts != to->starts) {
        *window = converted(window->used, left_ns(window, from, context->now.steady), from, to, context->now.steady);
    }
}

static int64_t mark_of(const struct hr_fixed_window *window, const struct hr_rule *rule)
{
    return hr_rule_is_first_use(rule) ? window->opened_at : window->index;
}

static void mark(const union hr_state *state, const struct hr_rule *rule, struct hr_taken *taken)
{
    taken->mark = mark_of(&state->fixed_window, rule);
}

static bool undo(union hr_state *state, const struct hr_rule *rule, const struct hr_taken *taken,
                 const struct hr_context *context)
{
    return mark_of(&state->fixed_window, rule) == taken->mark &&
           hr_subtract(&state->fixed_window.used, taken->cost) > 0;
}

static void save(const union hr_state *state, const struct hr_rule *rule, const struct hr_context *context,
                 struct hr_counter_snapshot *snapshot)
{
    const struct hr_fixed_window *window = &state->fixed_window;
    struct hr_saved_fixed_window saved = {.index = window->index, .used = window->used};
    if (hr_rule_is_first_use(rule)) {
        const hr_ns left = left_ns(window, rule, context->now.steady);
        hr_assert(left > 0 && left <= (hr_ns)rule->period_ns);
        saved.index = index_at(rule, context->now.steady);
        saved.left_ns = (uint64_t)left;
    }
    hr_saved_fixed_window_pack(saved, snapshot);
}

static bool is_valid(const struct hr_counter_snapshot *snapshot)
{
    const struct hr_saved_fixed_window saved = hr_saved_fixed_window_unpack(snapshot);
    return hr_period_is_valid(snapshot->period_ns) && saved.index >= 0 && saved.index <= HR_TIME_NS_MAX &&
           saved.used <= HR_COST_MAX && saved.left_ns <= snapshot->period_ns;
}

/* The time that a saved window has left now; 0 or less if it is over. */
static hr_ns saved_left_ns(const struct hr_restoring *restoring)
{
    const struct hr_saved_fixed_window saved = hr_saved_fixed_window_unpack(restoring->snapshot);
    const struct hr_fixed_window window = {.index = saved.index};
    const hr_ns old_now = restoring->old_now;
    if (hr_defect(FIRST_USE_ALIGNED) && hr_window_saved_starts(restoring->snapshot) == HR_STARTS_FIRST_USE) {
        return (saved.index + 1) * (hr_ns)restoring->rule.period_ns - old_now;
    }
    if (hr_window_saved_starts(restoring->snapshot) == HR_STARTS_FIRST_USE) {
        return (hr_ns)saved.left_ns - (old_now - hr_clamp_time(restoring->snapshot->saved_at));
    }
    return is_current(&window, &restoring->rule, old_now) ? left_ns(&window, &restoring->rule, old_now) : 0;
}

static void restore(union hr_state *state, const struct hr_rule *rule, const struct hr_restoring *restoring,
                    const struct hr_context *context)
{
    const struct hr_saved_fixed_window saved = hr_saved_fixed_window_unpack(restoring->snapshot);
    const hr_ns now = context->now.steady, left = saved_left_ns(restoring);
    if (saved.used == 0 || left <= 0) {
        state->fixed_window = window_at(rule, now, 0);
    } else if (hr_rule_is_first_use(rule) || hr_window_saved_starts(restoring->snapshot) == HR_STARTS_FIRST_USE) {
        state->fixed_window = converted(saved.used, left, &restoring->rule, rule, now);
    } else {
        state->fixed_window = (struct hr_fixed_window){.index = hr_window_restored(saved.index, rule, restoring, now),
                                                       .used = saved.used};
    }
}

const struct hr_algorithm_ops hr_fixed_window_ops = {.allocation = HR_ALLOCATION_ESCROW,
                                                     .advance = advance,
                                                     .spent = spent,
                                                     .take = take,
                                                     .give_back = give_back,
                                                     .reset_ms = reset_ms,
                                                     .backdate = backdate,
                                                     .adopt = adopt,
                                                     .mark = mark,
                                                     .undo = undo,
                                                     .save = save,
                                                     .is_valid = is_valid,
                                                     .restore = restore};
