/* Which limits may have `cap: strict`.
 *
 * Thread: any. Pure. */
#ifndef HR_LIMITER_POLICY_STRICT_RULES_H
#define HR_LIMITER_POLICY_STRICT_RULES_H

#include "limiter/policy/limit.h"

/* A setting of a limit that a strict cap cannot have. */
struct hr_strict_obstacle {
    uint32_t field;         /* enum hr_limit_field */
    const char *what, *why; /* NULL: there is none */
};

/* The first one. */
struct hr_strict_obstacle hr_limit_strict_obstacle(const struct hr_limit *limit);

/* True if it has no obstacle, its algorithm has a strict form, and its periods end. */
bool hr_limit_can_be_strict(const struct hr_limit *limit);

#endif
