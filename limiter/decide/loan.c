#include "limiter/decide/loan.h"

#include "base/defect.h"
#include "base/inline.h"
#include "limiter/decide/auxiliary.h"

const char *hr_limit_why_no_lender(const struct hr_limit *limit)
{
    if (!hr_algorithm_is_token_bucket(limit->rule.algorithm)) {
        return "is no token_bucket, so it has no idle tokens to lend";
    }
    if (limit->borrow_from.bytes > 0) {
        return "has a borrow_from itself, and only one level is supported";
    }
    if (hr_limit_is_strict(limit)) {
        return "is a strict cap, of which a region sees only its share; use \"cap: loose\"";
    }
    return limit->count_denied ? "has count_denied, so denied borrowers would empty it" : NULL;
}

/* The index of the counter that is named by the borrower's borrow_from; resolved->count if there is none. */
static uint32_t find_lender(const struct hr_resolved *resolved, const struct hr_touched *borrower)
{
    uint32_t i = 0;
    while (i < resolved->count && !hr_span_equal(resolved->at[i].limit->name, borrower->limit->borrow_from)) {
        i++;
    }
    return i;
}

void hr_loan_set_terms(struct hr_resolved *resolved)
{
    for (uint32_t i = 0; i < resolved->count; i++) {
        struct hr_touched *borrower = &resolved->at[i];
        uint32_t found = borrower->limit->borrow_from.bytes > 0 ? find_lender(resolved, borrower) : resolved->count;
        if (found == resolved->count) {
            continue;
        }
        struct hr_touched *lender = &resolved->at[found];
        if (hr_limit_why_no_lender(lender->limit) == NULL &&
            hr_terms_mode(&lender->terms, lender->limit) == HR_ENFORCE) {
            borrower->terms.options |= HR_TERM_BORROWS;
            lender->terms.options |= HR_TERM_LENDS;
        }
    }
}

bool hr_loan_ask(const struct hr_touched *touched, struct hr_row *row)
{
    bool asks = (touched->terms.options & HR_TERM_BORROWS) != 0 && !touched->fits && !hr_touched_is_barred(touched);
    if (asks) {
        row->allowed = true;
        row->wants_share = false;
    }
    return asks;
}

/* The limit is checked again, because the node that set the terms may have other limits. */
static int64_t loan_wait_ms(const struct hr_touched *lender, const struct hr_context *context)
{
    const struct hr_rule *rule = &lender->version->rule;
    uint64_t needed = lender->cost + (hr_defect(LOAN_EMPTIES) ? 0 : hr_loan_floor(rule->capacity));
    return hr_limit_why_no_lender(lender->limit) == NULL ? hr_state_retry_ms(lender->state, rule, needed, context)
                                                         : HR_NEVER_MS;
}

HR_APART bool hr_loan_judge_all(const struct hr_resolved *resolved, const struct hr_context *context,
                                struct hr_decision *decision)
{
    bool is_given = true;
    for (uint32_t i = 0; i < resolved->count; i++) {
        const struct hr_touched *touched = &resolved->at[i];
        struct hr_row *row = &decision->rows[i];
        if ((touched->terms.options & HR_TERM_LENDS) != 0) {
            row->loan_wait_ms = loan_wait_ms(touched, context);
            is_given &= row->loan_wait_ms == 0 || (touched->terms.options & HR_TERM_LOAN_ASKED) == 0;
        }
        uint32_t lender = hr_loan_ask(touched, row) ? find_lender(resolved, touched) : resolved->count;
        if (lender < resolved->count) {
            row->retry_after_ms = hr_loan_retry_ms(row->retry_after_ms, loan_wait_ms(&resolved->at[lender], context));
            row->allowed = row->retry_after_ms == 0;
        }
    }
    return is_given;
}

/* --- the overdraft --- */

/* An auxiliary cell has the lender's level without the overdraft. It refills like the lender. The largest overdraft is
 * added to it, so that it does not expire before that is repaid. */
#define OVERDRAFT_MASK UINT64_C(0x6f76657264726166)

