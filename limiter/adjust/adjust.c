#include "limiter/adjust/adjust.h"

#include "limiter/adjust/clear.h"
#include "limiter/adjust/refund.h"
#include "limiter/decide/counter.h"
#include "limiter/decide/penalty.h"
#include "limiter/decide/resolve.h"
#include "limiter/decide/throttle.h"
#include "limiter/loose/slots.h"
#include "limiter/memory/room.h"

/* --- selecting counters --- */

static bool is_divided(const struct hr_limiter *limiter, const struct hr_limit *limit)
{
    return hr_limit_is_strict(limit) && limiter->versions.has_allocations;
}

static bool counts_cost(const struct hr_limit *limit)
{
    return hr_algorithm_has_rate(limit->rule.algorithm) || limit->rule.algorithm == HR_QUOTA;
}

static bool concerns(const struct hr_limiter *limiter, struct hr_adjustment adjustment, const struct hr_limit *limit)
{
    switch (adjustment.kind) {
    case HR_ADJUST_CHARGE:
        return counts_cost(limit) && !is_divided(limiter, limit);
    case HR_ADJUST_REPORT:
        return limit->penalty != NULL && hr_status_set_has(&limit->penalty->on_status, adjustment.status);
    case HR_ADJUST_NONE: /* older nodes route refunds and resets by all the counters that they touch */
    case HR_ADJUST_REFUND:
    case HR_ADJUST_RESET:
        break;
    }
    return true;
}

/* A region's share of a strict cap cannot go into debt, and no region can clear what the others have spent. */
static enum hr_err check_strict(struct hr_limiter *limiter, enum hr_adjust_kind kind, const struct hr_limit *limit)
{
    if (kind == HR_ADJUST_CHARGE && is_divided(limiter, limit) && counts_cost(limit) && limit->mode == HR_ENFORCE) {
        return hr_limiter_refuse(
            limiter, "limit ", limit->name,
            " is a strict global cap, which cannot go into debt: give it cap: loose, or name the others in limits");
    }
    if (kind == HR_ADJUST_RESET && is_divided(limiter, limit) && limit->penalty == NULL) {
        return hr_limiter_refuse(limiter, "limit ", limit->name,
                                 " is a strict global cap, which cannot be reset: give it cap: loose, or use refund");
    }
    return HR_OK;
}

static struct hr_request with_purpose(const struct hr_request *request, enum hr_adjust_kind kind)
{
    static const enum hr_purpose purposes[] = {[HR_ADJUST_NONE] = HR_FOR_CHECK,
                                               [HR_ADJUST_REFUND] = HR_FOR_CHARGE,
                                               [HR_ADJUST_CHARGE] = HR_FOR_CHARGE,
                                               [HR_ADJUST_RESET] = HR_FOR_RESET,
                                               [HR_ADJUST_REPORT] = HR_FOR_REPORT};
    struct hr_request copy = *request;
    copy.purpose = purposes[kind];
    copy.peek = copy.peek && kind == HR_ADJUST_NONE;
    return copy;
}

enum hr_err hr_limiter_touches_for(struct hr_limiter *limiter, const struct hr_request *request,
                                   struct hr_adjustment adjustment, struct hr_touches *ret_touches)
{
    if (adjustment.kind == HR_ADJUST_NONE) {
        return hr_limiter_touches(limiter, request, ret_touches);
    }
    const struct hr_request asked = with_purpose(request, adjustment.kind);
    uint32_t kept = 0;
    enum hr_err err = hr_limiter_touches(limiter, &asked, ret_touches);
    for (uint32_t i = 0; err == HR_OK && i < ret_touches->count; i++) {
        const struct hr_touch touch = ret_touches->at[i];
        err = check_strict(limiter, adjustment.kind, touch.limit);
        if (concerns(limiter, adjustment, touch.limit)) {
            ret_touches->at[kept++] = touch;
        }
    }
    ret_touches->count = kept;
    return err;
}

static enum hr_err narrow_touched(struct hr_limiter *limiter, struct hr_adjustment adjustment)
{
    uint32_t kept = 0;
    enum hr_err err = HR_OK;
    for (uint32_t i = 0; err == HR_OK && i < limiter->touched_count; i++) {
        const struct hr_touched touched = limiter->touched[i];
        err = check_strict(limiter, adjustment.kind, touched.limit);
        if (concerns(limiter, adjustment, touched.limit)) {
            limiter->touched[kept++] = touched;
        }
    }
    limiter->touched_count = kept;
    return err;
}

/* --- refund and charge --- */

static bool awaits_recall(struct hr_limiter *limiter, enum hr_adjust_kind kind, struct hr_context *context)
{
    return hr_limiter_has_outstanding(limiter) && hr_outstanding_delays_adjustment(limiter, kind, context);
}

