/* Resolve: the policy stage. Turns a request into a struct hr_resolved: attributes, rules, and then the counter and
 * terms of each limit that applies. No later stage reads attributes. Private to the limiter. */
#ifndef HR_LIMITER_DECIDE_RESOLVE_H
#define HR_LIMITER_DECIDE_RESOLVE_H

#include "base/bump.h"
#include "limiter/decide/part.h"
#include "limiter/resolved.h"

struct hr_resolver;

/* Takes zero-filled memory from the bump; NULL while that only measures. */
struct hr_resolver *hr_resolver_init(struct hr_bump *bump);

/* Call after a load: drops the cached match. */
void hr_resolver_forget(struct hr_resolver *resolver);

/* Resolves a request as of the limiter's time. Errors as for hr_limiter_check. */
HR_MUST enum hr_err hr_resolve(struct hr_limiter *limiter, struct hr_resolved *resolved,
                               const struct hr_request *request);

/* The same without attributes. HR_E_NOT_FOUND: a limit, or its override, is not in force here. */
HR_MUST enum hr_err hr_resolve_part(struct hr_limiter *limiter, struct hr_resolved *resolved, struct hr_counters part);

/* True if the request is_known, and was prepared under the limits in force. hr_resolve_prepared needs that. */
bool hr_resolve_is_current(const struct hr_limiter *limiter, const struct hr_prepared *prepared);
void hr_resolve_prepared(struct hr_limiter *limiter, struct hr_resolved *resolved, const struct hr_prepared *prepared);

/* Sets hr_limiter_fault, and returns HR_E_INVALID. */
enum hr_err hr_resolve_refuse(struct hr_limiter *limiter, const char *before, struct hr_span name, const char *after);

#endif
