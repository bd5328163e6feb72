/* Placement guard: refuses a change of `shard_by` that would make a quota, or a rate over more than an hour, forget
 * what was spent. Thread: any. */
#ifndef HR_NODE_ADMIN_LIMITS_PLACEMENT_GUARD_H
#define HR_NODE_ADMIN_LIMITS_PLACEMENT_GUARD_H

#include "limiter/policy/limit_set.h"
#include "node/text/problem.h"

/* May `set` replace `old`? If not, ret_problem->what says what to write instead. */
HR_MUST bool hr_placement_guard_allows(const struct hr_limit_set *old, const struct hr_limit_set *set,
                                       struct hr_problem *ret_problem);

#endif
