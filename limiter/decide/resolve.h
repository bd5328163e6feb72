/* Resolve: the policy stage. Turns a request into limiter->touched: attributes, rules, and then for each limit that
 * applies its counter and terms. No later stage looks at attributes. For the limiter's own files. */
#ifndef HR_LIMITER_DECIDE_RESOLVE_H
#define HR_LIMITER_DECIDE_RESOLVE_H

#include "limiter/limiter_state.h"

/* Points `touched` at a limit of the set in force. */
void hr_resolve_limit(struct hr_limiter *limiter, struct hr_touched *touched, uint32_t limit);

/* Sets hr_limiter_fault, and returns HR_E_INVALID. */
enum hr_err hr_limiter_refuse(struct hr_limiter *limiter, const char *before, struct hr_span name, const char *after);

/* Was the request prepared under the limits in force? The second also fills limiter->touched if so, but for the terms,
 * which are plain and which the fast path does not read. */
bool hr_resolve_is_current(const struct hr_limiter *limiter, const struct hr_prepared *prepared);
bool hr_resolve_prepared(struct hr_limiter *limiter, const struct hr_prepared *prepared);

#endif