/* The lender does not know which charges are for loans. So that it stays a cap for borrowers whose own rates add up to
 * more than its own, an overdraft is bounded, and grows only while an eighth of the burst is left. */
#define OVERDRAFT_BURSTS_MAX 10
#define OVERDRAFT_NS_MAX (60 * HR_NS_PER_S) /* of the rate, if that is more */

static struct hr_u128 overdraft_max(struct hr_bucket_ref lender)
{
    const struct hr_rule *rule = &lender.version->rule;
    return hr_u128_max(hr_bucket_length(lender, OVERDRAFT_BURSTS_MAX * rule->capacity),
                       hr_u128_mul(OVERDRAFT_NS_MAX, rule->rate));
}

static struct hr_u128 lendable(struct hr_bucket_ref lender)
{
    return hr_bucket_length(lender, lender.version->rule.capacity - hr_loan_floor(lender.version->rule.capacity));
}

/* The refill first restores the half that loans must leave, and then repays the overdraft. */
static struct hr_u128 level_without_overdraft(struct hr_bucket_ref lender, struct hr_u128 level)
{
    const struct hr_u128 stored = hr_auxiliary_load(lender, OVERDRAFT_MASK);
    const struct hr_u128 rest = hr_u128_sub_floor(hr_u128_max(stored, level), overdraft_max(lender));
    return hr_u128_is_zero(stored) ? level : hr_u128_min(level, hr_u128_max(rest, lendable(lender)));
}

/* The limit is checked again, as in loan_wait_ms. A fallback counter has no overdraft. */
static bool can_overdraw(const struct hr_touched *lender)
{
    return !lender->version->is_share && hr_limit_why_no_lender(lender->limit) == NULL;
}

HR_APART bool hr_loan_without_overdraft(struct hr_limiter *limiter, const struct hr_touched *lender,
                                        union hr_state *ret_state)
{
    const struct hr_bucket_ref bucket = {limiter, lender->id, lender->version};
    if (!can_overdraw(lender)) {
        return false;
    }
    const struct hr_u128 now = hr_bucket_now(bucket), level = hr_u128_sub_floor(lender->state->gcra.arrival, now);
    *ret_state = (union hr_state){.gcra = {hr_u128_add(now, level_without_overdraft(bucket, level))}};
    return !hr_u128_le(lender->state->gcra.arrival, ret_state->gcra.arrival);
}

HR_APART void hr_loan_update_overdraft(struct hr_limiter *limiter, const struct hr_touched *lender, bool is_late)
{
    const struct hr_bucket_ref bucket = {limiter, lender->id, lender->version};
    const uint64_t burst = lender->version->rule.capacity;
    if (!can_overdraw(lender)) {
        return;
    }
    const struct hr_u128 level = hr_auxiliary_load(bucket, 0), cost = hr_bucket_length(bucket, lender->cost);
    const struct hr_u128 before = level_without_overdraft(bucket, hr_u128_sub_floor(level, cost));
    struct hr_u128 after = hr_u128_add(before, cost);
    if (is_late && hr_u128_le(before, hr_bucket_length(bucket, burst - burst / 8))) {
        after = hr_u128_max(before, hr_u128_min(after, lendable(bucket)));
    }
    struct hr_u128 stored = {0};
    if (!hr_u128_le(level, after)) {
        stored = hr_u128_add(after, overdraft_max(bucket));
    }
    (void)hr_auxiliary_store(bucket, OVERDRAFT_MASK, stored);
}

void hr_loan_refund(struct hr_limiter *limiter, struct hr_id128 counter, uint64_t cost)
{
    struct hr_context context = hr_limiter_context(limiter, limiter->now);
    struct hr_cell *cell = hr_cell_find(limiter, (struct hr_id128){counter.hi, counter.lo ^ OVERDRAFT_MASK}, &context);
    if (cell != NULL) {
        hr_state_give_back(&cell->state, &hr_cell_version(limiter, cell)->rule, cost, &context);
        hr_cell_note_change(limiter, cell, hr_cell_version(limiter, cell));
    }
}
