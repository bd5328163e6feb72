/* The general path of a check and of a refund: judge every touched counter, reduce, then charge all or none. */
#include "base/defect.h"
#include "limiter/fast_path.h"
#include "limiter/limiter_state.h"
#include "limiter/resolve.h"
#include "limiter/room.h"
#include "limiter/share/strict.h"
#include "limiter/throttle.h"
#include "limiter/usage/slots.h"

/* The period that a quota's count is charged to under another rule. Of quotas only a node's parts come here, and all
 * of those go by UTC (part.h). */
static int64_t period_under(const struct hr_rule *from, const struct hr_rule *to, struct hr_wall wall)
{
    bool is_same = to->algorithm != HR_QUOTA || from->unit == to->unit;
    return is_same ? HR_PERIOD_SAME : hr_period_at(to->zone, to->unit, wall.ns / HR_NS_PER_S).number;
}

/* A cell that does not come to the version at hand by itself. It was written under another rule given on the spot, or
 * by this node's part of a limit when other nodes were live, and is restated; or its limit was gone for a while, and
 * the new one of that name starts afresh. */
static void settle_version(struct hr_limiter *limiter, struct hr_touched *touched, struct hr_context *context)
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
    (void)hr_limiter_bring_up_to_date(limiter, cell, context);
}

/* Brings the counter's state to now, and sees whether it has room for cost. */
static void judge(struct hr_limiter *limiter, struct hr_touched *touched, uint64_t cost, struct hr_context *context)
{
    if (touched->cell != NULL) {
        const struct hr_version *version = hr_limiter_bring_up_to_date(limiter, touched->cell, context);
        if (version == NULL || version != touched->version) {
            settle_version(limiter, touched, context);
        }
    }
    if (touched->cell != NULL && !hr_limiter_moves_when_charged(touched->version)) {
        touched->state = &touched->cell->state;
    } else {
        touched->fresh = (union hr_state){0};
        if (touched->cell != NULL) {
            touched->fresh = touched->cell->state;
        }
        touched->state = &touched->fresh;
        hr_limiter_face(context, touched->version);
        hr_state_advance(&touched->fresh, &touched->version->rule, context);
    }
    touched->fits = hr_state_fits(touched->state, &touched->version->rule, cost, context);
}

/* As judge, for any counter; asks: the request would spend, so that what it wants counts as demand. */
static void judge_any(struct hr_limiter *limiter, struct hr_touched *touched, bool asks, struct hr_context *context)
{
    if (!hr_limiter_has_no_cell(touched->version)) {
        judge(limiter, touched, touched->cost, context);
    } else {
        touched->fresh = (union hr_state){0};
        touched->state = &touched->fresh;
        touched->fits = true;
        hr_limiter_face(context, touched->version);
    }
    if (touched->stake != NULL) {
        hr_strict_judge(limiter, touched, touched->cost, asks, context);
    }
}

static int64_t retry_ms(const struct hr_touched *touched, uint64_t cost, const struct hr_context *context)
{
    const struct hr_rule *rule = &touched->version->rule;
    if (touched->stake == NULL || !hr_state_fits(touched->state, rule, cost, context)) {
        return hr_state_retry_ms(touched->state, rule, cost, context);
    }
    const struct hr_staked staked = hr_limiter_staked(touched, context);
    return hr_staked_retry_ms(&staked, cost);
}

static int64_t delay_ms(const struct hr_touched *touched, const struct hr_context *context)
{
    const struct hr_staked staked = hr_limiter_staked(touched, context);
    return touched->stake == NULL ? hr_state_delay_ms(touched->state, staked.rule, context)
                                  : hr_staked_delay_ms(&staked);
}

/* Fills one limit's row, before anything is taken. Returns the delay that it imposes on an admitted request. */
static int64_t fill_row(const struct hr_touched *touched, struct hr_context *context, struct hr_row *row)
{
    context->clock = &touched->version->clock;
    *row = (struct hr_row){.limit = touched->limit, .counter = touched->id, .allowed = touched->fits};
    if (!touched->fits) {
        row->wants_share = hr_strict_wants_share(touched, touched->cost, context);
        row->retry_after_ms = retry_ms(touched, touched->cost, context);
        return 0;
    }
    return touched->limit->mode == HR_ENFORCE ? delay_ms(touched, context) : 0;
}

