/* Overlap: how conditions relate, for finding rules and overrides that can never match.
 *
 * Each answer is true only where that is certain, whatever is in the lists; false may mean that it was not found out.
 * Thread: any. Pure. Bound: the product of the numbers of patterns. */
#ifndef HR_LIMITER_POLICY_OVERLAP_H
#define HR_LIMITER_POLICY_OVERLAP_H

#include <stdbool.h>

#include "limiter/policy/limit.h"

/* Does it hold for no request? */
bool hr_condition_is_empty(const struct hr_condition *condition);

/* Does `then` hold for every request for which `when` and `also` do? */
bool hr_when_implies(struct hr_when when, struct hr_when also, struct hr_when then);

/* Is there no request for which both hold? */
bool hr_when_excludes(struct hr_when a, struct hr_when b);

#endif
