#include "limiter/policy/invalid.h"

struct search {
    const struct hr_policy *policy;
    const struct hr_staged *staged;
    const struct hr_request *request;
    const struct hr_attribute *found;
};

/* True, and noted in `found`, if the attribute is invalid or derived from one that is. */
static bool is_invalid(struct search *search, struct hr_span name)
{
    const struct hr_declared_attribute *declared =
        search->policy == NULL ? NULL : hr_policy_attribute(search->policy, name);
    name = declared != NULL && declared->of.bytes > 0 ? declared->of : name;
    for (uint32_t i = 0; i < search->request->invalid_count; i++) {
        if (hr_span_equal(search->request->invalid[i].name, name)) {
            search->found = &search->request->invalid[i];
            return true;
        }
    }
    return false;
}

/* False, with nothing noted, if a condition on a valid attribute fails. */
static bool may_hold(struct search *search, struct hr_when when)
{
    struct search trial = *search;
    for (uint32_t i = 0; i < when.count; i++) {
        if (!is_invalid(&trial, when.conditions[i].attribute) &&
            !hr_staged_holds(search->staged, (struct hr_when){&when.conditions[i], 1})) {
            return false;
        }
    }
    *search = trial;
    return true;
}

static const struct hr_attribute *used_by(struct search search, const struct hr_limit *limit)
{
    if (limit->mode != HR_ENFORCE || !may_hold(&search, (struct hr_when){limit->when, limit->when_count})) {
        return NULL;
    }
    for (uint32_t i = 0; i < limit->key_count; i++) {
        if (!is_invalid(&search, limit->key[i]) && hr_staged_value(search.staged, limit->key[i]) == NULL) {
            return NULL;
        }
    }
    bool is_chosen = false; /* of costs and overrides, the first match applies */
    for (uint32_t i = 0; i < limit->cost_count && !is_chosen; i++) {
        is_chosen = may_hold(&search, limit->costs[i].when);
        for (uint32_t k = 0; is_chosen && k < limit->costs[i].from_count; k++) {
            (void)is_invalid(&search, limit->costs[i].from[k]);
        }
    }
    is_chosen = false;
    for (uint32_t i = 0; i < limit->override_count && !is_chosen; i++) {
        is_chosen = may_hold(&search, limit->overrides[i].when);
    }
    (void)may_hold(&search, limit->retry_when);
    (void)is_invalid(&search, limit->shard_by);
    (void)is_invalid(&search, limit->amount_from);
    (void)is_invalid(&search, limit->anchor_from);
    return search.found;
}

const struct hr_attribute *hr_invalid_in_use(const struct hr_limit_set *set, const struct hr_staged *staged,
                                             const struct hr_request *request)
{
    struct search search = {set->policy, staged, request, NULL};
    for (uint32_t i = 0; set->policy != NULL && i < set->policy->rule_count; i++) {
        const struct hr_access_rule *rule = &set->policy->rules[i];
        if (may_hold(&search, rule->when)) {
            if (rule->action != HR_ACCESS_REQUIRE_LIMIT) {
                return search.found;
            }
            break;
        }
    }
    for (uint32_t i = 0; i < set->limit_count && search.found == NULL; i++) {
        search.found = hr_request_selects(request, &set->limits[i]) ? used_by(search, &set->limits[i]) : NULL;
    }
    return search.found;
}
