#include "limiter/policy/invalid.h"

struct search {
    const struct hr_policy *policy;
    const struct hr_staged *staged;
    const struct hr_request *request;
    struct hr_attribute found; /* the value is the sender's reason, or empty for a non-integer. No name: none yet */
};

/* True, and noted in `found`, if the attribute is invalid or derived from one that is. */
static bool is_invalid(struct search *search, struct hr_span name)
{
    if (hr_staged_is_non_integer(search->staged, search->policy, name)) {
        search->found = (struct hr_attribute){name, HR_SPAN("")};
        return true;
    }
    const struct hr_declared_attribute *declared = hr_policy_attribute(search->policy, name);
    if (declared != NULL && declared->of.bytes > 0) {
        name = declared->of;
    }
    for (uint32_t i = 0; i < search->request->invalid_count; i++) {
        if (hr_span_equal(search->request->invalid[i].name, name)) {
            search->found = search->request->invalid[i];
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

static struct hr_attribute used_by(struct search search, const struct hr_limit *limit)
{
    const struct hr_attribute none = {0};
    if (limit->mode != HR_ENFORCE || !may_hold(&search, (struct hr_when){limit->when, limit->when_count})) {
        return none;
    }
    for (uint32_t i = 0; i < limit->key_count; i++) {
        if (!is_invalid(&search, limit->key[i]) && hr_staged_value(search.staged, limit->key[i]) == NULL) {
            return none;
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

static struct hr_attribute find_in_use(const struct hr_limit_set *set, struct search search)
{
    for (uint32_t i = 0; set->policy != NULL && i < set->policy->rule_count; i++) {
        const struct hr_access_rule *rule = &set->policy->rules[i];
        if (may_hold(&search, rule->when)) {
            if (rule->action != HR_ACCESS_REQUIRE_LIMIT) {
                return search.found;
            }
            break;
        }
    }
    for (uint32_t i = 0; i < set->limit_count && search.found.name.bytes == 0; i++) {
        if (hr_request_selects(search.request, &set->limits[i])) {
            search.found = used_by(search, &set->limits[i]);
        }
    }
    return search.found;
}

bool hr_invalid_in_use(const struct hr_limit_set *set, const struct hr_staged *staged, const struct hr_request *request,
                       struct hr_request_fault *ret_fault)
{
    const struct hr_attribute found =
        find_in_use(set, (struct search){.policy = set->policy, .staged = staged, .request = request});
    if (found.name.bytes == 0) {
        return false;
    }
    if (found.value.bytes > 0) {
        hr_request_fault_set(ret_fault, &found.value, 1);
    } else {
        const struct hr_span parts[] = {HR_SPAN("attribute "), found.name, HR_SPAN(HR_NOT_INTEGER_TEXT)};
        hr_request_fault_set(ret_fault, parts, sizeof(parts) / sizeof(parts[0]));
    }
    return true;
}
