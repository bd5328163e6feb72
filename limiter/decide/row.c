#include "limiter/decide/row.h"

#include "base/defect.h"
#include "base/inline.h"
#include "base/minmax.h"
#include "limiter/decide/counter.h"
#include "limiter/decide/loan.h"
#include "limiter/decide/model.h"
#include "limiter/decide/wait.h"

/* --- retry budgets, which are computed from two counters (algorithm/retry_budget.h) --- */

static bool has_twin(const struct hr_touched *touched)
{
    return hr_algorithm_has_twin(touched->version->rule.algorithm);
}

/* Sets twin_spent of an open counter. Call it before the others. */
static void open_twin(struct hr_limiter *limiter, struct hr_touched *touched, const struct hr_context *context)
{
    struct hr_context own = *context;
    struct hr_cell *twin = hr_table_find(&limiter->table, hr_retry_budget_twin(touched->id));
    bool is_there = twin != NULL && hr_cell_update(limiter, twin, &own) == touched->version;
    touched->twin_spent = is_there ? hr_state_spent(&twin->state, &touched->version->rule, &own) : 0;
}

struct budget {
    uint64_t capacity, remaining;
};

static struct budget budget_of(const struct hr_touched *touched, const struct hr_context *context)
{
    const struct hr_rule *rule = &touched->version->rule;
    uint64_t spent = hr_state_spent(touched->state, rule, context);
    uint64_t retries = touched->terms.is_retry ? spent : touched->twin_spent;
    uint64_t capacity = hr_retry_budget_capacity(rule, touched->terms.is_retry ? touched->twin_spent : spent);
    return (struct budget){capacity, capacity > retries ? capacity - retries : 0};
}

static bool budget_fits(const struct hr_touched *touched, const struct hr_context *context)
{
    return !touched->terms.is_retry || touched->cost <= budget_of(touched, context).remaining;
}

/* For a retry that does not fit. Never HR_NEVER_MS, since first tries may raise the budget. */
static int64_t budget_retry_ms(const struct hr_touched *touched, const struct hr_context *context)
{
    struct hr_rule rule = touched->version->rule;
    rule.capacity = budget_of(touched, context).capacity;
    int64_t wait_ms = hr_state_retry_ms(touched->state, &rule, touched->cost, context);
    return wait_ms == HR_NEVER_MS ? hr_ms_ceil((int64_t)rule.period_ns) : wait_ms;
}

/* Fills in capacity and remaining. They count retries, even in the row of a first try. */
static void report_budget(const struct hr_touched *touched, const struct hr_context *context, struct hr_row *row)
{
    const struct budget budget = budget_of(touched, context);
    row->has_capacity = true;
    row->capacity = budget.capacity;
    row->remaining = budget.remaining;
}

/* --- all rows --- */

/* Cost 0 fits unless the counter is in debt: more was spent than the limit allowed. */
static bool has_room(const struct hr_touched *touched, const struct hr_rule *rule, const struct hr_context *context)
{
    if (has_twin(touched)) {
        return budget_fits(touched, context);
    }
    if (touched->cost > 0) {
        return hr_state_fits(touched->state, rule, touched->cost, context);
    }
    bool is_lowered = touched->cell != NULL && (touched->cell->flags & HR_CELL_LOWERED) != 0;
    return !hr_algorithm_can_owe(rule->algorithm) || is_lowered ||
           hr_state_spent(touched->state, rule, context) <= rule->capacity;
}

static int64_t sanction_ms(const struct hr_touched *touched, const struct hr_context *context)
{
    return hr_ms_ceil(touched->penalty.ends_at - context->now.steady);
}

/* The whole capacity returns when a `reduce` step ends, which may be sooner than the reduced limit has room. */
static int64_t reduced_retry_ms(const struct hr_touched *touched, int64_t reduced_ms, const struct hr_context *context)
{
    struct hr_rule whole = touched->version->rule;
    whole.capacity = hr_terms_numbers(&touched->terms, touched->limit).capacity;
    int64_t whole_ms =
        has_room(touched, &whole, context) ? 0 : hr_state_retry_ms(touched->state, &whole, touched->cost, context);
    if (whole_ms == HR_NEVER_MS) {
        return HR_NEVER_MS;
    }
    int64_t end_ms = sanction_ms(touched, context), after_ms = hr_max(whole_ms, end_ms);
    return reduced_ms == HR_NEVER_MS || after_ms < reduced_ms ? after_ms : reduced_ms;
}

