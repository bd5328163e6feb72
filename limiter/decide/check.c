/* The general path of a check: judge every touched counter, reduce, then charge all or none. */
#include "base/defect.h"
#include "base/inline.h"
#include "limiter/adjust/adjust.h"
#include "limiter/decide/counter.h"
#include "limiter/decide/fast_path.h"
#include "limiter/decide/penalty.h"
#include "limiter/decide/resolve.h"
#include "limiter/decide/row.h"
#include "limiter/loose/slots.h"
#include "limiter/strict/strict.h"

static void charge(struct hr_limiter *limiter, struct hr_touched *touched, const struct hr_request *request,
                   struct hr_context *context, struct hr_row *row)
{
    if (touched->allocation != NULL) {
        hr_strict_charge(touched, touched->cost, context);
    }
    if (hr_limiter_has_no_cell(touched->version)) {
        return;
    }
    struct hr_grant grant = {
        .counter = touched->id,
        .account = touched->version->account,
        .is_saved = hr_limiter_durability(limiter, touched->version) != HR_MEMORY,
    };
    row->has_lease = hr_algorithm(touched->version->rule.algorithm)->has_leases;
    if (row->has_lease) {
        struct hr_id128 name = hr_limiter_lease_name(limiter, request->serial, touched->version);
        row->lease = grant.lease = hr_lease_id_of(name, touched->id);
    }
    touched->slowed_from = 0;
    if (touched->cell->version != hr_limiter_version_number(limiter, touched->version)) {
        touched->slowed_from = touched->cell->version;
        hr_counter_switch(limiter, touched->cell, touched->version, context);
    }
    hr_counter_write_back(touched);
    if (touched->version->is_loose) {
        hr_usage_note_take(touched->cell, touched->version, touched->cost, context);
    }
    hr_state_take(touched->state, &touched->version->rule, touched->cost, grant, context);
    if (row->has_lease) {
        hr_slots_note_change(limiter, touched->cell, context);
    }
    if (touched->cell->reserve != 0) {
        hr_reserve_take(&limiter->reserves, touched->cell->reserve, touched->cost);
    }
    hr_limiter_note_change(limiter, touched->cell, touched->version);
}

/* Charges an admitted request to each counter that it fits: all enforced ones, and each shadow one as if it were
 * enforced. */
static enum hr_err charge_all(struct hr_limiter *limiter, const struct hr_request *request, struct hr_context *context,
                              struct hr_decision *decision)
{
    bool any = false;
    for (uint32_t i = 0; i < limiter->touched_count; i++) {
        struct hr_touched *touched = &limiter->touched[i];
        touched->is_charged = touched->fits && touched->cost > 0;
        any |= touched->is_charged;
    }
    if (!any) {
        return HR_OK;
    }
    enum hr_err err = hr_counter_prepare_charges(limiter, context);
    if (err != HR_OK || request->only_reserves) {
        return err;
    }
    for (uint32_t i = 0; i < limiter->touched_count; i++) {
        struct hr_touched *touched = &limiter->touched[i];
        if (touched->is_charged) {
            context->clock = &touched->version->clock;
            context->account = touched->version->account;
            charge(limiter, touched, request, context, &decision->rows[i]);
        }
    }
    return HR_OK;
}

static void tally(struct hr_limiter *limiter, bool is_admitted)
{
    for (uint32_t i = 0; i < limiter->touched_count; i++) {
        const struct hr_touched *touched = &limiter->touched[i];
        struct hr_tally *tally = &hr_limiter_base(limiter, touched->version)->tally;
        tally->admitted += is_admitted && touched->fits;
        if (!touched->fits) {
            tally->denied++;
            tally->shadow_denied += touched->limit->mode == HR_SHADOW;
            tally->canary_denied += touched->limit->mode != touched->mode;
        }
    }
}

/* Charges limits with count_denied; the wait then includes this request's cost. Without memory the charge is lost, but
 * the request is still answered. */
