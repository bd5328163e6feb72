#include "limiter/adjust/refund.h"

#include "base/assert.h"
#include "base/minmax.h"
#include "limiter/algorithm/window.h"
#include "limiter/decide/counter.h"
#include "limiter/decide/model.h"

/* Bounds the entries of one refund, since each costs a walk over the log. One charge is one entry, so more are needed
 * only if the caller sums several charges. */
#define LOG_ENTRIES_MAX 64

static int64_t window_at(const struct hr_rule *rule, hr_ns at)
{
    return at < 0 ? -1 : at / (hr_ns)rule->period_ns;
}

/* Whether the age says which of a sliding window's two counts has the charge. While the window is early (window.h), a
 * charge of this clock's present window may be in either, so it is given back like one without an age. */
static bool names_window(const struct hr_touched *touched, hr_ns age_ns, hr_ns now)
{
    const struct hr_rule *rule = &touched->version->rule;
    if (age_ns == 0 || !hr_algorithm_weighs_previous(rule->algorithm)) {
        return false;
    }
    const int64_t present = window_at(rule, now);
    return touched->state->sliding_window.index <= present || window_at(rule, now - age_ns) < present;
}

static uint64_t bucket_units(const struct hr_rule *rule, uint64_t cost, hr_ns age_ns)
{
    uint64_t most = hr_max(cost, rule->capacity);
    uint64_t refill = hr_u128_saturate(hr_u128_div(hr_u128_mul((uint64_t)age_ns, rule->rate), rule->period_ns), most);
    return hr_min(cost, most - refill);
}

/* The part of the cost that can still be in the counter. Without a cell, hr_model_refund checks the window. */
static uint64_t units_left(const struct hr_touched *touched, hr_ns age_ns, const struct hr_context *context)
{
    const struct hr_rule *rule = &touched->version->rule;
    if (age_ns == 0 || hr_algorithm_is_bucket(rule->algorithm)) {
        return age_ns == 0 ? touched->cost : bucket_units(rule, touched->cost, age_ns);
    }
    bool counts;
    hr_ns now = context->now.steady;
    if (!hr_version_has_cell(touched->version) || hr_id_is_previous(touched->id)) {
        counts = true;
    } else if (hr_algorithm_has_calendar(
                   rule->algorithm)) { /* with an anchor day each counter has a period of its own */
        counts = (context->now.wall.ns - age_ns) / HR_NS_PER_S >=
                 hr_period_numbered(rule->zone, rule->unit, touched->state->quota.period).begin_s;
    } else if (hr_algorithm_has_log(rule->algorithm)) {
        counts = age_ns < (hr_ns)rule->period_ns;
    } else if (hr_rule_is_first_use(rule)) {
        counts = hr_window_includes(touched->state, rule, now - age_ns);
    } else {
        counts = window_at(rule, now) - window_at(rule, now - age_ns) <= hr_algorithm_weighs_previous(rule->algorithm);
    }
    return counts ? touched->cost : 0;
}

/* The entry nearest to a time, preferring entries that hold the whole cost. */
static struct hr_taken nearest_entry(const struct hr_sliding_log *log, const struct hr_log_pool *pool, hr_ns at,
                                     uint64_t cost)
{
    hr_assert(log->head != 0);
    struct hr_taken best = {0};
    hr_ns best_distance = INT64_MAX;
    for (uint32_t index = log->head; index != 0; index = pool->blocks[index].next) {
        const struct hr_log_block *block = &pool->blocks[index];
        for (int i = block->first; i < block->first + block->count; i++) {
            hr_ns distance = block->at_ns[i] > at ? block->at_ns[i] - at : at - block->at_ns[i];
            bool holds_all = block->cost[i] >= cost;
            if (holds_all != (best.cost == cost) ? holds_all : distance < best_distance) {
                best = (struct hr_taken){.cost = hr_min(cost, block->cost[i]), .mark = block->at_ns[i]};
                best_distance = distance;
            }
        }
    }
    return best;
}