/* True if the request may wait for this bucket's tokens, and its state can hold the debt. */
static bool can_wait(const struct hr_touched *touched, const struct hr_context *context)
{
    const struct hr_rule *rule = &touched->version->rule;
    return hr_touched_may_wait(touched) && touched->cost <= rule->capacity &&
           hr_state_spent(touched->state, rule, context) + touched->cost <= HR_COST_MAX;
}

static int64_t delay_ms_of(const struct hr_touched *touched, const struct hr_context *context)
{
    const struct hr_rule *rule = &touched->version->rule;
    if (!hr_touched_may_wait(touched)) {
        return hr_model_delay_ms(touched, context);
    }
    return has_room(touched, rule, context) ? 0 : hr_state_retry_ms(touched->state, rule, touched->cost, context);
}

/* The time until the delay is within the request's max_wait_ms. A cost of 0 takes no place in a leaky bucket's queue,
 * so it has none there. */
static int64_t excess_delay_ms(const struct hr_touched *touched, const struct hr_context *context)
{
    if (!touched->terms.has_max_wait || (touched->cost == 0 && !hr_touched_may_wait(touched))) {
        return 0;
    }
    return hr_max(delay_ms_of(touched, context) - touched->terms.max_wait_ms, (int64_t)0);
}

static struct hr_turn turn_of(struct hr_limiter *limiter, const struct hr_touched *touched)
{
    bool may_be_queued =
        (touched->terms.options & HR_TERM_WAITS) != 0 || hr_limiter_base(limiter, touched->version)->queued_until != 0;
    return may_be_queued ? hr_wait_turn(limiter, touched) : (struct hr_turn){0};
}

static int64_t queue_retry_ms(struct hr_limiter *limiter, const struct hr_touched *touched,
                              const struct hr_context *context)
{
    const int64_t retry_ms = turn_of(limiter, touched).retry_ms;
    return hr_max(excess_delay_ms(touched, context), retry_ms);
}

static int64_t level_retry_ms(const struct hr_touched *touched, const struct hr_context *context)
{
    if (has_twin(touched)) {
        return budget_retry_ms(touched, context);
    }
    int64_t wait_ms = hr_model_retry_ms(touched, context);
    return touched->penalty.to_ppm != 0 ? reduced_retry_ms(touched, wait_ms, context) : wait_ms;
}

/* For a counter that does not fit: true if it would without the usage that is presumed for silent regions. */
HR_APART static bool fits_without_presumed(struct hr_limiter *limiter, const struct hr_touched *touched,
                                           const struct hr_context *context)
{
    const struct hr_rule *rule = &touched->version->rule;
    uint64_t presumed = hr_model_presumed(limiter, touched, context);
    if (presumed == 0 || hr_defect(PRESUMED_REAL)) {
        return false;
    }
    uint64_t capacity = has_twin(touched) ? budget_of(touched, context).capacity : rule->capacity;
    uint64_t excess_ms = (uint64_t)queue_retry_ms(limiter, touched, context);
    return (can_wait(touched, context) ||
            hr_state_spent(touched->state, rule, context) + touched->cost <= capacity + presumed) &&
           hr_u128_le(hr_u128_mul(excess_ms, rule->rate), hr_u128_mul(presumed, rule->period_ns / HR_NS_PER_MS));
}

/* The tally spreads requests that one counter denies at the same instant. */
int64_t hr_row_add_jitter(const struct hr_limit *limit, struct hr_id128 counter, const struct hr_tally *tally,
                          int64_t wait_ms, hr_ns now)
{
    const uint64_t words[] = {(uint64_t)now, tally->denied};
    struct hr_u128 most = hr_u128_div(hr_u128_mul((uint64_t)wait_ms, limit->jitter_ppm), HR_PPM);
    uint64_t most_ms = hr_u128_saturate(most, (uint64_t)(HR_ANSWER_MAX - wait_ms));
    return wait_ms + (int64_t)(hr_plain_hash(words, sizeof(words), counter.lo) % (most_ms + 1));
}