static enum hr_err open_all(struct hr_limiter *limiter, const struct hr_request *request, enum hr_adjust_kind kind,
                            struct hr_context *context)
{
    enum hr_err err = hr_counter_open_all(limiter, request, context);
    return err == HR_OK && awaits_recall(limiter, kind, context) ? HR_E_PENDING : err;
}

static enum hr_err refund(struct hr_limiter *limiter, const struct hr_request *request, struct hr_context *context)
{
    const hr_ns age_ns = (hr_ns)hr_usage_min(request->age_ms, HR_PERIOD_NS_MAX / HR_NS_PER_MS) * HR_NS_PER_MS;
    enum hr_err err = open_all(limiter, request, HR_ADJUST_REFUND, context);
    bool any = false;
    for (uint32_t i = 0; err == HR_OK && i < limiter->touched_count; i++) {
        struct hr_touched *touched = &limiter->touched[i];
        if (counts_cost(touched->limit)) {
            hr_context_select(context, touched->version);
            any |= hr_refund_counter(limiter, touched, age_ns, context);
        }
    }
    return err != HR_OK || any ? err : HR_E_NOT_FOUND;
}

/* Memory and reserved units are obtained first, so that an error leaves every counter unchanged. */
static enum hr_err charge(struct hr_limiter *limiter, const struct hr_request *request, struct hr_context *context)
{
    enum hr_err err = open_all(limiter, request, HR_ADJUST_CHARGE, context);
    for (uint32_t i = 0; err == HR_OK && i < limiter->touched_count; i++) {
        limiter->touched[i].is_charged = limiter->touched[i].cost > 0;
    }
    err = err != HR_OK ? err : hr_counter_prepare_charges(limiter, context);
    bool any = false;
    for (uint32_t i = 0; err == HR_OK && i < limiter->touched_count; i++) {
        struct hr_touched *touched = &limiter->touched[i];
        any |= touched->is_charged && hr_counter_book(limiter, touched, touched->cost, context) == HR_OK;
    }
    return err != HR_OK || any ? err : HR_E_NOT_FOUND;
}

/* --- reset and report --- */

/* False: there was nothing to clear. Other regions may hold usage of a loose counter that is untouched here. */
static bool clear_counter(struct hr_limiter *limiter, struct hr_id128 id, bool is_loose, struct hr_context *context)
{
    struct hr_cell *cell = hr_table_find(&limiter->table, id);
    const struct hr_version *version = cell == NULL ? NULL : hr_limiter_bring_up_to_date(limiter, cell, context);
    if (version == NULL) {
        return false;
    }
    bool has_leases = hr_algorithm(version->rule.algorithm)->has_leases;
    bool is_shared = !has_leases && hr_usage_is_on(&limiter->usage) && (is_loose || (cell->flags & HR_CELL_USAGE) != 0);
    if (is_shared) {
        hr_usage_note_reset(cell, version, context);
    } else if (hr_state_is_untouched(&cell->state, &version->rule, context)) {
        return false;
    }
    if (has_leases) {
        hr_concurrency_clear(&cell->state.concurrency, &limiter->leases);
        hr_slots_note_change(limiter, cell, context);
    } else {
        hr_counter_clear(limiter, cell, version, context);
    }
    return true;
}

/* A loose counter that is unknown in this region gets a cell, to carry the reset to the other regions. */
static bool reset_counter(struct hr_limiter *limiter, const struct hr_touched *touched, struct hr_id128 id,
                          struct hr_context *context)
{
    bool is_loose = touched->version->is_loose && hr_usage_is_on(&limiter->usage) &&
                    !hr_algorithm(touched->version->rule.algorithm)->has_leases;
    if (is_loose && hr_table_find(&limiter->table, id) == NULL) {
        hr_room_sweep_due(limiter, context->now);
        (void)hr_limiter_insert_cell(limiter, id, touched->version);
    }
    return clear_counter(limiter, id, is_loose, context);
}

static enum hr_err reset(struct hr_limiter *limiter, struct hr_context *context)
{
    bool any = false;
    for (uint32_t i = 0; i < limiter->touched_count; i++) {
        const struct hr_touched *touched = &limiter->touched[i];
        any |= hr_penalty_clear(limiter, touched, context);
        if (hr_algorithm(touched->limit->rule.algorithm)->has_twin) {
            any |= reset_counter(limiter, touched, hr_retry_budget_twin(touched->id), context);
        }
        any |= !is_divided(limiter, touched->limit) && reset_counter(limiter, touched, touched->id, context);
    }
    return any ? HR_OK : HR_E_NOT_FOUND;
}

static enum hr_err report(struct hr_limiter *limiter, uint16_t status, struct hr_context *context)
{
    bool any = false;
    for (uint32_t i = 0; i < limiter->touched_count; i++) {
        any |= hr_penalty_report(limiter, &limiter->touched[i], status, context);
    }
    return any ? HR_OK : HR_E_NOT_FOUND;
}

/* --- entry points --- */

