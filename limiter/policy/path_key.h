/* Path keys: the value of an attribute with `match`, which is one segment of a path (docs/internals/adr/0076).
 *
 * A pattern is a list of segments. `{}` is the value, `{}.*` the value before an optional suffix, `*` any one segment,
 * and a last `*` any number of segments, or none. Other segments match in either case. Empty ones do not count.
 * For an attribute of type integer, `{}` does not match a word such as `me`, which names another route.
 *
 * Thread: any. Pure. Time: linear in the pattern and the path. Each `room` has HR_ATTRIBUTE_VALUE_BYTES_MAX. */
#ifndef HR_LIMITER_POLICY_PATH_KEY_H
#define HR_LIMITER_POLICY_PATH_KEY_H

#include "base/span.h"
#include "limiter/policy/limit.h"
#include "limiter/policy/policy.h"

/* Returns NULL, or what is wrong with the pattern, to follow the word "match". */
const char *hr_path_pattern_fault(struct hr_span pattern);

/* The one spelling of a valid attribute value: without escapes and surrounding white space, and a whole number in
 * plain digits. The result is valid too, and lies in `room`. */
struct hr_span hr_path_key_normal(struct hr_span value, bool folds_case, char *room);

/* The attribute's value for a request, from its path or else from its full_path. The form in `written` goes before
 * each of them. False: none matches. */
bool hr_path_key_of(const struct hr_declared_attribute *declared, const struct hr_request *request,
                    struct hr_written_paths written, char *room, struct hr_span *ret_value);

/* True if two readings of a request's path give the limit keys that differ in more than case. policy may be NULL. */
bool hr_path_keys_differ(const struct hr_policy *policy, const struct hr_limit *limit, const struct hr_request *a,
                         const struct hr_request *b);

#endif