HR_APART int64_t hr_row_retry_ms(struct hr_limiter *limiter, const struct hr_touched *touched,
                                 struct hr_context *context)
{
    if (hr_touched_is_barred(touched)) {
        return touched->is_closed ? HR_NEVER_MS : sanction_ms(touched, context);
    }
    context->clock = &touched->version->clock;
    int64_t wait_ms = touched->is_too_late ? 0 : level_retry_ms(touched, context);
    if (wait_ms != HR_NEVER_MS) {
        wait_ms = hr_max(wait_ms, queue_retry_ms(limiter, touched, context));
    }
    wait_ms = hr_counter_wait_ms(limiter, touched, wait_ms);
    if (touched->is_presumed && (wait_ms == HR_NEVER_MS || wait_ms > HR_LOOSE_RETRY_MS)) {
        wait_ms = HR_LOOSE_RETRY_MS;
    }
    bool has_jitter = touched->limit->jitter_ppm != 0 && wait_ms != HR_NEVER_MS;
    const struct hr_tally *tally = &hr_limiter_base(limiter, touched->version)->tally;
    return has_jitter ? hr_row_add_jitter(touched->limit, touched->id, tally, wait_ms, context->now.steady) : wait_ms;
}

void hr_row_report(const struct hr_limiter *limiter, const struct hr_touched *touched, struct hr_context *context,
                   struct hr_row *row)
{
    context->clock = &touched->version->clock;
    hr_model_report(touched, context, row);
    if (row->remaining > 0 || touched->fits) { /* else the count may be beyond the capacity */
        row->remaining += hr_outstanding_in_quota(limiter, touched);
    }
    row->reset_after_ms = hr_counter_reset_ms(limiter, touched, row->reset_after_ms);
    if (has_twin(touched)) {
        report_budget(touched, context, row);
    }
    if (hr_touched_is_barred(touched) || (touched->is_too_late && !hr_touched_may_wait(touched))) {
        row->remaining = 0;
        row->reset_after_ms = hr_max(row->retry_after_ms, row->reset_after_ms);
    }
    if (hr_row_is_presumed(row)) { /* some doors announce this as the wait */
        row->reset_after_ms = row->retry_after_ms;
    }
    if (touched->version->rule.unit == HR_LIFETIME) { /* also with nothing spent: doors tell a lifetime by this */
        row->reset_after_ms = HR_NEVER_MS;
    }
}

/* --- the levels of warn_at and warn_left --- */

/* For warn_at, a counter that denies for lack of room counts as full once no more than one such part is left. Before
 * that, one large cost must not announce the end of a quota. A level of warn_left states a balance, which must be true.
 */
#define FULL_PARTS 10

static bool is_at_level(const struct hr_limit *limit, uint8_t index, uint64_t capacity, uint64_t used)
{
    const uint64_t value = limit->warn_levels[index];
    if (limit->has_warn_left) {
        return used + value >= capacity;
    }
    return hr_u128_le(hr_u128_mul(capacity, value), hr_u128_mul(used, HR_PPM));
}

uint8_t hr_row_level(const struct hr_limit *limit, uint64_t capacity, uint64_t remaining, uint64_t cost)
{
    uint64_t used = capacity + cost;
    uint8_t level = 0;
    (void)hr_subtract(&used, remaining);
    while (level < limit->warn_count && is_at_level(limit, level, capacity, used)) {
        level++;
    }
    return level > 0 && hr_limit_level_applies(limit, level - 1U, capacity) ? level : 0;
}

uint8_t hr_row_reached(const struct hr_limit *limit, uint64_t capacity, uint64_t remaining, bool lacks_room)
{
    const bool is_full = lacks_room && !limit->has_warn_left && remaining <= capacity / FULL_PARTS;
    return hr_row_level(limit, capacity, is_full ? 0 : remaining, 0);
}

/* Sets the levels of a row that has its verdict. A penalty or a full queue says nothing about them. */
HR_APART static void judge_levels(struct hr_limiter *limiter, const struct hr_touched *touched,
                                  struct hr_context *context, struct hr_row *row)
{
    if (hr_touched_is_barred(touched) || touched->is_too_late || hr_row_is_presumed(row) ||
        (has_twin(touched) && !touched->terms.is_retry)) {
        return;
    }
    struct hr_row before = {.limit = touched->limit};
    hr_row_report(limiter, touched, context, &before);
    const uint64_t capacity = before.has_capacity ? before.capacity : touched->version->rule.capacity;
    const uint64_t presumed = hr_model_presumed(limiter, touched, context);
    const bool is_excess = !row->allowed && touched->limit->warn_in_shadow && hr_model_counts_excess(touched);
    const bool lacks_room = !row->allowed && !row->wants_share && !is_excess;
    if (touched->fits || is_excess) {
        row->warning = hr_row_level(touched->limit, capacity, before.remaining, touched->cost) & HR_ROW_LEVEL_MASK;
    }
    const bool is_reduced = touched->penalty.to_ppm != 0;
    row->is_inexact = presumed > 0 || is_reduced;
    if (!is_reduced) {
        row->reached =
            hr_row_reached(touched->limit, capacity, before.remaining + presumed, lacks_room) & HR_ROW_LEVEL_MASK;
    }
}

