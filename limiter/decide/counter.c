#include "limiter/decide/counter.h"

#include "base/assert.h"
#include "base/inline.h"
#include "limiter/decide/model.h"
#include "limiter/decide/penalty.h"
#include "limiter/memory/previous.h"
#include "limiter/memory/room.h"

/* --- terms --- */

/* Applies the override and the amount, then the penalty. */
HR_APART static enum hr_err choose_variant(struct hr_limiter *limiter, const struct hr_resolved *resolved,
                                           struct hr_touched *touched, struct hr_context *context)
{
    struct hr_version *base = hr_limiter_base(limiter, touched->version);
    struct hr_rule rule = hr_terms_numbers(&touched->terms, touched->limit);
    touched->is_closed = hr_terms_deny_all(&touched->terms, touched->limit);
    if (touched->limit->penalty != NULL) {
        if (!hr_penalty_has_room(limiter, resolved->count)) {
            return HR_E_FULL;
        }
        touched->penalty = hr_penalty_effect_of(limiter, touched, context);
        if (touched->penalty.to_ppm != 0) {
            rule = hr_rule_scale(&rule, touched->penalty.to_ppm);
        }
    }
    touched->version = hr_versions_variant(&limiter->versions, base, &rule, limiter->sweep.pass);
    return touched->version != NULL ? HR_OK : HR_E_TOO_MANY;
}

static enum hr_err apply_terms(struct hr_limiter *limiter, const struct hr_resolved *resolved,
                               struct hr_touched *touched, uint64_t request_cost, struct hr_context *context)
{
    const struct hr_limit *limit = touched->limit;
    touched->cost = hr_terms_cost(&touched->terms, request_cost);
    touched->mode = hr_terms_mode(&touched->terms, limit);
    touched->is_closed = limit->denies_all && !touched->version->is_share;
    touched->fits = touched->is_charged = touched->is_too_late = false;
    touched->slowed_from = 0;
    touched->logged = 0;
    touched->needs_gap = touched->is_crowded = false;
    touched->penalty = (struct hr_penalty_effect){0};
    bool may_vary = (hr_limit_has_variants(limit) || touched->terms.has_amount) && !touched->version->is_share;
    return may_vary ? choose_variant(limiter, resolved, touched, context) : HR_OK;
}

/* --- state --- */

/* The period that a quota's count belongs to under another rule. The only quotas that get here are fallback counters,
 * which all use UTC (fallback.h). */
static int64_t period_under(const struct hr_rule *from, const struct hr_rule *to, struct hr_wall wall)
{
    bool is_same = !hr_algorithm_has_calendar(to->algorithm) || from->unit == to->unit;
    return is_same ? HR_PERIOD_SAME : hr_period_at(to->zone, to->unit, wall.ns / HR_NS_PER_S).number;
}

/* Handles a cell whose version is unrelated to the request's. If it was written under another inline rule, or under a
 * fallback rule for another number of live nodes, it is converted. If its limit was deleted and later added again, it
 * starts empty. */
HR_APART static void take_over_cell(struct hr_limiter *limiter, struct hr_touched *touched, struct hr_context *context)
{
    struct hr_cell *cell = touched->cell;
    const struct hr_version *old = hr_cell_version(limiter, cell);
    const struct hr_rule *to = &touched->version->rule;
    if (!old->is_retired && hr_algorithm_is_same(old->rule.algorithm, to->algorithm)) {
        hr_state_adopt(&cell->state, &old->rule, to, period_under(&old->rule, to, context->now.wall), context);
    } else {
        hr_state_clear(&cell->state, &old->rule, context);
    }
    hr_cell_set_version(limiter, cell, touched->version);
    hr_cell_note_converted(limiter, cell, touched->version);
    hr_cell_note_lowered(cell, old, touched->version, *context);
    (void)hr_cell_update(limiter, cell, context);
}

