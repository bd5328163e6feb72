/* Resolve: the policy stage. Turns a request into limiter->touched: attributes, rules, and then the counter and terms
 * of each limit that applies. No later stage reads attributes. Private to the limiter. */
#ifndef HR_LIMITER_DECIDE_RESOLVE_H
#define HR_LIMITER_DECIDE_RESOLVE_H

#include "limiter/limiter_state.h"

/* Points `touched` at a limit of the set in force. */
void hr_resolve_limit(struct hr_limiter *limiter, struct hr_touched *touched, uint32_t limit);

/* Sets hr_limiter_fault, and returns HR_E_INVALID. */
enum hr_err hr_limiter_refuse(struct hr_limiter *limiter, const char *before, struct hr_span name, const char *after);

/* True if the request was prepared under the limits in force. The second then also fills limiter->touched, except for
 * the terms: they are plain, and the fast path does not read them. */
bool hr_resolve_is_current(const struct hr_limiter *limiter, const struct hr_prepared *prepared);
bool hr_resolve_prepared(struct hr_limiter *limiter, const struct hr_prepared *prepared);

#endif
