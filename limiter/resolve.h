/* Resolve: the policy stage. Turns a request into limiter->touched: for each limit that applies, its counter, rule,
 * cost and mode. No later stage looks at attributes. For the limiter's own files. */
#ifndef HR_LIMITER_RESOLVE_H
#define HR_LIMITER_RESOLVE_H

#include "limiter/limiter_state.h"

/* Points `touched` at a limit of the set in force. */
void hr_resolve_limit(struct hr_limiter *limiter, struct hr_touched *touched, uint32_t limit);

/* Was the request prepared under the limits in force? The second also fills limiter->touched if so. */
bool hr_resolve_is_current(const struct hr_limiter *limiter, const struct hr_prepared *prepared);
bool hr_resolve_prepared(struct hr_limiter *limiter, const struct hr_prepared *prepared);

/* Sets the cost of each touched counter. */
void hr_resolve_costs(struct hr_limiter *limiter, const struct hr_request *request);

#endif
