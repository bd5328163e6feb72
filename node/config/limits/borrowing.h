/* Borrowing: whether a limit's borrow_from names a lender that can serve it (limiter/decide/loan.h).
 *
 * Thread: any. Memory: the caller's. Time: linear in the number of limits, for a limit that borrows. */
#ifndef HR_NODE_CONFIG_LIMITS_BORROWING_H
#define HR_NODE_CONFIG_LIMITS_BORROWING_H

#include "node/config/limits/limits_notes.h"

/* Why the limit that `borrower` names cannot lend, as the rest of a sentence about that limit. NULL: it can, or the
 * limit does not borrow. */
const char *hr_borrowing_fault(const struct hr_limit *borrower, const struct hr_limit *limits, uint32_t count);

/* Notes the requests for which a limit of a valid file cannot borrow. */
void hr_notes_add_borrowing(struct hr_notes *notes, const struct hr_limits_file *file, const struct hr_limit *borrower);

#endif
