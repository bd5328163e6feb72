#include "limiter/decide/check.h"

#include "base/defect.h"
#include "base/inline.h"
#include "base/minmax.h"
#include "limiter/decide/counter.h"
#include "limiter/decide/fast_path.h"
#include "limiter/decide/loan.h"
#include "limiter/decide/model.h"
#include "limiter/decide/part.h"
#include "limiter/decide/penalty.h"
#include "limiter/decide/resolve.h"
#include "limiter/decide/row.h"
#include "limiter/decide/wait.h"
#include "limiter/memory/room.h"
#include "limiter/strict/lone_copies.h"

/* Charges an admitted request to each counter that it fits: all enforced ones, and each shadow one as if it were
 * enforced. */
static enum hr_err charge_all(struct hr_limiter *limiter, struct hr_resolved *resolved,
                              const struct hr_request *request, struct hr_context *context,
                              struct hr_decision *decision)
{
    bool any = false;
    for (uint32_t i = 0; i < resolved->count; i++) {
        struct hr_touched *touched = &resolved->at[i];
        touched->is_charged = (touched->fits || hr_model_counts_excess(touched)) && touched->cost > 0;
        any |= touched->is_charged;
    }
    if (!any) {
        return HR_OK;
    }
    if (!hr_lone_permits_admission(limiter, resolved)) {
        return HR_E_FULL;
    }
    enum hr_err err = hr_counter_prepare_charges(limiter, resolved, context);
    if (err != HR_OK || request->only_reserves) {
        return err;
    }
    for (uint32_t i = 0; i < resolved->count; i++) {
        struct hr_touched *touched = &resolved->at[i];
        if (touched->is_charged) {
            context->clock = &touched->version->clock;
            context->account = touched->version->account;
            hr_counter_adopt_terms(limiter, touched, context);
            if (!touched->fits) { /* the excess is debt */
                touched->cell->flags &= (uint16_t)~HR_CELL_LOWERED;
            }
            hr_model_charge(limiter, resolved, touched, request->serial, context, &decision->rows[i]);
        }
    }
    return HR_OK;
}

static void tally_one(struct hr_tally *tally, const struct hr_limit *limit, enum hr_mode mode, bool allows,
                      bool is_admitted)
{
    tally->admitted += is_admitted && allows;
    if (!allows) {
        tally->denied++;
        tally->shadow_denied += limit->mode == HR_SHADOW;
        tally->canary_denied += limit->mode != mode;
    }
}

/* With count_denied, book_denied charges what does not fit. */
HR_APART static void log_shadow(struct hr_limiter *limiter, struct hr_touched *touched)
{
    bool is_charged = touched->is_charged || (touched->limit->count_denied && !hr_touched_is_barred(touched));
    touched->logged = hr_shadow_log_add(&limiter->shadow_log,
                                        (struct hr_shadow_check){touched->id.lo, touched->cost, limiter->now.steady,
                                                                 is_charged || (touched->fits && touched->cost == 0)});
}

static void tally(struct hr_limiter *limiter, struct hr_resolved *resolved, const struct hr_decision *decision,
                  bool is_admitted)
{
    for (uint32_t i = 0; i < resolved->count; i++) {
        struct hr_touched *touched = &resolved->at[i];
        if (!hr_row_asks_loan(&decision->rows[i])) {
            tally_one(&hr_limiter_base(limiter, touched->version)->tally, touched->limit, touched->mode,
                      decision->rows[i].allowed, is_admitted);
        }
        if (touched->mode == HR_SHADOW && is_admitted && !touched->version->is_share) {
            log_shadow(limiter, touched);
        }
    }
}

void hr_limiter_count_row(struct hr_limiter *limiter, const struct hr_touch *touch, bool allows, bool is_admitted)
{
    struct hr_version *version = hr_limiter_version(limiter, (uint32_t)(touch->limit - limiter->set->limits));
    tally_one(&version->tally, touch->limit, hr_terms_mode(&touch->terms, touch->limit), allows, is_admitted);
}

/* Charges limits with count_denied; the wait then includes this request's cost. Without memory the charge is lost, but
 * the request is still answered. */