static void open_copy(struct hr_touched *touched, const struct hr_version *written_under, struct hr_context *context)
{
    const struct hr_rule *rule = &touched->version->rule;
    touched->fresh = touched->cell != NULL ? touched->cell->state : (union hr_state){0};
    touched->state = &touched->fresh;
    hr_context_select(context, touched->version);
    if (written_under != touched->version) {
        hr_state_adopt(&touched->fresh, &written_under->rule, rule, HR_PERIOD_SAME, context);
    }
    if (hr_unit_is_anchored(rule->unit)) {
        hr_quota_set_anchor(&touched->fresh.quota, context->clock, touched->terms.anchor_day);
    }
    hr_state_advance(&touched->fresh, rule, context);
}

/* True if a refilling bucket keeps its rate for now. It switches to a slower rate, or to an amount of 0, only when a
 * check is admitted and charged. */
HR_APART static bool keeps_rate(const struct hr_touched *touched, const struct hr_version *version,
                                const struct hr_context *context)
{
    const struct hr_rule *from = &version->rule, *to = &touched->version->rule;
    if (!hr_algorithm_is_bucket(from->algorithm) || hr_state_is_untouched(&touched->cell->state, from, context)) {
        return false;
    }
    return touched->is_closed ||
           !hr_u128_le(hr_u128_mul(from->rate, to->period_ns), hr_u128_mul(to->rate, from->period_ns));
}

/* The same for a throttle, whose rate is lowered as a limit's is by a reload. */
HR_APART static bool throttle_keeps_rate(const struct hr_touched *touched, const struct hr_version *version,
                                         const struct hr_context *context)
{
    const struct hr_rule *from = &version->rule;
    return version->account == HR_ACCOUNT_THROTTLE && !version->is_loose && !touched->version->is_loose &&
           hr_algorithm_is_bucket(from->algorithm) &&
           hr_algorithm_is_same(from->algorithm, touched->version->rule.algorithm) &&
           hr_rule_slows_debt(from, &touched->version->rule,
                              hr_u128_sub_floor(touched->cell->state.gcra.arrival,
                                                hr_u128_mul((uint64_t)context->now.steady, from->rate)));
}

int64_t hr_counter_wait_ms(struct hr_limiter *limiter, const struct hr_touched *touched, int64_t wait_ms)
{
    const struct hr_rule *own = &touched->version->rule;
    const struct hr_rule *kept = touched->cell != NULL ? &hr_cell_version(limiter, touched->cell)->rule : own;
    if (kept == own || wait_ms <= 0 || !hr_algorithm_is_bucket(own->algorithm) || touched->penalty.to_ppm != 0) {
        return wait_ms;
    }
    /* A wait for the refill of the cell's own level is computed again, so it is rounded once. Any other is scaled. */
    const hr_ns now = limiter->now.steady;
    const bool is_own_level = touched->state == &touched->fresh && !touched->terms.has_max_wait;
    if (is_own_level && wait_ms == hr_gcra_retry_ms(&touched->fresh.gcra, own, touched->cost, now)) {
        const struct hr_rule rule = {.capacity = own->capacity, .rate = kept->rate, .period_ns = kept->period_ns};
        return hr_min(wait_ms, hr_gcra_retry_ms(&touched->cell->state.gcra, &rule, touched->cost, now));
    }
    struct hr_u128 slow = hr_u128_mul(own->rate, kept->period_ns), fast = hr_u128_mul(kept->rate, own->period_ns);
    while (slow.hi != 0 || fast.hi != 0) {
        slow = hr_u128_div_ceil(slow, 2);
        fast = hr_u128_div(fast, 2);
    }
    return slow.lo < fast.lo ? (int64_t)hr_u128_div_ceil(hr_u128_mul((uint64_t)wait_ms, slow.lo), fast.lo).lo : wait_ms;
}