static void refund_log(const struct hr_touched *touched, uint64_t units, hr_ns at, const struct hr_context *context)
{
    const struct hr_rule *rule = &touched->version->rule;
    union hr_state *state = &touched->cell->state;
    for (int i = 0; i < LOG_ENTRIES_MAX && units > 0 && state->sliding_log.used > 0; i++) {
        const struct hr_taken entry = nearest_entry(&state->sliding_log, context->logs, at, units);
        hr_model_note_refund(touched->cell, touched->version, entry.cost, context);
        (void)hr_algorithm(rule->algorithm)->undo(state, rule, &entry, context);
        units -= entry.cost;
    }
}

static bool refund_sliding_window(const struct hr_touched *touched, uint64_t units, hr_ns at,
                                  const struct hr_context *context)
{
    const struct hr_rule *rule = &touched->version->rule;
    union hr_state *state = &touched->cell->state;
    const struct hr_taken charge = {.cost = units, .mark = window_at(rule, at)};
    if (charge.mark == state->sliding_window.index) {
        hr_model_note_refund(touched->cell, touched->version, hr_min(units, state->sliding_window.current), context);
    } else if (charge.mark == state->sliding_window.index - 1) {
        hr_model_note_previous_refund(touched->cell, touched->version, hr_min(units, state->sliding_window.previous),
                                      context);
    }
    return hr_algorithm(rule->algorithm)->undo(state, rule, &charge, context);
}

static bool refund_cell(const struct hr_touched *touched, uint64_t units, hr_ns age_ns,
                        const struct hr_context *context)
{
    const struct hr_rule *rule = &touched->version->rule;
    if (names_window(touched, age_ns, context->now.steady)) {
        return refund_sliding_window(touched, units, context->now.steady - age_ns, context);
    }
    if (age_ns > 0 && hr_algorithm_has_log(rule->algorithm)) {
        refund_log(touched, units, context->now.steady - age_ns, context);
        return true;
    }
    hr_model_note_refund(touched->cell, touched->version, units, context);
    hr_state_give_back(&touched->cell->state, rule, units, context);
    return true;
}

bool hr_refund_counter(struct hr_limiter *limiter, struct hr_touched *touched, hr_ns age_ns,
                       const struct hr_context *context)
{
    const struct hr_rule *rule = &touched->version->rule;
    uint64_t units = units_left(touched, age_ns, context);
    if (units == 0) {
        return false;
    }
    bool is_given = hr_model_refund(limiter, touched, units, age_ns, context);
    if (touched->cell == NULL || hr_state_is_untouched(touched->state, rule, context)) {
        return is_given;
    }
    hr_counter_write_back(touched);
    if (!refund_cell(touched, units, age_ns, context)) {
        return is_given;
    }
    if (hr_algorithm_has_calendar(rule->algorithm)) { /* a reserve covers no refund, and a crash would bill it */
        hr_cell_note_imported(limiter, touched->cell, touched->version);
    } else {
        hr_cell_note_change(limiter, touched->cell, touched->version);
    }
    return true;
}

static uint64_t excess_of(struct hr_limiter *limiter, const struct hr_touched *touched, hr_ns age_ns,
                          const struct hr_context *context)
{
    const struct hr_rule *rule = &touched->version->rule;
    uint64_t units = units_left(touched, age_ns, context), known = hr_state_spent(touched->state, rule, context);
    if (names_window(touched, age_ns, context->now.steady)) {
        if (window_at(rule, context->now.steady - age_ns) != touched->state->sliding_window.index) {
            units = 0;
        }
        known = touched->state->sliding_window.current;
    }
    hr_subtract(&known, hr_model_presumed(limiter, touched, context));
    hr_subtract(&units, known);
    return units;
}

uint64_t hr_refund_excess(struct hr_limiter *limiter, const struct hr_touched *touched, hr_ns age_ns,
                          const struct hr_context *context)
{
    return touched->version->is_loose ? excess_of(limiter, touched, age_ns, context) : 0;
}

uint64_t hr_refund_uncovered(struct hr_limiter *limiter, const struct hr_touched *touched, hr_ns age_ns,
                             const struct hr_context *context)
{
    bool is_quota =
        hr_algorithm_has_calendar(touched->version->rule.algorithm) && hr_version_has_cell(touched->version);
    return is_quota ? excess_of(limiter, touched, age_ns, context) : 0;
}