static enum hr_err adjust_touched(struct hr_limiter *limiter, const struct hr_request *request,
                                  struct hr_adjustment adjustment, struct hr_now now)
{
    struct hr_context context = hr_limiter_context(limiter, hr_limiter_set_time(limiter, now));
    enum hr_err err = narrow_touched(limiter, adjustment);
    if (err != HR_OK) {
        return err;
    }
    switch (adjustment.kind) {
    case HR_ADJUST_REFUND:
        return refund(limiter, request, &context);
    case HR_ADJUST_CHARGE:
        return charge(limiter, request, &context);
    case HR_ADJUST_RESET:
        return awaits_recall(limiter, HR_ADJUST_RESET, &context) ? HR_E_PENDING : reset(limiter, &context);
    case HR_ADJUST_REPORT:
        return report(limiter, adjustment.status, &context);
    case HR_ADJUST_NONE:
        break;
    }
    return HR_E_NOT_FOUND;
}

enum hr_err hr_limiter_adjust(struct hr_limiter *limiter, const struct hr_request *request,
                              struct hr_adjustment adjustment, struct hr_now now)
{
    const struct hr_request asked = with_purpose(request, adjustment.kind);
    hr_limiter_advance(limiter, now);
    enum hr_err err = hr_limiter_touch(limiter, &asked);
    return err != HR_OK ? err : adjust_touched(limiter, &asked, adjustment, now);
}

enum hr_err hr_limiter_adjust_part(struct hr_limiter *limiter, const struct hr_request *request,
                                   struct hr_adjustment adjustment, struct hr_counters part, struct hr_now now)
{
    const struct hr_request asked = with_purpose(request, adjustment.kind);
    enum hr_err err = hr_limiter_touch_part(limiter, part);
    return err != HR_OK ? err : adjust_touched(limiter, &asked, adjustment, now);
}

enum hr_err hr_limiter_charge(struct hr_limiter *limiter, const struct hr_request *request, struct hr_now now)
{
    return hr_limiter_adjust(limiter, request, (struct hr_adjustment){.kind = HR_ADJUST_CHARGE}, now);
}

enum hr_err hr_limiter_reset(struct hr_limiter *limiter, const struct hr_request *request, struct hr_now now)
{
    return hr_limiter_adjust(limiter, request, (struct hr_adjustment){.kind = HR_ADJUST_RESET}, now);
}

enum hr_err hr_limiter_report(struct hr_limiter *limiter, const struct hr_request *request, uint16_t status,
                              struct hr_now now)
{
    return hr_limiter_adjust(limiter, request, (struct hr_adjustment){HR_ADJUST_REPORT, status}, now);
}

void hr_limiter_report_signals(struct hr_limiter *limiter, const struct hr_request *request, uint16_t status,
                               struct hr_now now)
{
    struct hr_signal_states *signals = &limiter->live.signals;
    if (signals->count == 0) {
        return;
    }
    hr_stage_run(limiter->set->policy, request, &limiter->live, hr_limiter_set_time(limiter, now), &limiter->staged);
    for (uint32_t i = 0; i < signals->count; i++) {
        const struct hr_signal *spec = signals->all[i].spec;
        if (spec->kind == HR_SIGNAL_BREAKER && hr_staged_holds(&limiter->staged, spec->when)) {
            hr_signals_count(signals, i, hr_status_set_has(&spec->errors, status), limiter->staged.now.steady);
        }
    }
}

enum hr_err hr_limiter_refund_key(struct hr_limiter *limiter, const struct hr_limit *limit, struct hr_throttle_key key,
                                  const struct hr_request *request, struct hr_now now)
{
    const struct hr_request asked = with_purpose(request, HR_ADJUST_REFUND);
    enum hr_err err = hr_throttle_touch(limiter, limit, key);
    return err != HR_OK ? err : adjust_touched(limiter, &asked, (struct hr_adjustment){.kind = HR_ADJUST_REFUND}, now);
}

/* A key has one counter for each period and algorithm, so try those of all inline rules in use. */
enum hr_err hr_limiter_reset_key(struct hr_limiter *limiter, struct hr_span key, struct hr_now now)
{
    struct hr_context context = hr_limiter_context(limiter, hr_limiter_set_time(limiter, now));
    const struct hr_versions *versions = &limiter->versions;
    const struct hr_id128 key_id = hr_limiter_inline_counter(limiter, key);
    const struct hr_rule *last = NULL;
    bool any = clear_counter(limiter, key_id, false, &context); /* as protocol level 0 names it */
    for (uint32_t i = versions->inline_first; i < versions->inline_end; i++) {
        const struct hr_rule *rule = &versions->versions[i].rule;
        bool is_seen = last != NULL && last->period_ns == rule->period_ns && last->algorithm == rule->algorithm;
        if (versions->versions[i].in_use && !is_seen) {
            any |= clear_counter(limiter, hr_throttle_id(limiter, key_id, rule), false, &context);
            last = rule;
        }
    }
    return any ? HR_OK : HR_E_NOT_FOUND;
}