/* Makes the state that was looked at the counter's own, before it changes. */
static void write_back(struct hr_touched *touched)
{
    if (touched->cell != NULL && touched->state == &touched->fresh) {
        touched->cell->state = touched->fresh;
        touched->state = &touched->cell->state;
    }
}

static void charge(struct hr_limiter *limiter, struct hr_touched *touched, const struct hr_request *request,
                   const struct hr_context *context, struct hr_row *row)
{
    if (touched->stake != NULL) {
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
    write_back(touched);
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

/* Is all that is to be charged covered by what the store knows? If not, the raises that it waits for are on their way.
 */
static enum hr_err cover(struct hr_limiter *limiter)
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

/* A request that is admitted is charged to each limit that it fits: the enforced ones, all of which it does, and those
 * in shadow as if each were enforced too. */
static enum hr_err charge_all(struct hr_limiter *limiter, const struct hr_request *request, struct hr_context *context,
                              struct hr_decision *decision)
{
    for (uint32_t i = 0; i < limiter->touched_count; i++) {
        limiter->touched[i].is_charged = limiter->touched[i].fits;
    }
    enum hr_err err = limiter->draws_room ? hr_room_make(limiter, context) : HR_OK;
    if (err == HR_OK && limiter->sizes.reserves_max > 0) {
        err = cover(limiter);
    }
    if (err == HR_OK && limiter->stakes.used > 0) {
        err = hr_strict_await_logs(limiter, context);
    }
    if (err != HR_OK || request->is_ahead) {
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

static void tally(struct hr_limiter *limiter, bool is_charged)
{
    for (uint32_t i = 0; i < limiter->touched_count; i++) {
        const struct hr_touched *touched = &limiter->touched[i];
        touched->version->tally.admitted += is_charged && touched->fits;
        touched->version->tally.denied += !touched->fits;
    }
}

/* The numbers that stand after the decision. */
static void report(struct hr_limiter *limiter, struct hr_context *context, struct hr_decision *decision)
{
    for (uint32_t i = 0; i < limiter->touched_count; i++) {
        const struct hr_touched *touched = &limiter->touched[i];
        struct hr_row *row = &decision->rows[i];
        context->clock = &touched->version->clock;
        if (touched->stake != NULL) {
            hr_strict_report(touched, context, row);
            continue;
        }
        row->remaining = hr_state_remaining(touched->state, &touched->version->rule, context);
        row->reset_after_ms = hr_state_reset_ms(touched->state, &touched->version->rule, context);
    }
}

/* Decides over any limits, all or nothing. */
static enum hr_err decide_any(struct hr_limiter *limiter, const struct hr_request *request, struct hr_now now,
                              struct hr_decision *decision)
{
    hr_resolve_costs(limiter, request);
    hr_room_locate(limiter, now);
    enum hr_err err = hr_strict_find(limiter, now);
    if (err != HR_OK) {
        return err;
    }
    struct hr_context context = hr_limiter_context(limiter, now);
    decision->row_count = limiter->touched_count;
    int64_t longest_delay_ms = 0;
    for (uint32_t i = 0; i < limiter->touched_count; i++) {
        judge_any(limiter, &limiter->touched[i], !request->peek && !request->is_ahead, &context);
        int64_t wait_ms = fill_row(&limiter->touched[i], &context, &decision->rows[i]);
        longest_delay_ms = wait_ms > longest_delay_ms ? wait_ms : longest_delay_ms;
    }
    hr_decision_reduce(decision, longest_delay_ms);
    if ((decision->allowed || hr_defect(DENIED_CHARGES)) && !request->peek && request->cost > 0) {
        err = charge_all(limiter, request, &context, decision);
    }
    if (!request->peek && !request->is_ahead && err == HR_OK && (decision->allowed || !request->is_trial)) {
        tally(limiter, decision->allowed);
    }
    if (err == HR_OK && !request->brief) {
        report(limiter, &context, decision);
    }
    return err;
}

/* Decides over the limits whose counters have been identified. */
static inline enum hr_err decide(struct hr_limiter *limiter, const struct hr_request *request, struct hr_now now,
                                 struct hr_decision *decision)
{
    return hr_fast_path_decide(limiter, request, now.steady, decision) ? HR_OK
                                                                       : decide_any(limiter, request, now, decision);
}

enum hr_err hr_limiter_check(struct hr_limiter *limiter, const struct hr_request *request, struct hr_now now,
                             struct hr_decision *ret_decision)
{
    enum hr_err err = hr_limiter_touch(limiter, request);
    now = hr_limiter_settle_now(limiter, now);
    return err != HR_OK ? err : decide(limiter, request, now, ret_decision);
}

enum hr_err hr_limiter_check_prepared(struct hr_limiter *limiter, const struct hr_request *request,
                                      const struct hr_prepared *prepared, struct hr_now now,
                                      struct hr_decision *ret_decision)
{
    if (!hr_resolve_prepared(limiter, prepared)) {
        return hr_limiter_check(limiter, request, now, ret_decision);
    }
    return decide(limiter, request, hr_limiter_settle_now(limiter, now), ret_decision);
}

enum hr_err hr_limiter_throttle(struct hr_limiter *limiter, const struct hr_limit *limit, struct hr_span key,
                                const struct hr_request *request, struct hr_now now, struct hr_decision *ret_decision)
{
    now = hr_limiter_settle_now(limiter, now);
    uint16_t number = hr_versions_spot(&limiter->versions, &limit->rule, limiter->spot_key, limiter->sweep_pass);
    if (number == 0) {
        return HR_E_TOO_MANY;
    }
    struct hr_touched *touched = &limiter->touched[0];
    touched->limit = limit;
    touched->version = &limiter->versions.versions[number];
    hr_version_set_options(touched->version, limit);
    touched->id = hr_throttle_counter(limiter, key, &limit->rule);
    limiter->touched_count = 1;
    return decide(limiter, request, now, ret_decision);
}

/* Never the fast path: the caller reads `is_charged` afterwards, which only the general path sets. */
enum hr_err hr_limiter_decide_touched(struct hr_limiter *limiter, const struct hr_request *request, struct hr_now now,
                                      struct hr_decision *ret_decision)
{
    return decide_any(limiter, request, hr_limiter_settle_now(limiter, now), ret_decision);
}

enum hr_err hr_limiter_refund_touched(struct hr_limiter *limiter, const struct hr_request *request, struct hr_now now)
{
    now = hr_limiter_settle_now(limiter, now);
    hr_resolve_costs(limiter, request);
    hr_room_find(limiter); /* a counter without a cell is untouched: nothing to give back */
    enum hr_err err = hr_strict_find(limiter, now);
    if (err != HR_OK) {
        return err;
    }
    struct hr_context context = hr_limiter_context(limiter, now);
    bool any = false;
    for (uint32_t i = 0; i < limiter->touched_count; i++) {
        struct hr_touched *touched = &limiter->touched[i];
        const struct hr_rule *rule = &touched->version->rule;
        judge_any(limiter, touched, false, &context);
        context.clock = &touched->version->clock;
        any |= touched->cost > 0 && hr_strict_refund(touched, touched->cost, &context);
        bool is_given = touched->cell != NULL && touched->cost > 0 && !hr_algorithm(rule->algorithm)->has_leases &&
                        !hr_state_is_untouched(touched->state, rule, &context);
        if (is_given) {
            write_back(touched);
            hr_usage_note_refund(touched->cell, touched->version, touched->cost, &context);
            hr_state_give_back(touched->state, rule, touched->cost, &context);
            hr_limiter_note_change(limiter, touched->cell, touched->version);
        }
        any |= is_given;
    }
    return any ? HR_OK : HR_E_NOT_FOUND;
}

enum hr_err hr_limiter_refund(struct hr_limiter *limiter, const struct hr_request *request, struct hr_now now)
{
    enum hr_err err = hr_limiter_touch(limiter, request);
    return err != HR_OK ? err : hr_limiter_refund_touched(limiter, request, now);
}