HR_APART static void book_denied(struct hr_limiter *limiter, bool is_admitted, struct hr_context *context,
                                 struct hr_decision *decision)
{
    for (uint32_t i = 0; i < limiter->touched_count; i++) {
        struct hr_touched *touched = &limiter->touched[i];
        if (!touched->limit->count_denied || touched->cost == 0 || hr_touched_is_barred(touched) ||
            (is_admitted && touched->fits) || touched->allocation != NULL) {
            continue;
        }
        if (hr_counter_book(limiter, touched, touched->cost, context) == HR_OK && !touched->fits) {
            decision->rows[i].retry_after_ms = hr_row_retry_ms(limiter, touched, context);
            hr_decision_reduce(decision, decision->delay_ms);
        }
    }
}

/* A blocked key gets no more strikes, so its block ends at the announced time. A fallback counter gives no strikes
 * either: its denials are caused by the outage. */
HR_APART static void strike_denied(struct hr_limiter *limiter, struct hr_context *context)
{
    for (uint32_t i = 0; i < limiter->touched_count; i++) {
        const struct hr_touched *touched = &limiter->touched[i];
        if (!touched->fits && touched->penalty.reason != HR_REASON_BLOCK && !touched->version->is_share) {
            (void)hr_penalty_strike(limiter, touched, context);
        }
    }
}

HR_APART static void add_windows(const struct hr_limiter *limiter, struct hr_decision *decision)
{
    for (uint32_t i = 0; i < decision->row_count; i++) {
        const struct hr_touched *touched = &limiter->touched[i];
        decision->rows[i].window_ms = hr_rule_window_ms(hr_terms_rule(&touched->terms, touched->limit), limiter->wall);
    }
}

/* Fills the rows and the verdict. True if the cost fits every counter, shadow ones included. */
static bool judge_all(struct hr_limiter *limiter, const struct hr_request *request, struct hr_context *context,
                      struct hr_decision *decision)
{
    bool all_fit = true;
    int64_t longest_delay_ms = 0;
    decision->row_count = limiter->touched_count;
    for (uint32_t i = 0; i < limiter->touched_count; i++) {
        int64_t delay_ms = hr_row_judge(limiter, &limiter->touched[i], request, context, &decision->rows[i]);
        longest_delay_ms = delay_ms > longest_delay_ms ? delay_ms : longest_delay_ms;
        all_fit &= limiter->touched[i].fits;
    }
    hr_decision_reduce(decision, longest_delay_ms);
    if (request->wants_windows) {
        add_windows(limiter, decision);
    }
    return all_fit;
}

/* Decides over any limits, all or nothing. */
HR_APART HR_FLAT static enum hr_err decide_any(struct hr_limiter *limiter, const struct hr_request *request,
                                               struct hr_now now, struct hr_decision *decision)
{
    struct hr_context context = hr_limiter_context(limiter, now);
    enum hr_err err = hr_counter_open_all(limiter, request, &context);
    if (err != HR_OK) {
        return err;
    }
    bool all_fit = judge_all(limiter, request, &context, decision);
    if (hr_limiter_has_outstanding(limiter) && hr_outstanding_delays_check(limiter, request)) {
        return HR_E_PENDING;
    }
    bool is_admitted = decision->allowed && !request->is_denied;
    if ((is_admitted || hr_defect(DENIED_CHARGES)) && !request->peek) {
        err = charge_all(limiter, request, &context, decision);
    }
    if (err != HR_OK) {
        return err;
    }
    bool counts = !request->peek && !request->only_reserves && (is_admitted || !request->is_trial);
    if (counts && !(is_admitted && all_fit)) {
        book_denied(limiter, is_admitted, &context, decision);
    }
    if (counts) {
        tally(limiter, is_admitted);
    }
    for (uint32_t i = 0; !request->brief && i < limiter->touched_count; i++) {
        hr_row_report(&limiter->touched[i], &context, &decision->rows[i]);
    }
    if (counts && !all_fit) {
        strike_denied(limiter, &context);
    }
    return HR_OK;
}

