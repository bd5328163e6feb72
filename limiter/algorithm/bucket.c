/* Token bucket, GCRA and leaky bucket, on the proved arithmetic of gcra.h. */
#include "base/defect.h"
#include "limiter/algorithm/algorithm.h"
#include "limiter/persist/packing.h"

static struct hr_u128 greater(struct hr_u128 a, struct hr_u128 b)
{
    return hr_u128_le(a, b) ? b : a;
}

/* Converts a time to the unit of arrival times, 1/N ns. */
static struct hr_u128 scaled(const struct hr_rule *rule, hr_ns at)
{
    return hr_u128_mul((uint64_t)at, rule->rate);
}

static struct hr_u128 debt(const union hr_state *state, const struct hr_rule *rule, hr_ns now)
{
    return hr_u128_sub_floor(state->gcra.arrival, scaled(rule, now));
}

/* The take moved the arrival time by its cost. Without the take, the bucket would have been full from `before` until
 * now, and that much has been refilled already. Later takes only shorten that time, so the result is never too
 * large. */
struct hr_u128 hr_bucket_owed(const struct hr_rule *rule, const struct hr_taken *taken, hr_ns now)
{
    struct hr_u128 refilled = hr_u128_sub_floor(scaled(rule, now), greater(taken->before, scaled(rule, taken->mark)));
    return hr_u128_sub_floor(hr_u128_mul(taken->cost, rule->period_ns), refilled);
}

void hr_bucket_postpone(union hr_state *state, const struct hr_rule *rule, uint64_t cost, hr_ns delay_ns,
                        const struct hr_context *context)
{
    const struct hr_u128 most = hr_u128_mul(HR_COST_MAX, rule->period_ns);
    struct hr_u128 least = hr_u128_add(scaled(rule, delay_ns), hr_u128_mul(cost, rule->period_ns));
    if (!hr_u128_le(least, most)) {
        least = most;
    }
    state->gcra.arrival = greater(state->gcra.arrival, hr_u128_add(scaled(rule, context->now.steady), least));
}

static uint64_t spent(const union hr_state *state, const struct hr_rule *rule, const struct hr_context *context)
{
    return hr_u128_saturate(hr_u128_div_ceil(debt(state, rule, context->now.steady), rule->period_ns), HR_COST_MAX);
}

static bool fits(const union hr_state *state, const struct hr_rule *rule, uint64_t cost,
                 const struct hr_context *context)
{
    return hr_gcra_fits(&state->gcra, rule, cost, context->now.steady);
}

static uint64_t remaining(const union hr_state *state, const struct hr_rule *rule, const struct hr_context *context)
{
    return hr_gcra_remaining(&state->gcra, rule, context->now.steady);
}

static bool is_untouched(const union hr_state *state, const struct hr_rule *rule, const struct hr_context *context)
{
    return hr_gcra_is_untouched(&state->gcra, rule, context->now.steady);
}

static void take(union hr_state *state, const struct hr_rule *rule, uint64_t cost, struct hr_grant grant,
                 const struct hr_context *context)
{
    hr_gcra_take(&state->gcra, rule, hr_defect(FREE_TOKENS) ? cost > 0 : cost, context->now.steady);
}

static void give_back(union hr_state *state, const struct hr_rule *rule, uint64_t cost,
                      const struct hr_context *context)
{
    hr_gcra_give_back(&state->gcra, rule, cost, context->now.steady);
}

static int64_t retry_ms(const union hr_state *state, const struct hr_rule *rule, uint64_t cost,
                        const struct hr_context *context)
{
    return hr_gcra_retry_ms(&state->gcra, rule, cost, context->now.steady);
}

static int64_t reset_ms(const union hr_state *state, const struct hr_rule *rule, const struct hr_context *context)
{
    return hr_gcra_reset_ms(&state->gcra, rule, context->now.steady);
}

static void adopt(union hr_state *state, const struct hr_rule *from, const struct hr_rule *to, int64_t to_period,
                  const struct hr_context *context)
{
    hr_gcra_adopt(&state->gcra, from, to, context->now.steady);
}

static void mark(const union hr_state *state, const struct hr_rule *rule, struct hr_taken *taken)
{
    taken->before = hr_u128_sub_floor(state->gcra.arrival, hr_u128_mul(taken->cost, rule->period_ns));
}

static bool undo(union hr_state *state, const struct hr_rule *rule, const struct hr_taken *taken,
                 const struct hr_context *context)
{
    struct hr_u128 owed = hr_bucket_owed(rule, taken, context->now.steady);
    if (hr_u128_is_zero(owed)) {
        return false;
    }
    state->gcra.arrival = greater(hr_u128_sub_floor(state->gcra.arrival, owed), scaled(rule, context->now.steady));
    return true;
}

static void save(const union hr_state *state, const struct hr_rule *rule, const struct hr_context *context,
                 struct hr_counter_snapshot *snapshot)
{
    hr_saved_bucket_pack((struct hr_saved_bucket){.debt = debt(state, rule, context->now.steady)}, snapshot);
}

static bool is_valid(const struct hr_counter_snapshot *snapshot)
{
    struct hr_u128 owed = hr_saved_bucket_unpack(snapshot).debt;
    return hr_period_is_valid(snapshot->period_ns) && snapshot->rate >= 1 && snapshot->rate <= HR_COST_MAX &&
           hr_u128_le(owed, hr_u128_mul(HR_COST_MAX, snapshot->period_ns));
}

static void restore(union hr_state *state, const struct hr_rule *rule, const struct hr_restoring *saved,
                    const struct hr_context *context)
{
    struct hr_u128 owed = hr_saved_bucket_unpack(saved->snapshot).debt;
    state->gcra.arrival = hr_u128_add(scaled(&saved->rule, saved->at), owed);
    hr_gcra_adopt(&state->gcra, &saved->rule, rule, saved->at);
}

const struct hr_algorithm_ops hr_bucket_ops = {.allocation = HR_ALLOCATION_SHARE,
                                               .spent = spent,
                                               .fits = fits,
                                               .remaining = remaining,
                                               .is_untouched = is_untouched,
                                               .take = take,
                                               .give_back = give_back,
                                               .retry_ms = retry_ms,
                                               .reset_ms = reset_ms,
                                               .adopt = adopt,
                                               .mark = mark,
                                               .undo = undo,
                                               .save = save,
                                               .is_valid = is_valid,
                                               .restore = restore};
