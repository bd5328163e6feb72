#include "limiter/decide/loan.h"

#include "base/defect.h"
#include "base/inline.h"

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
