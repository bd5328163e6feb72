/* Fixed window: N in each window [kP, (k+1)P) of Unix time, on the steady clock. */
#include "limiter/algorithm/window.h"

static int64_t index_at(const struct hr_rule *rule, hr_ns now)
{
    return now / (int64_t)rule->period_ns;
}

static void advance(union hr_state *state, const struct hr_rule *rule, const struct hr_context *context)
{
    if (!hr_window_is_current(state->fixed_window.index, rule, context->now.steady)) {
        state->fixed_window = (struct hr_fixed_window){.index = index_at(rule, context->now.steady)};
    }
}

static uint64_t spent(const union hr_state *state, const struct hr_rule *rule, const struct hr_context *context)
{
    return state->fixed_window.used;
}

static void take(union hr_state *state, const struct hr_rule *rule, uint64_t cost, struct hr_grant grant,
                 const struct hr_context *context)
{
    state->fixed_window.used += cost;
}

static void give_back(union hr_state *state, const struct hr_rule *rule, uint64_t cost,
                      const struct hr_context *context)
{
    hr_subtract(&state->fixed_window.used, cost);
}

static int64_t reset_ms(const union hr_state *state, const struct hr_rule *rule, const struct hr_context *context)
{
    return hr_ms_ceil((int64_t)rule->period_ns -
                      (context->now.steady - state->fixed_window.index * (int64_t)rule->period_ns));
}

/* The units of the old window stay charged in the new one. */
static void adopt(union hr_state *state, const struct hr_rule *from, const struct hr_rule *to, int64_t to_period,
                  const struct hr_context *context)
{
    advance(state, from, context);
    if (from->period_ns != to->period_ns) {
        state->fixed_window.index = index_at(to, context->now.steady);
    }
}

static void mark(const union hr_state *state, const struct hr_rule *rule, struct hr_taken *taken)
{
    taken->mark = state->fixed_window.index;
}

static bool undo(union hr_state *state, const struct hr_rule *rule, const struct hr_taken *taken,
                 const struct hr_context *context)
{
    return state->fixed_window.index == taken->mark && hr_subtract(&state->fixed_window.used, taken->cost) > 0;
}

static void save(const union hr_state *state, const struct hr_rule *rule, const struct hr_context *context,
                 struct hr_counter_snapshot *snapshot)
{
    snapshot->words[0] = (uint64_t)state->fixed_window.index;
    snapshot->words[1] = state->fixed_window.used;
}

static bool is_valid(const struct hr_counter_snapshot *snapshot)
{
    return hr_period_is_valid(snapshot->period_ns) && snapshot->words[0] <= (uint64_t)HR_TIME_NS_MAX &&
           snapshot->words[1] <= HR_COST_MAX;
}

static void restore(union hr_state *state, const struct hr_rule *rule, const struct hr_restoring *saved,
                    const struct hr_context *context)
{
    const uint64_t *words = saved->snapshot->words;
    state->fixed_window = (struct hr_fixed_window){.index = index_at(rule, context->now.steady)};
    if (words[1] > 0 && hr_window_is_current((int64_t)words[0], &saved->rule, saved->old_now)) {
        state->fixed_window.index = hr_window_restored((int64_t)words[0], rule, saved, context->now.steady);
        state->fixed_window.used = words[1];
    }
}

const struct hr_algorithm_ops hr_fixed_window_ops = {.allocation = HR_ALLOCATION_ESCROW,
                                                     .advance = advance,
                                                     .spent = spent,
                                                     .take = take,
                                                     .give_back = give_back,
                                                     .reset_ms = reset_ms,
                                                     .adopt = adopt,
                                                     .mark = mark,
                                                     .undo = undo,
                                                     .save = save,
                                                     .is_valid = is_valid,
                                                     .restore = restore};
