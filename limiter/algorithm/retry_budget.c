/* The algorithm of both counters of a retry budget. Callers set the rule's capacity to hr_retry_budget_capacity. */
#include "limiter/algorithm/retry_budget.h"

#include "base/minmax.h"
#include "limiter/algorithm/algorithm.h"
#include "limiter/persist/packing.h"

#define STEPS HR_RETRY_BUDGET_STEPS

static hr_ns step_ns(const struct hr_rule *rule)
{
    return (hr_ns)(rule->period_ns + STEPS - 1) / STEPS;
}

static uint64_t spent(const union hr_state *state, const struct hr_rule *rule, const struct hr_context *context)
{
    uint64_t sum = 0;
    for (int i = 0; i < STEPS; i++) {
        sum += state->retry_budget.counts[i];
    }
    return sum;
}

static void advance(union hr_state *state, const struct hr_rule *rule, const struct hr_context *context)
{
    struct hr_retry_budget *budget = &state->retry_budget;
    int64_t steps = (context->now.steady - budget->since) / step_ns(rule);
    if (steps <= 0) {
        return;
    }
    for (int64_t i = STEPS - 1; i >= 0; i--) {
        budget->counts[i] = i >= steps ? budget->counts[i - steps] : 0;
    }
    budget->since = spent(state, rule, context) == 0 ? 0 : budget->since + steps * step_ns(rule);
}

static void take(union hr_state *state, const struct hr_rule *rule, uint64_t cost, struct hr_grant grant,
                 const struct hr_context *context)
{
    struct hr_retry_budget *budget = &state->retry_budget;
    if (spent(state, rule, context) == 0) {
        budget->since = context->now.steady;
    }
    budget->counts[0] = cost < UINT32_MAX - budget->counts[0] ? budget->counts[0] + (uint32_t)cost : UINT32_MAX;
}

/* Returns the units subtracted. */
static uint64_t subtract(uint32_t *count, uint64_t units)
{
    units = hr_min(units, *count);
    *count -= (uint32_t)units;
    return units;
}

static void give_back(union hr_state *state, const struct hr_rule *rule, uint64_t cost,
                      const struct hr_context *context)
{
    for (int i = 0; i < STEPS; i++) {
        cost -= subtract(&state->retry_budget.counts[i], cost);
    }
}

/* The wait until the count has fallen to `units` or less. */
static int64_t wait_ms(const union hr_state *state, const struct hr_rule *rule, uint64_t units,
                       const struct hr_context *context)
{
    const struct hr_retry_budget *budget = &state->retry_budget;
    int staying = 0;
    for (; staying < STEPS - 1 && budget->counts[staying] <= units; staying++) {
        units -= budget->counts[staying];
    }
    hr_ns wait_ns = budget->since + (STEPS - staying) * step_ns(rule) - context->now.steady;
    return hr_ms_ceil(wait_ns > 0 ? wait_ns : 0);
}

/* Assumes that the capacity does not change. */
static int64_t retry_ms(const union hr_state *state, const struct hr_rule *rule, uint64_t cost,
                        const struct hr_context *context)
{
    return wait_ms(state, rule, rule->capacity - cost, context);
}

static int64_t reset_ms(const union hr_state *state, const struct hr_rule *rule, const struct hr_context *context)
{
    return wait_ms(state, rule, 0, context);
}

static void mark(const union hr_state *state, const struct hr_rule *rule, struct hr_taken *taken)
{
    taken->mark = state->retry_budget.since;
}

static bool undo(union hr_state *state, const struct hr_rule *rule, const struct hr_taken *taken,
                 const struct hr_context *context)
{
    hr_ns age = state->retry_budget.since - taken->mark;
    bool is_in_window = age >= 0 && age % step_ns(rule) == 0 && age / step_ns(rule) < STEPS;
    return is_in_window && subtract(&state->retry_budget.counts[age / step_ns(rule)], taken->cost) > 0;
}

static void save(const union hr_state *state, const struct hr_rule *rule, const struct hr_context *context,
                 struct hr_counter_snapshot *snapshot)
{
    const struct hr_retry_budget *budget = &state->retry_budget;
    const struct hr_saved_retry_budget saved = {
        .age_ns = (uint64_t)hr_clamp_time(context->now.steady - budget->since),
        .counts = {budget->counts[0], budget->counts[1], budget->counts[2], budget->counts[3]}};
    hr_saved_retry_budget_pack(saved, snapshot);
}

static bool is_valid(const struct hr_counter_snapshot *snapshot)
{
    return hr_period_is_valid(snapshot->period_ns) &&
           hr_saved_retry_budget_unpack(snapshot).age_ns <= (uint64_t)HR_TIME_NS_MAX;
}

static void restore(union hr_state *state, const struct hr_rule *rule, const struct hr_restoring *restoring,
                    const struct hr_context *context)
{
    const struct hr_saved_retry_budget saved = hr_saved_retry_budget_unpack(restoring->snapshot);
    const hr_ns age = (hr_ns)hr_min(saved.age_ns, (uint64_t)HR_PERIOD_NS_MAX);
    state->retry_budget = (struct hr_retry_budget){
        .since = restoring->at - age, .counts = {saved.counts[0], saved.counts[1], saved.counts[2], saved.counts[3]}};
}

const struct hr_algorithm_ops hr_retry_budget_ops = {.allocation = HR_ALLOCATION_NONE,
                                                     .advance = advance,
                                                     .spent = spent,
                                                     .take = take,
                                                     .give_back = give_back,
                                                     .retry_ms = retry_ms,
                                                     .reset_ms = reset_ms,
                                                     .mark = mark,
                                                     .undo = undo,
                                                     .save = save,
                                                     .is_valid = is_valid,
                                                     .restore = restore};