void hr_row_measure_all(struct hr_limiter *limiter, const struct hr_resolved *resolved, struct hr_context *context,
                        struct hr_decision *ret_levels)
{
    bool has_level = false;
    for (uint32_t i = 0; i < resolved->count; i++) {
        const struct hr_touched *touched = &resolved->at[i];
        struct hr_row *row = &ret_levels->rows[i];
        hr_row_init(row, touched->limit, touched->id, true);
        if (touched->limit->warn_count > 0) {
            row->is_shadow = touched->terms.is_shadow;
            row->has_capacity = true;
            row->capacity = touched->version->rule.capacity;
            hr_context_select(context, touched->version);
            judge_levels(limiter, touched, context, row);
            hr_row_report(limiter, touched, context, row);
            has_level |= row->reached > 0;
        }
    }
    ret_levels->row_count = has_level ? resolved->count : 0;
    hr_decision_reduce(ret_levels, 0);
}

/* --- the verdict --- */

static inline int64_t judge(struct hr_limiter *limiter, struct hr_touched *touched, const struct hr_request *request,
                            struct hr_context *context, struct hr_row *ret_row)
{
    const struct hr_rule *rule = &touched->version->rule;
    bool is_barred = hr_touched_is_barred(touched);
    context->clock = &touched->version->clock;
    if (has_twin(touched)) {
        open_twin(limiter, touched, context);
    }
    touched->fits = !is_barred && (!hr_version_has_cell(touched->version) || has_room(touched, rule, context) ||
                                   can_wait(touched, context));
    hr_model_judge(limiter, touched, !request->peek && !request->only_reserves && !is_barred, request->has_waited,
                   context);
    const struct hr_turn turn = turn_of(limiter, touched);
    touched->needs_gap = turn.needs_gap;
    touched->is_crowded = turn.needs_gap && hr_limiter_has_outstanding(limiter) && hr_wait_is_crowded(limiter, touched);
    touched->is_too_late = touched->fits && (turn.retry_ms > 0 || excess_delay_ms(touched, context) > 0);
    touched->fits &= !touched->is_too_late;
    hr_row_init(ret_row, touched->limit, touched->id, touched->fits);
    ret_row->is_shadow = touched->terms.is_shadow;
    ret_row->reason = touched->is_closed ? HR_REASON_NONE : (uint8_t)touched->penalty.reason;
    ret_row->has_capacity = touched->is_closed || touched->version->base != 0;
    ret_row->capacity = touched->is_closed ? 0 : rule->capacity;
    if (!touched->fits) {
        touched->is_presumed = !is_barred && fits_without_presumed(limiter, touched, context);
        ret_row->wants_share =
            touched->is_presumed || (!is_barred && !touched->is_too_late && hr_model_wants_share(touched, context));
        ret_row->is_shared = hr_version_is_strict(touched->version); /* for remember_ms, even without a report */
        ret_row->retry_after_ms = hr_row_retry_ms(limiter, touched, context);
    }
    if (touched->limit->warn_count > 0) {
        judge_levels(limiter, touched, context, ret_row);
    }
    if (!touched->fits) {
        return 0;
    }
    int64_t delay_ms = touched->mode == HR_ENFORCE ? hr_max(delay_ms_of(touched, context), turn.delay_ms) : 0;
    return touched->terms.has_max_wait ? hr_min(delay_ms, (int64_t)touched->terms.max_wait_ms) : delay_ms;
}

/* A lender is judged without its overdraft, which counts only against loans. */
int64_t hr_row_judge(struct hr_limiter *limiter, struct hr_touched *touched, const struct hr_request *request,
                     struct hr_context *context, struct hr_row *ret_row)
{
    union hr_state *const state = touched->state, lender;
    if ((touched->terms.options & HR_TERM_LENDS) != 0 && hr_loan_without_overdraft(limiter, touched, &lender)) {
        touched->state = &lender;
    }
    int64_t delay_ms = judge(limiter, touched, request, context, ret_row);
    touched->state = state;
    return delay_ms;
}
