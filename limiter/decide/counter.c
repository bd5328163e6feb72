#include "limiter/decide/counter.h"

#include "base/inline.h"
#include "limiter/decide/penalty.h"
#include "limiter/decide/resolve.h"
#include "limiter/decide/throttle.h"
#include "limiter/memory/room.h"
#include "limiter/strict/strict.h"

/* --- resolving without attributes --- */

enum hr_err hr_limiter_touch_part(struct hr_limiter *limiter, struct hr_counters part)
{
    for (uint32_t i = 0; i < part.count; i++) {
        uint16_t number = hr_versions_named(&limiter->versions, part.at[i].name);
        if (number == 0) {
            return HR_E_NOT_FOUND;
        }
        struct hr_touched *touched = &limiter->touched[i];
        hr_resolve_limit(limiter, touched, limiter->versions.versions[number].limit);
        touched->id = part.at[i].id;
        touched->terms = part.at[i].terms;
        if (touched->terms.override > touched->limit->override_count) {
            return HR_E_NOT_FOUND;
        }
    }
    limiter->touched_count = part.count;
    return HR_OK;
}

enum hr_err hr_limiter_touch_key(struct hr_limiter *limiter, const struct hr_limit *limit, struct hr_span key)
{
    uint16_t number = hr_versions_throttle(&limiter->versions, limit, limiter->inline_key, limiter->sweep_pass);
    if (number == 0) {
        return HR_E_TOO_MANY;
    }
    struct hr_touched *touched = &limiter->touched[0];
    touched->limit = limit;
    touched->version = &limiter->versions.versions[number];
    touched->terms = (struct hr_terms){0};
    touched->id = hr_throttle_counter(limiter, key, &limit->rule);
    hr_version_set_options(touched->version, limit);
    limiter->touched_count = 1;
    return HR_OK;
}

/* --- terms --- */

/* Applies the override, then the penalty. */
HR_APART static enum hr_err choose_variant(struct hr_limiter *limiter, struct hr_touched *touched,
                                           struct hr_context *context)
{
    struct hr_version *base = hr_limiter_base(limiter, touched->version);
    struct hr_rule rule = *hr_terms_rule(&touched->terms, touched->limit);
    touched->is_closed = hr_terms_deny_all(&touched->terms, touched->limit);
    if (touched->limit->penalty != NULL) {
        if (!hr_penalty_has_room(limiter)) {
            return HR_E_FULL;
        }
        touched->penalty = hr_penalty_effect_of(limiter, touched, context);
        rule = touched->penalty.to_ppm != 0 ? hr_rule_scale(&rule, touched->penalty.to_ppm) : rule;
    }
    touched->version = hr_versions_variant(&limiter->versions, base, &rule, limiter->sweep_pass);
    return touched->version != NULL ? HR_OK : HR_E_TOO_MANY;
}

static enum hr_err apply_terms(struct hr_limiter *limiter, struct hr_touched *touched, uint64_t request_cost,
                               struct hr_context *context)
{
    const struct hr_limit *limit = touched->limit;
    touched->cost = hr_terms_cost(&touched->terms, request_cost);
    touched->mode = hr_terms_mode(&touched->terms, limit);
    touched->is_closed = limit->denies_all && !touched->version->is_share;
    touched->is_charged = false;
    touched->penalty = (struct hr_penalty_effect){0};
    bool may_vary = hr_limit_has_variants(limit) && !touched->version->is_share;
    return may_vary ? choose_variant(limiter, touched, context) : HR_OK;
}

/* --- state --- */

/* A reserve stays valid, because it counts units. If it were voided, requests under two variants could keep each other
 * waiting for the store. The next flush rewrites the record. */
HR_APART void hr_counter_switch(struct hr_limiter *limiter, struct hr_cell *cell, struct hr_version *version,
                                struct hr_context *context)
{
    const struct hr_version *old = &limiter->versions.versions[cell->version];
    (void)hr_limiter_drop_note(limiter, cell);
    hr_state_adopt(&cell->state, &old->rule, &version->rule, HR_PERIOD_SAME, context);
    hr_limiter_set_version(limiter, cell, version);
    hr_limiter_note_imported(limiter, cell, version);
    hr_context_select(context, version);
}

HR_APART void hr_counter_move_anchor(struct hr_limiter *limiter, struct hr_cell *cell, uint8_t day,
                                     const struct hr_context *context)
{
    const struct hr_version *version = &limiter->versions.versions[cell->version];
    if (version->rule.unit != HR_ANCHORED_MONTH) {
        return;
    }
    struct hr_quota moved = cell->state.quota;
    hr_quota_set_anchor(&moved, context->clock, day);
    if (moved.used == 0 || moved.period == cell->state.quota.period) {
        return;
    }
    if ((cell->flags & HR_CELL_USAGE) != 0) { /* the regions' totals move with the period */
        struct hr_usage *record = hr_usage_at(&limiter->usage, hr_usage_find(&limiter->usage, cell->id));
        record->period = record->period == cell->state.quota.period ? moved.period : record->period;
    }
    cell->state.quota = moved;
    hr_limiter_note_imported(limiter, cell, version);
}

/* The period that a quota's count belongs to under another rule. The only quotas that get here are fallback counters,
 * which all use UTC (fallback.h). */
static int64_t period_under(const struct hr_rule *from, const struct hr_rule *to, struct hr_wall wall)
{
    bool is_same = to->algorithm != HR_QUOTA || from->unit == to->unit;
    return is_same ? HR_PERIOD_SAME : hr_period_at(to->zone, to->unit, wall.ns / HR_NS_PER_S).number;
}

/* Handles a cell whose version is unrelated to the request's. If it was written under another inline rule, or under a
 * fallback rule for another number of live nodes, it is converted. If its limit was deleted and later added again, it
 * starts empty. */
