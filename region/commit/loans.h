/* Loans in a two-phase commit: the coordinator combines the rows of a borrower and a lender (limiter/decide/loan.h)
 * that have different owners. A lender whose owner is silent gives no loan.
 *
 * A lender that does not know whether a loan is needed has to hold the cost, and a flood of such holds would leave no
 * room for the keys that are within their rate. So a coordinator that owns either counter asks the borrower's owner
 * first, and tells the lender's the result. That is still one round trip.
 *
 * Call these only for a transaction with HR_TERM_BORROWS among its options. Thread: the worker's. Pure. */
#ifndef HR_REGION_COMMIT_LOANS_H
#define HR_REGION_COMMIT_LOANS_H

#include "region/commit/transaction.h"

/* Finds each borrower's lender, under the current limits. */
void hr_loans_pair(struct hr_transaction *txn);

/* True if the member owns a lender whose borrower it does not own, and so is to be asked last. */
bool hr_loans_ask_last(const struct hr_transaction *txn, uint64_t member);

/* True if an enforced borrower has asked the counter with this index for a loan. */
bool hr_loans_is_asked(const struct hr_transaction *txn, uint32_t lender);

/* True if an enforced borrower has asked for a loan, and gets none. */
bool hr_loans_deny(const struct hr_transaction *txn);

/* Puts the verdicts into the borrowers' rows, and counts them in their limits' statistics. */
void hr_loans_finish(const struct hr_commit_context *context, struct hr_transaction *txn);

#endif
