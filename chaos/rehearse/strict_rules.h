/* Which limits may have `cap: strict`. The rules are those of the limits file (node/config/limits/limits_limit.c).
 *
 * Thread: any. Memory: none. */
#ifndef HR_CHAOS_REHEARSE_STRICT_RULES_H
#define HR_CHAOS_REHEARSE_STRICT_RULES_H

#include "limiter/policy/limit.h"

bool hr_limit_can_be_strict(const struct hr_limit *limit);

#endif
