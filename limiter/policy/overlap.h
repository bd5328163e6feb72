/* Relations between conditions, used to find rules and overrides that can never match.
 *
 * The tests are conservative: true is certain for any contents of the lists, while false may mean unknown.
 * Thread: any. Pure. Time: the product of the numbers of patterns. */
#ifndef HR_LIMITER_POLICY_OVERLAP_H
#define HR_LIMITER_POLICY_OVERLAP_H

#include "limiter/policy/limit.h"

/* True if no request meets the condition. */
bool hr_condition_is_empty(const struct hr_condition *condition);

/* True if every request that meets `when` and `also` meets `then`. */
bool hr_when_implies(struct hr_when when, struct hr_when also, struct hr_when then);

/* True if no request meets both. */
bool hr_when_excludes(struct hr_when a, struct hr_when b);

#endif
