/* Stage: the first step of every decision. It normalizes a request's attributes, adds derived attributes and signals,
 * and finds the first rule that matches. Limits, costs and overrides are then matched against the result:
 *
 *     hr_stage_run(set->policy, request, live, now, &staged);
 *     if (staged.rule == NULL || staged.rule->action == HR_ACCESS_REQUIRE_LIMIT)
 *         hr_limit_set_match_staged(set, &staged, &match);
 *
 * Two attributes may have a second value: `path` has the request's full_path, and the `method` HEAD has GET, since
 * servers run the same handler for both. A pattern matches if it matches either value. GET only adds to what holds for
 * HEAD: `{not: GET}` still does, and a rule that allows GET alone does not allow HEAD.
 *
 * Without a policy and second values the attributes are unchanged, and hr_limit_set_match gives the same result.
 *
 * Thread: any. Pure. Memory: the caller's; a result borrows the request, the policy and the live state. */
#ifndef HR_LIMITER_POLICY_STAGE_H
#define HR_LIMITER_POLICY_STAGE_H

#include <stdint.h>

#include "base/err.h"
#include "base/span.h"
#include "base/units.h"
#include "limiter/policy/limit.h"
#include "limiter/policy/policy.h"

/* Signal values and list entries set at run time (limiter/signal/). NULL: breakers are closed, gauges are absent, and
 * lists are as in the file. */
struct hr_live;

/* About 40 KiB: too large for the stack of a hot path. */
struct hr_staged {
    const struct hr_attribute *attributes; /* as conditions see them */
    const struct hr_attribute *keys;       /* as keys see them: an address is cut to its declared prefix */
    uint32_t attribute_count, second_count;
    uint32_t non_integers; /* a bit for each declared integer that has another value; it is left out of the above */
    struct hr_attribute seconds[2];
    const struct hr_span *get;         /* the second value of HEAD; else NULL */
    const struct hr_access_rule *rule; /* the first that matches; NULL: none */
    const struct hr_live *live;
    struct hr_now now;

    struct hr_attribute own_attributes[HR_STAGED_MAX], own_keys[HR_STAGED_MAX];
    char texts[HR_DECLARED_ATTRIBUTES_MAX][HR_ATTRIBUTE_VALUE_BYTES_MAX];
    char second_texts[2][HR_ATTRIBUTE_VALUE_BYTES_MAX];
};

/* True for the `method` HEAD. */
static inline bool hr_attribute_is_head(const struct hr_attribute *attribute)
{
    return hr_span_equal(attribute->name, HR_SPAN("method")) &&
           (hr_span_equal(attribute->value, HR_SPAN("HEAD")) || hr_span_equal(attribute->value, HR_SPAN("head")));
}

/* policy and live may be NULL. Values that the request sends for derived attributes or declared signals are ignored,
 * except that a reset or a reading may give a segment that no path gives (path_key.h). */
void hr_stage_run(const struct hr_policy *policy, const struct hr_request *request, const struct hr_live *live,
                  struct hr_now now, struct hr_staged *ret_staged);

/* NULL: the request has no such attribute. */
const struct hr_span *hr_staged_value(const struct hr_staged *staged, struct hr_span name);

/* True if the attribute has the type integer, and the request gives it another value. policy may be NULL. */
bool hr_staged_is_non_integer(const struct hr_staged *staged, const struct hr_policy *policy, struct hr_span name);

/* NULL: the attribute has no second value. */
const struct hr_span *hr_staged_second(const struct hr_staged *staged, struct hr_span name);

/* An attribute as keys see it. NULL: the request has no such attribute. */
const struct hr_span *hr_staged_key(const struct hr_staged *staged, struct hr_span name);

/* The same for one limit, which counts by the attribute's second value if its condition holds only for that. */
const struct hr_span *hr_staged_key_of(const struct hr_staged *staged, const struct hr_limit *limit,
                                       struct hr_span name);

/* Of rules, costs or overrides, which begin with their `when`: the first that holds, or NULL. One that holds for HEAD
 * only as a GET gives way if the next that holds for HEAD itself does not for GET. */
#define HR_STAGED_FIRST(staged, entries, count) \
    hr_staged_first(staged, (const void *)(entries), count, sizeof(*(entries)))
const void *hr_staged_first(const struct hr_staged *staged, const struct hr_when *first, uint32_t count, size_t stride);

/* True if all conditions hold, or there are none. */
bool hr_staged_holds(const struct hr_staged *staged, struct hr_when when);

/* Evaluates one condition for the value of its attribute (NULL: absent). */
bool hr_staged_condition_holds(const struct hr_staged *staged, const struct hr_condition *condition,
                               const struct hr_span *value);

#endif