HR_APART static void book_denied(struct hr_limiter *limiter, struct hr_resolved *resolved, bool is_admitted,
                                 struct hr_context *context, struct hr_decision *decision)
{
    for (uint32_t i = 0; i < resolved->count; i++) {
        struct hr_touched *touched = &resolved->at[i];
        if (!touched->limit->count_denied || touched->cost == 0 || touched->is_charged ||
            hr_touched_is_barred(touched) || (touched->fits ? is_admitted : touched->is_presumed) ||
            !hr_model_allows_debt(touched->version)) {
            continue;
        }
        if (hr_counter_book(limiter, resolved, touched, touched->cost, context) == HR_OK && !touched->fits) {
            decision->rows[i].retry_after_ms = hr_row_retry_ms(limiter, touched, context);
            hr_decision_reduce(decision, decision->delay_ms);
        }
    }
}

/* A blocked key gets no more strikes, so its block ends at the announced time. A fallback counter gives no strikes
 * either, nor does presumed usage: those denials are caused by the outage. */
HR_APART static void strike_denied(struct hr_limiter *limiter, const struct hr_resolved *resolved,
                                   struct hr_context *context)
{
    for (uint32_t i = 0; i < resolved->count; i++) {
        const struct hr_touched *touched = &resolved->at[i];
        if (!touched->fits && touched->penalty.reason != HR_REASON_BLOCK && !touched->version->is_share &&
            !touched->is_presumed) {
            (void)hr_penalty_strike(limiter, touched, context);
        }
    }
}

HR_APART static void add_windows(const struct hr_limiter *limiter, const struct hr_resolved *resolved,
                                 struct hr_decision *decision)
{
    for (uint32_t i = 0; i < decision->row_count; i++) {
        const struct hr_touched *touched = &resolved->at[i];
        const struct hr_rule rule = hr_terms_numbers(&touched->terms, touched->limit);
        decision->rows[i].window_ms = hr_rule_window_ms(&rule, limiter->now.wall);
    }
}

/* Fills the rows and the verdict. True if the cost fits every counter, shadow ones included. */
static bool judge_all(struct hr_limiter *limiter, struct hr_resolved *resolved, const struct hr_request *request,
                      struct hr_context *context, struct hr_decision *decision)
{
    bool all_fit = true;
    unsigned options = 0;
    int64_t longest_delay_ms = 0;
    decision->row_count = resolved->count;
    for (uint32_t i = 0; i < resolved->count; i++) {
        int64_t delay_ms = hr_row_judge(limiter, &resolved->at[i], request, context, &decision->rows[i]);
        longest_delay_ms = hr_max(longest_delay_ms, delay_ms);
        all_fit &= resolved->at[i].fits;
        options |= resolved->at[i].terms.options;
    }
    bool lends = (options & (HR_TERM_BORROWS | HR_TERM_LENDS)) == 0 || hr_loan_judge_all(resolved, context, decision);
    hr_decision_reduce(decision, longest_delay_ms);
    decision->allowed &= lends; /* no row of this part denies, but the borrower's will */
    if (request->wants_windows) {
        add_windows(limiter, resolved, decision);
    }
    return all_fit;
}

/* A delayed request takes its turn from the queues. It is judged as a peek, since its demand has been counted. */
HR_APART static bool judge_queued(struct hr_limiter *limiter, struct hr_resolved *resolved,
                                  const struct hr_request *request, struct hr_context *context,
                                  struct hr_decision *decision)
{
    struct hr_request peek = *request;
    peek.peek = true;
    return judge_all(limiter, resolved, &peek, context, decision);
}