HR_APART static void take_over_cell(struct hr_limiter *limiter, struct hr_touched *touched, struct hr_context *context)
{
    struct hr_cell *cell = touched->cell;
    const struct hr_version *old = &limiter->versions.versions[cell->version];
    const struct hr_rule *to = &touched->version->rule;
    if (!old->is_retired && hr_algorithm_is_same(old->rule.algorithm, to->algorithm)) {
        hr_state_adopt(&cell->state, &old->rule, to, period_under(&old->rule, to, context->now.wall), context);
    } else {
        hr_state_clear(&cell->state, &old->rule, context);
    }
    hr_limiter_set_version(limiter, cell, touched->version);
    hr_limiter_note_restated(limiter, cell, touched->version);
    hr_limiter_note_lowered(cell, old, touched->version, *context);
    (void)hr_limiter_bring_up_to_date(limiter, cell, context);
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
    if (rule->unit == HR_ANCHORED_MONTH) {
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

/* Only a bucket's state depends on the variant of its limit, and a bucket's state can be copied. */
static void open_state(struct hr_limiter *limiter, struct hr_touched *touched, const struct hr_request *request,
                       struct hr_context *context)
{
    bool only_looks = request->peek;
    struct hr_cell *cell = touched->cell;
    struct hr_version *version = cell == NULL ? touched->version : hr_limiter_bring_up_to_date(limiter, cell, context);
    if (version != touched->version) {
        if (!hr_limiter_is_of_limit(limiter, version, touched->version)) {
            take_over_cell(limiter, touched, context);
        } else if (!only_looks && !(request->purpose == HR_FOR_CHECK && keeps_rate(touched, version, context))) {
            hr_counter_switch(limiter, cell, touched->version, context);
        }
        version = &limiter->versions.versions[cell->version];
    }
    if (cell != NULL && !only_looks && version->rule.unit == HR_ANCHORED_MONTH) {
        hr_counter_move_anchor(limiter, cell, touched->terms.anchor_day, context);
    }
    if (cell == NULL || hr_limiter_moves_when_charged(version) ||
        (version != touched->version && hr_algorithm_is_bucket(version->rule.algorithm))) {
        open_copy(touched, version, context);
    } else {
        touched->state = &cell->state;
    }
}

enum hr_err hr_counter_open_all(struct hr_limiter *limiter, const struct hr_request *request,
                                struct hr_context *context)
{
    hr_room_sweep_due(limiter, context->now);
    for (uint32_t i = 0; i < limiter->touched_count; i++) {
        enum hr_err err = apply_terms(limiter, &limiter->touched[i], request->cost, context);
        if (err != HR_OK) {
            return err;
        }
    }
    hr_room_locate(limiter, context->now);
    enum hr_err err = hr_strict_find(limiter, context->now);
    for (uint32_t i = 0; err == HR_OK && i < limiter->touched_count; i++) {
        open_state(limiter, &limiter->touched[i], request, context);
    }
    return err;
}

/* --- booking --- */

/* HR_E_PENDING unless reserved units cover every charge. The missing units have then been requested from the store. */
HR_APART static enum hr_err cover(struct hr_limiter *limiter)
{
    enum hr_err err = HR_OK;
    for (uint32_t i = 0; i < limiter->touched_count; i++) {
        struct hr_touched *touched = &limiter->touched[i];
        if (!touched->is_charged || touched->cell == NULL || !hr_limiter_is_reserved(limiter, touched)) {
            continue;
        }
        if (touched->cell->reserve == 0) {
            hr_room_add_reserve(limiter, touched->cell);
        }
        if (touched->cell->reserve == 0) {
            return HR_E_FULL;
        }
        if (!hr_reserve_covers(&limiter->reserves, touched->cell->reserve, touched->cost)) {
            err = HR_E_PENDING;
        }
    }
    return err;
}

enum hr_err hr_counter_prepare_charges(struct hr_limiter *limiter, const struct hr_context *context)
{
    enum hr_err err = limiter->draws_room ? hr_room_make(limiter, context) : HR_OK;
    if (err == HR_OK && limiter->sizes.reserves_max > 0) {
        err = cover(limiter);
    }
    if (err == HR_OK && limiter->allocations.used > 0) {
        err = hr_strict_await_logs(limiter, context);
    }
    return err;
}

/* A charge larger than the reserve voids it, so nothing more is spent until the store has a new record. */
enum hr_err hr_counter_book(struct hr_limiter *limiter, struct hr_touched *touched, uint64_t units,
                            struct hr_context *context)
{
    struct hr_version *version = touched->version;
    hr_context_select(context, version);
    if (!hr_room_make_one(limiter, touched, context)) {
        return HR_E_FULL;
    }
    struct hr_cell *cell = touched->cell;
    bool has_kept_rate = cell->version != hr_limiter_version_number(limiter, version);
    if (has_kept_rate) {
        version = &limiter->versions.versions[cell->version];
        hr_context_select(context, version);
    } else {
        hr_counter_write_back(touched);
    }
    cell->flags &= (uint16_t)~HR_CELL_LOWERED;
    context->booked_prefix = (uint32_t)(cell->id.hi >> 32);
    hr_usage_note_take(cell, version, units, context);
    (void)hr_state_book(&cell->state, &version->rule, units, context);
    if (cell->reserve == 0 && hr_limiter_is_reserved(limiter, touched)) {
        hr_room_add_reserve(limiter, cell);
    }
    if (cell->reserve != 0) {
        hr_reserve_take(&limiter->reserves, cell->reserve, units);
    }
    hr_limiter_note_change(limiter, cell, version);
    if (has_kept_rate) {
        open_copy(touched, version, context);
    }
    return HR_OK;
}
