#include "node/admin/explain/explain.h"

#include "limiter/policy/invalid.h"

bool hr_explain_is_refused(const struct hr_explain *explain, struct hr_request_fault *ret_fault)
{
    const struct hr_limit_set set = {
        .limits = explain->limits, .limit_count = explain->limit_count, .policy = explain->policy};
    return hr_invalid_in_use(&set, explain->staged, explain->request, ret_fault);
}

bool hr_explain_skips_limits(const struct hr_explain *explain)
{
    return explain->staged->rule != NULL && explain->staged->rule->action != HR_ACCESS_REQUIRE_LIMIT;
}

static bool has_key(const struct hr_explain *explain, const struct hr_limit *limit)
{
    for (uint32_t i = 0; i < limit->key_count; i++) {
        if (hr_staged_key(explain->staged, limit->key[i]) == NULL) {
            return false;
        }
    }
    return true;
}

void hr_explain_limit(const struct hr_explain *explain, const struct hr_limit *limit,
                      struct hr_explained_limit *ret_limit)
{
    const bool is_keyed = has_key(explain, limit);
    ret_limit->terms = (struct hr_terms){0};
    ret_limit->is_touched = is_keyed && !hr_explain_skips_limits(explain) &&
                            hr_staged_holds(explain->staged, (struct hr_when){limit->when, limit->when_count});
    ret_limit->is_invalid = ret_limit->is_touched && (hr_terms_of(limit, explain->staged, HR_FOR_CHECK,
                                                                  &ret_limit->terms, &ret_limit->fault) != HR_OK ||
                                                      hr_wait_is_refused(explain->request, limit, &ret_limit->fault));
    ret_limit->run_time =
        is_keyed && explain->limiter != NULL
            ? hr_override_of_request(explain->limiter, limit, explain->request, explain->staged->now.wall)
            : NULL;
}

struct hr_terms hr_explained_terms(const struct hr_explained_limit *explained)
{
    struct hr_terms terms = explained->terms;
    if (explained->run_time != NULL) {
        terms.has_amount = true;
        terms.amount = explained->run_time->amount;
    }
    return terms;
}

const char *hr_access_name(enum hr_access action)
{
    return action == HR_ACCESS_ALLOW ? "allow" : action == HR_ACCESS_DENY ? "deny" : "require_limit";
}

const char *hr_penalty_action_name(enum hr_penalty_action action)
{
    return action == HR_PENALTY_REDUCE ? "reduce" : action == HR_PENALTY_CHALLENGE ? "challenge" : "block";
}
