#include "limiter/algorithm/algorithm.h"

#include "base/assert.h"
#include "base/inline.h"
#include "base/minmax.h"

static_assert(sizeof(union hr_state) == 24, "the cell layout in memory/table.h depends on this size");

#define X(value, name, operations, ...) extern const struct hr_algorithm_ops operations;
HR_COUNTER_ALGORITHM_LIST(X)
#undef X

#define X(value, name, operations, ...) [value] = &(operations),
const struct hr_algorithm_ops *const hr_algorithms[] = {HR_COUNTER_ALGORITHM_LIST(X)};
#undef X

bool hr_algorithm_is_known(enum hr_algorithm algorithm)
{
    return (size_t)algorithm < sizeof(hr_algorithms) / sizeof(hr_algorithms[0]) && hr_algorithms[algorithm] != NULL;
}

bool hr_algorithm_is_same(enum hr_algorithm a, enum hr_algorithm b)
{
    return hr_algorithm_is_known(a) && hr_algorithm_canonical(a) == hr_algorithm_canonical(b);
}

static const struct hr_algorithm_ops *ops(const struct hr_rule *rule)
{
    return hr_algorithm(rule->algorithm);
}

HR_APART uint64_t hr_rule_window_ms(const struct hr_rule *rule, struct hr_wall wall)
{
    if (hr_algorithm_has_calendar(rule->algorithm)) {
        struct hr_period period = hr_period_at(rule->zone, rule->unit, wall.ns / HR_NS_PER_S);
        return (uint64_t)((period.end_s - period.begin_s) * (HR_NS_PER_S / HR_NS_PER_MS));
    }
    struct hr_u128 ns = {0, rule->period_ns};
    if (hr_algorithm_is_bucket(rule->algorithm)) {
        ns = hr_u128_div_ceil(hr_u128_mul(rule->capacity, rule->period_ns), rule->rate);
    }
    return hr_u128_saturate(hr_u128_div_ceil(ns, HR_NS_PER_MS), HR_ANSWER_MAX);
}

void hr_state_advance(union hr_state *state, const struct hr_rule *rule, const struct hr_context *context)
{
    if (ops(rule)->advance != NULL) {
        ops(rule)->advance(state, rule, context);
    }
}

uint64_t hr_state_spent(const union hr_state *state, const struct hr_rule *rule, const struct hr_context *context)
{
    return ops(rule)->spent(state, rule, context);
}

uint64_t hr_state_remaining(const union hr_state *state, const struct hr_rule *rule, const struct hr_context *context)
{
    if (ops(rule)->remaining != NULL) {
        return ops(rule)->remaining(state, rule, context);
    }
    uint64_t spent = hr_state_spent(state, rule, context);
    return spent < rule->capacity ? rule->capacity - spent : 0;
}

bool hr_state_fits(const union hr_state *state, const struct hr_rule *rule, uint64_t cost,
                   const struct hr_context *context)
{
    return cost == 0 || (ops(rule)->fits != NULL ? ops(rule)->fits(state, rule, cost, context)
                                                 : cost <= hr_state_remaining(state, rule, context));
}

bool hr_state_is_untouched(const union hr_state *state, const struct hr_rule *rule, const struct hr_context *context)
{
    return ops(rule)->is_untouched != NULL ? ops(rule)->is_untouched(state, rule, context)
                                           : hr_state_spent(state, rule, context) == 0;
}

void hr_state_take(union hr_state *state, const struct hr_rule *rule, uint64_t cost, struct hr_grant grant,
                   const struct hr_context *context)
{
    hr_assert(cost >= 1);
    hr_assert(cost <= HR_COST_MAX);
    ops(rule)->take(state, rule, cost, grant, context);
}

uint64_t hr_state_book(union hr_state *state, const struct hr_rule *rule, uint64_t cost,
                       const struct hr_context *context)
{
    struct hr_room needed = hr_state_needs_room(state, rule, context);
    if (needed.leases > 0 || (needed.log_blocks > 0 && hr_log_pool_available(context->logs) == 0)) {
        return 0;
    }
    uint64_t room = hr_algorithm_has_log(rule->algorithm) ? HR_LOG_LIMIT_MAX : HR_COST_MAX;
    hr_subtract(&room, hr_state_spent(state, rule, context));
    cost = hr_min(cost, room);
    if (cost > 0) {
        hr_state_take(state, rule, cost, (struct hr_grant){.counter.hi = (uint64_t)context->booked_prefix << 32},
                      context);
    }
    return cost;
}

void hr_state_backdate(union hr_state *state, const struct hr_rule *rule, uint64_t cost, hr_ns at,
                       const struct hr_context *context)
{
    if (cost > 0 && at < context->now.steady && ops(rule)->backdate != NULL) {
        ops(rule)->backdate(state, rule, cost, at, context);
    }
}

struct hr_room hr_state_needs_room(const union hr_state *state, const struct hr_rule *rule,
                                   const struct hr_context *context)
{
    bool needs_block = hr_algorithm_has_log(rule->algorithm) &&
                       hr_sliding_log_needs_block(&state->sliding_log, context->logs, context->now.steady);
    return (struct hr_room){.log_blocks = needs_block, .leases = hr_algorithm_has_leases(rule->algorithm)};
}

void hr_state_give_back(union hr_state *state, const struct hr_rule *rule, uint64_t cost,
                        const struct hr_context *context)
{
    if (!hr_algorithm_has_leases(rule->algorithm)) {
        ops(rule)->give_back(state, rule, cost, context);
    }
}

int64_t hr_state_retry_ms(const union hr_state *state, const struct hr_rule *rule, uint64_t cost,
                          const struct hr_context *context)
{
    if (cost > rule->capacity) {
        return HR_NEVER_MS;
    }
    return ops(rule)->retry_ms != NULL ? ops(rule)->retry_ms(state, rule, cost, context)
                                       : ops(rule)->reset_ms(state, rule, context);
}

int64_t hr_state_reset_ms(const union hr_state *state, const struct hr_rule *rule, const struct hr_context *context)
{
    return hr_state_is_untouched(state, rule, context) ? 0 : ops(rule)->reset_ms(state, rule, context);
}

int64_t hr_state_delay_ms(const union hr_state *state, const struct hr_rule *rule, const struct hr_context *context)
{
    return hr_algorithm_delays(rule->algorithm) ? hr_state_reset_ms(state, rule, context) : 0;
}

void hr_state_clear(union hr_state *state, const struct hr_rule *rule, const struct hr_context *context)
{
    if (ops(rule)->clear != NULL) {
        ops(rule)->clear(state, context);
    }
    *state = (union hr_state){0};
}

void hr_state_adopt(union hr_state *state, const struct hr_rule *from, const struct hr_rule *to, int64_t to_period,
                    const struct hr_context *context)
{
    hr_assert(hr_algorithm_is_same(from->algorithm, to->algorithm));
    if (ops(to)->adopt != NULL) {
        ops(to)->adopt(state, from, to, to_period, context);
    } else {
        hr_state_advance(state, from, context);
    }
}
