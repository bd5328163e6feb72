/* Loan: a bucket with borrow_from, the borrower, admits a cost beyond its own tokens if another bucket of the request,
 * the lender, stays half full. Only the lender is charged then (docs/internals/adr/0050-borrowing-and-waiting.md).
 *
 * Each of the two is judged alone, so they may have different owners. The borrower's row asks for a loan, the lender's
 * says when it can give one, and whoever has both rows combines them with hr_loan_retry_ms.
 *
 * A charge after the work, such as the settling of too low an estimate, could take the half that loans must leave. What
 * would do so is the lender's overdraft. It is in the lender's level, so nobody borrows until it is repaid, but
 * borrowers that have their own tokens are judged without it.
 *
 * Thread: the limiter's. Pure. */
#ifndef HR_LIMITER_DECIDE_LOAN_H
#define HR_LIMITER_DECIDE_LOAN_H

#include "limiter/limiter.h"
#include "limiter/resolved.h"

/* Why a limit cannot lend, as the rest of a sentence about it; NULL: it can. */
const char *hr_limit_why_no_lender(const struct hr_limit *limit);

/* The tokens that a loan must leave in a lender with this burst. */
static inline uint64_t hr_loan_floor(uint64_t burst)
{
    return burst - burst / 2;
}

/* A borrower's retry_after_ms, from the waits for its own tokens and for a loan. 0: it is admitted. */
static inline int64_t hr_loan_retry_ms(int64_t own_ms, int64_t loan_ms)
{
    return own_ms == HR_NEVER_MS || (loan_ms != HR_NEVER_MS && loan_ms < own_ms) ? loan_ms : own_ms;
}

/* True if the row is a borrower's whose lender was not judged with it. It admits only if that gives a loan;
 * retry_after_ms is the wait for its own tokens. */
static inline bool hr_row_asks_loan(const struct hr_row *row)
{
    return row->allowed && row->retry_after_ms != 0;
}

/* --- private to the limiter --- */

/* Marks the borrowers and lenders of a whole request in their terms. A lender in shadow mode gives no loans. */
void hr_loan_set_terms(struct hr_resolved *resolved);

/* Makes the row of a judged counter ask for a loan, if it is a borrower that lacks tokens. False: it is not. */
bool hr_loan_ask(const struct hr_touched *touched, struct hr_row *row);

/* After all counters were judged: fills in the lenders' rows, and decides the loans. False: a borrower that was judged
 * elsewhere gets none. */
bool hr_loan_judge_all(const struct hr_resolved *resolved, const struct hr_context *context,
                       struct hr_decision *decision);

/* For an open lender. False: it has no overdraft. */
bool hr_loan_without_overdraft(struct hr_limiter *limiter, const struct hr_touched *lender, union hr_state *ret_state);

/* After a counter was charged, by a check or (is_late) after the work. Invalidates pointers to cells. */
void hr_loan_update_overdraft(struct hr_limiter *limiter, const struct hr_touched *lender, bool is_late);
static inline void hr_loan_note_charge(struct hr_limiter *limiter, const struct hr_touched *touched, bool is_late)
{
    if (touched->is_charged && (touched->terms.options & HR_TERM_LENDS) != 0) {
        hr_loan_update_overdraft(limiter, touched, is_late);
    }
}

/* After a cost was given back to a counter that may be a lender. */
void hr_loan_refund(struct hr_limiter *limiter, struct hr_id128 counter, uint64_t cost);

#endif
