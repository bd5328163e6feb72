/* Evaluates one condition of a `when` for a value.
 * Thread: any. Pure. Memory: none. A glob takes at most pattern bytes x value bytes steps; both are at most
 * HR_ATTRIBUTE_VALUE_BYTES_MAX. */
#ifndef HR_LIMITER_POLICY_MATCH_H
#define HR_LIMITER_POLICY_MATCH_H

#include "base/span.h"
#include "limiter/policy/limit.h"

/* value is NULL if the request lacks the attribute. */
bool hr_condition_holds(const struct hr_condition *condition, const struct hr_span *value);

/* The same, with the list entries that were added or removed at run time, and the attribute's second value (stage.h).
 * live and second may be NULL. */
struct hr_live;
bool hr_condition_holds_live(const struct hr_condition *condition, const struct hr_span *value,
                             const struct hr_span *second, const struct hr_live *live, struct hr_wall now);

/* `*` matches any sequence of bytes, including the empty one. Every other byte matches itself. */
bool hr_glob_matches(struct hr_span pattern, struct hr_span value);

/* True if value is an address in the network. An IPv4-mapped address (::ffff:10.1.2.3) counts as IPv4. */
bool hr_cidr_matches(const struct hr_cidr *cidr, struct hr_span value);

#endif