/* Only a bucket's state depends on the variant of its limit, and a bucket's state can be copied. */
static void open_state(struct hr_limiter *limiter, struct hr_touched *touched, const struct hr_request *request,
                       struct hr_context *context)
{
    bool only_looks = request->peek;
    struct hr_cell *cell = touched->cell;
    struct hr_version *version = cell == NULL ? touched->version : hr_cell_update(limiter, cell, context);
    if (version != touched->version) {
        if (!hr_limiter_is_of_limit(limiter, version, touched->version)) {
            if (version == NULL || request->purpose != HR_FOR_CHECK ||
                !throttle_keeps_rate(touched, version, context)) {
                take_over_cell(limiter, touched, context);
            }
        } else if (!only_looks && !(request->purpose == HR_FOR_CHECK && keeps_rate(touched, version, context))) {
            hr_cell_switch(limiter, cell, touched->version, context);
        }
        version = hr_cell_version(limiter, cell);
    }
    if (cell != NULL && !only_looks && hr_unit_is_anchored(version->rule.unit)) {
        hr_cell_move_anchor(limiter, cell, touched->terms.anchor_day, context);
    }
    if (cell == NULL || hr_version_moves_when_charged(version) ||
        (version != touched->version && hr_algorithm_is_bucket(version->rule.algorithm))) {
        open_copy(touched, version, context);
    } else {
        touched->state = &cell->state;
    }
}

enum hr_err hr_counter_open_all(struct hr_limiter *limiter, struct hr_resolved *resolved,
                                const struct hr_request *request, struct hr_context *context)
{
    hr_sweep_due(limiter, context->now);
    for (uint32_t i = 0; i < resolved->count; i++) {
        if (resolved->at[i].version->keeps_previous && !request->peek) {
            hr_previous_close(limiter, resolved->at[i].id);
        }
        enum hr_err err = apply_terms(limiter, resolved, &resolved->at[i], request->cost, context);
        if (err != HR_OK) {
            return err;
        }
    }
    hr_room_locate(limiter, resolved, context->now);
    enum hr_err err = hr_model_open_all(limiter, resolved, context->now);
    for (uint32_t i = 0; err == HR_OK && i < resolved->count; i++) {
        open_state(limiter, &resolved->at[i], request, context);
    }
    return err;
}

/* --- booking --- */

enum hr_err hr_counter_prepare_charges(struct hr_limiter *limiter, struct hr_resolved *resolved,
                                       const struct hr_context *context)
{
    enum hr_err err = resolved->draws_room ? hr_room_make(limiter, resolved, context) : HR_OK;
    return err != HR_OK ? err : hr_model_reserve_all(limiter, resolved, context);
}

void hr_counter_adopt_terms(struct hr_limiter *limiter, struct hr_touched *touched, struct hr_context *context)
{
    if (touched->cell != NULL && touched->cell->version != hr_limiter_version_number(limiter, touched->version)) {
        touched->slowed_from = touched->cell->version;
        hr_cell_switch(limiter, touched->cell, touched->version, context);
    }
    hr_counter_write_back(touched);
}

enum hr_err hr_counter_book(struct hr_limiter *limiter, struct hr_resolved *resolved, struct hr_touched *touched,
                            uint64_t units, struct hr_context *context)
{
    struct hr_version *version = touched->version;
    hr_assert(hr_model_allows_debt(version));
    hr_context_select(context, version);
    if (!hr_room_make_one(limiter, resolved, touched, context)) {
        return HR_E_FULL;
    }
    struct hr_cell *cell = touched->cell;
    bool has_kept_rate = cell->version != hr_limiter_version_number(limiter, version);
    if (has_kept_rate) {
        version = hr_cell_version(limiter, cell);
        hr_context_select(context, version);
    } else {
        hr_counter_write_back(touched);
    }
    cell->flags &= (uint16_t)~HR_CELL_LOWERED;
    context->booked_prefix = (uint32_t)(cell->id.hi >> 32);
    hr_model_book(limiter, cell, units, touched->mode, context);
    if (has_kept_rate) {
        open_copy(touched, version, context);
    }
    return HR_OK;
}
