#include "region/commit/loans.h"

#include "limiter/decide/loan.h"

void hr_loans_pair(struct hr_transaction *txn)
{
    for (struct hr_txn_counter *counter = txn->counters; counter < txn->counters + txn->counter_count; counter++) {
        const struct hr_touch *touch = &counter->touch;
        bool borrows = (touch->terms.options & HR_TERM_BORROWS) != 0;
        counter->is_enforced_borrower = borrows && hr_terms_mode(&touch->terms, touch->limit) == HR_ENFORCE;
        counter->lender = 0;
        for (uint32_t i = 0; borrows && i < txn->counter_count; i++) {
            if (hr_span_equal(txn->counters[i].touch.limit->name, touch->limit->borrow_from)) {
                counter->lender = (uint8_t)i;
            }
        }
    }
}

bool hr_loans_ask_last(const struct hr_transaction *txn, uint64_t member)
{
    bool is_last = false;
    for (uint32_t i = 0; txn->request.verb == HR_HOLD_TAKE && i < txn->counter_count; i++) {
        const struct hr_txn_counter *counter = &txn->counters[i];
        uint8_t lenders = txn->counters[counter->lender].owner;
        is_last |= counter->is_enforced_borrower && lenders != HR_TXN_NO_OWNER && lenders != counter->owner &&
                   txn->owners[lenders].member == member;
    }
    return is_last;
}

static bool asks_loan(const struct hr_txn_counter *counter)
{
    return counter->has_row && counter->row.asks_loan;
}

bool hr_loans_is_asked(const struct hr_transaction *txn, uint32_t lender)
{
    bool is = false;
    for (uint32_t i = 0; i < txn->counter_count; i++) {
        const struct hr_txn_counter *counter = &txn->counters[i];
        is |= counter->is_enforced_borrower && counter->lender == lender && asks_loan(counter);
    }
    return is;
}

static int64_t retry_ms(const struct hr_transaction *txn, const struct hr_txn_counter *borrower)
{
    const struct hr_txn_counter *lender = &txn->counters[borrower->lender];
    return hr_loan_retry_ms(borrower->row.retry_after_ms,
                            lender->has_row && lender->row.lends ? lender->row.loan_wait_ms : HR_NEVER_MS);
}

bool hr_loans_deny(const struct hr_transaction *txn)
{
    bool denies = false;
    for (uint32_t i = 0; i < txn->counter_count; i++) {
        const struct hr_txn_counter *counter = &txn->counters[i];
        denies |= counter->is_enforced_borrower && asks_loan(counter) && retry_ms(txn, counter) != 0;
    }
    return denies;
}

void hr_loans_finish(const struct hr_commit_context *context, struct hr_transaction *txn)
{
    bool is_admitted = txn->outcome == HR_TXN_ALLOWED;
    bool counts = txn->request.verb == HR_HOLD_TAKE && (is_admitted || txn->outcome == HR_TXN_DENIED) &&
                  hr_txn_is_current(context, txn);
    for (struct hr_txn_counter *counter = txn->counters; counter < txn->counters + txn->counter_count; counter++) {
        if (!asks_loan(counter)) {
            continue;
        }
        counter->row.retry_after_ms = retry_ms(txn, counter);
        counter->row.allowed = counter->row.retry_after_ms == 0;
        if (counts) {
            hr_limiter_count_row(context->config.limiter, &counter->touch, counter->row.allowed, is_admitted);
        }
    }
}