/* A peek may have to wait for outstanding hot blocks, which only the general path handles. */
static inline bool decide_fast(struct hr_limiter *limiter, const struct hr_request *request, hr_ns now,
                               struct hr_decision *decision)
{
    return !(request->peek && hr_limiter_has_outstanding(limiter)) &&
           hr_fast_path_decide(limiter, request, now, decision);
}

/* Decides over the resolved counters. */
static enum hr_err decide(struct hr_limiter *limiter, const struct hr_request *request, struct hr_now now,
                          struct hr_decision *decision)
{
    return decide_fast(limiter, request, now.steady, decision) ? HR_OK : decide_any(limiter, request, now, decision);
}

/* The same for a prepared request, whose terms are plain but not filled in. */
static enum hr_err decide_plain(struct hr_limiter *limiter, const struct hr_request *request, struct hr_now now,
                                struct hr_decision *decision)
{
    if (decide_fast(limiter, request, now.steady, decision)) {
        return HR_OK;
    }
    for (uint32_t i = 0; i < limiter->touched_count; i++) {
        limiter->touched[i].terms = (struct hr_terms){0};
    }
    return decide_any(limiter, request, now, decision);
}

enum hr_err hr_limiter_check(struct hr_limiter *limiter, const struct hr_request *request, struct hr_now now,
                             struct hr_decision *ret_decision)
{
    now = hr_limiter_set_time(limiter, now);
    enum hr_err err = hr_limiter_touch(limiter, request);
    if (err == HR_OK && limiter->rule != NULL && limiter->touched_count == 0) {
        bool allowed = limiter->rule->action == HR_ACCESS_ALLOW;
        hr_decision_by_rule(ret_decision, limiter->rule->name, allowed, allowed ? 0 : HR_NEVER_MS);
        return HR_OK;
    }
    if (err != HR_OK) {
        return err;
    }
    return limiter->plan != NULL ? hr_hot_decide(limiter, request, now, decide, ret_decision)
                                 : decide(limiter, request, now, ret_decision);
}

enum hr_err hr_limiter_check_prepared(struct hr_limiter *limiter, const struct hr_request *request,
                                      const struct hr_prepared *prepared, struct hr_now now,
                                      struct hr_decision *ret_decision)
{
    if (!hr_resolve_prepared(limiter, prepared)) {
        return hr_limiter_check(limiter, request, now, ret_decision);
    }
    now = hr_limiter_set_time(limiter, now);
    return limiter->plan != NULL ? hr_hot_decide(limiter, request, now, decide_plain, ret_decision)
                                 : decide_plain(limiter, request, now, ret_decision);
}

enum hr_err hr_limiter_throttle(struct hr_limiter *limiter, const struct hr_limit *limit, struct hr_span key,
                                const struct hr_request *request, struct hr_now now, struct hr_decision *ret_decision)
{
    now = hr_limiter_set_time(limiter, now);
    enum hr_err err = hr_limiter_touch_key(limiter, limit, key);
    return err != HR_OK ? err : decide(limiter, request, now, ret_decision);
}

/* Never the fast path: the caller reads `is_charged` afterwards, which only the general path sets. */
enum hr_err hr_limiter_decide_touched(struct hr_limiter *limiter, const struct hr_request *request, struct hr_now now,
                                      struct hr_decision *ret_decision)
{
    return decide_any(limiter, request, hr_limiter_set_time(limiter, now), ret_decision);
}

enum hr_err hr_limiter_refund(struct hr_limiter *limiter, const struct hr_request *request, struct hr_now now)
{
    return hr_limiter_adjust(limiter, request, (struct hr_adjustment){.kind = HR_ADJUST_REFUND}, now);
}