HR_APART HR_FLAT enum hr_err hr_check_general(struct hr_limiter *limiter, struct hr_resolved *resolved,
                                              const struct hr_request *request, struct hr_decision *decision)
{
    struct hr_context context = hr_limiter_context(limiter, limiter->now);
    enum hr_err err = hr_counter_open_all(limiter, resolved, request, &context);
    if (err != HR_OK) {
        return err;
    }
    bool all_fit = judge_all(limiter, resolved, request, &context, decision);
    if (decision->delay_ms > 0 && hr_wait_note_delay(resolved)) {
        all_fit = judge_queued(limiter, resolved, request, &context, decision);
    }
    if (hr_limiter_has_outstanding(limiter) && hr_outstanding_delays_check(limiter, resolved, request, &context)) {
        return HR_E_PENDING;
    }
    bool is_admitted = decision->allowed && !request->is_denied;
    if (is_admitted && resolved->draws_room && !hr_room_permits_looks(limiter, resolved, request->peek, &context)) {
        return HR_E_FULL;
    }
    if ((is_admitted || hr_defect(DENIED_CHARGES)) && !request->peek) {
        err = charge_all(limiter, resolved, request, &context, decision);
    }
    if (err != HR_OK) {
        return err;
    }
    bool counts = !request->peek && !request->only_reserves && (is_admitted || !request->is_trial);
    if (counts && !(is_admitted && all_fit)) {
        book_denied(limiter, resolved, is_admitted, &context, decision);
    }
    if (counts) {
        tally(limiter, resolved, decision, is_admitted);
    }
    for (uint32_t i = 0; !request->brief && i < resolved->count; i++) {
        hr_row_report(limiter, &resolved->at[i], &context, &decision->rows[i]);
    }
    if (counts && !all_fit) {
        strike_denied(limiter, resolved, &context);
    }
    for (uint32_t i = 0; counts && is_admitted && i < resolved->count; i++) { /* last, because it moves cells */
        if (resolved->at[i].is_charged && resolved->at[i].needs_gap) {
            hr_wait_take_gap(limiter, &resolved->at[i]);
        }
        hr_loan_note_charge(limiter, &resolved->at[i], false);
    }
    if (request->may_wait && counts && decision->delay_ms > 0) {
        hr_wait_postpone_all(limiter, resolved, decision->delay_ms);
    }
    return HR_OK;
}

/* Only the general path lets a request wait for tokens, or a peek for outstanding hot blocks. */
enum hr_err hr_check_resolved(struct hr_limiter *limiter, struct hr_resolved *resolved,
                              const struct hr_request *request, struct hr_decision *decision)
{
    bool is_decided = !request->may_wait && !(request->peek && hr_limiter_has_outstanding(limiter)) &&
                      hr_fast_path_decide(limiter, resolved, request, decision);
    return is_decided ? HR_OK : hr_check_general(limiter, resolved, request, decision);
}

/* Decides the counters without a hot block, all or nothing with those that have one. */
HR_APART static enum hr_err check_with_blocks(struct hr_limiter *limiter, struct hr_resolved *resolved,
                                              const struct hr_request *request, const struct hr_hot_plan *plan,
                                              struct hr_decision *decision)
{
    struct hr_hot_rows by_block;
    struct hr_request own = *request;
    own.is_denied |= !hr_hot_set_aside(plan, resolved, &by_block);
    enum hr_err err = hr_check_resolved(limiter, resolved, &own, decision);
    if (err == HR_OK) {
        hr_hot_add_rows(limiter, &by_block, &own, decision);
    }
    return err;
}

enum hr_err hr_limiter_check_planned(struct hr_limiter *limiter, const struct hr_request *request,
                                     const struct hr_prepared *prepared, const struct hr_hot_plan *plan,
                                     struct hr_now now, struct hr_decision *ret_decision)
{
    struct hr_resolved resolved;
    hr_limiter_advance(limiter, now);
    if (hr_resolve_is_current(limiter, prepared)) {
        hr_resolve_prepared(limiter, &resolved, prepared);
    } else {
        enum hr_err err = hr_resolve(limiter, &resolved, request);
        if (err != HR_OK) {
            return err;
        }
    }
    if (resolved.rule != NULL && resolved.count == 0) {
        bool allowed = resolved.rule->action == HR_ACCESS_ALLOW;
        hr_decision_by_rule(ret_decision, resolved.rule->name, allowed, allowed ? 0 : HR_NEVER_MS);
        return HR_OK;
    }
    return plan != NULL ? check_with_blocks(limiter, &resolved, request, plan, ret_decision)
                        : hr_check_resolved(limiter, &resolved, request, ret_decision);
}

enum hr_err hr_limiter_check_prepared(struct hr_limiter *limiter, const struct hr_request *request,
                                      const struct hr_prepared *prepared, struct hr_now now,
                                      struct hr_decision *ret_decision)
{
    return hr_limiter_check_planned(limiter, request, prepared, NULL, now, ret_decision);
}

enum hr_err hr_limiter_check(struct hr_limiter *limiter, const struct hr_request *request, struct hr_now now,
                             struct hr_decision *ret_decision)
{
    static const struct hr_prepared unprepared;
    return hr_limiter_check_prepared(limiter, request, &unprepared, now, ret_decision);
}
