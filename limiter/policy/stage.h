/* Stage: the first steps of every decision. Normalises and derives a request's attributes, adds the signals, and finds
 * the first rule that matches. Limits, costs and overrides are then matched against the result:
 *
 *     hr_stage_run(set->policy, request, live, now, &staged);
 *     if (staged.rule == NULL || staged.rule->action == HR_ACCESS_REQUIRE_LIMIT)
 *         hr_limit_set_match_staged(set, &staged, &match);
 *
 * Without a policy the result is the request's own attributes, and hr_limit_set_match does the same.
 *
 * Thread: any. Pure. Memory: the caller's; a result borrows the request, the policy and the live state. */
#ifndef HR_LIMITER_POLICY_STAGE_H
#define HR_LIMITER_POLICY_STAGE_H

#include <stdbool.h>
#include <stdint.h>

#include "base/err.h"
#include "base/span.h"
#include "base/units.h"
#include "limiter/policy/limit.h"
#include "limiter/policy/policy.h"

/* Signal values and list entries set at run time (limiter/signal/). NULL: breakers are closed, gauges are absent, and
 * lists are as in the file. */
struct hr_live;

/* Some 40 KiB: keep one, rather than put it on the stack of a hot path. */
struct hr_staged {
    const struct hr_attribute *attributes; /* as conditions see them */
    const struct hr_attribute *keys;       /* the same, but an address with a prefix is its network */
    uint32_t attribute_count;
    const struct hr_access_rule *rule; /* the first that matches; NULL: none */
    const struct hr_live *live;
    struct hr_now now;

    struct hr_attribute own_attributes[HR_STAGED_MAX], own_keys[HR_STAGED_MAX];
    char texts[HR_DECLARED_ATTRIBUTES_MAX][HR_ATTRIBUTE_VALUE_BYTES_MAX];
};

/* policy and live may be NULL. What a request says for a derived attribute or a declared signal is ignored. */
void hr_stage_run(const struct hr_policy *policy, const struct hr_request *request, const struct hr_live *live,
                  struct hr_now now, struct hr_staged *ret_staged);

/* NULL: the request has no such attribute. */
const struct hr_span *hr_staged_value(const struct hr_staged *staged, struct hr_span name);

/* Do all conditions hold? True for none. */
bool hr_staged_holds(const struct hr_staged *staged, struct hr_when when);

/* One condition, for the value of its attribute (NULL: absent). */
bool hr_staged_condition_holds(const struct hr_staged *staged, const struct hr_condition *condition,
                               const struct hr_span *value);

#endif
