#include "node/admin/limits/upgrade.h"

#include <string.h>

#include "gossip/message/protocol_level.h"
#include "node/metrics/observer.h"

#define METHODS_LEVEL 1 /* has all methods that hr_upgrade_allows_method is asked about */

struct feature {
    bool is_used;
    uint32_t level; /* the first that has it */
    const char *text;
};

/* The member of the lowest level must know every feature that is used. */
static bool allows(const struct hr_member *old, struct hr_span owner, const struct feature *features, size_t count,
                   struct hr_problem *problem)
{
    for (size_t i = 0; i < count; i++) {
        if (features[i].is_used && features[i].level > hr_member_level(old)) {
            hr_problem_what(problem, "%.*s has %s, which node %s in %s does not support; upgrade every node first",
                            (int)owner.bytes, owner.at, features[i].text, old->name, old->region);
            return false;
        }
    }
    return true;
}

/* Level 0 has lower-case messages, digits and these others in names. */
static bool is_old_name(struct hr_span name, const char *others)
{
    for (size_t i = 0; i < name.bytes; i++) {
        char c = name.at[i];
        if (!(c >= 'a' && c <= 'z') && !(c >= '0' && c <= '9') && strchr(others, c) == NULL) {
            return false;
        }
    }
    return true;
}

static bool has_new_attribute_name(const struct hr_limit *limit)
{
    bool has = false;
    for (uint32_t i = 0; i < limit->key_count; i++) {
        has |= !is_old_name(limit->key[i], "_.-");
    }
    for (uint32_t i = 0; i < limit->when_count; i++) {
        has |= !is_old_name(limit->when[i].attribute, "_.-");
    }
    return has;
}

static bool has_new_condition(const struct hr_limit *limit)
{
    bool has = false;
    for (uint32_t i = 0; i < limit->when_count; i++) {
        for (uint32_t k = 0; k < limit->when[i].pattern_count; k++) {
            has |= limit->when[i].patterns[k].kind > HR_MATCH_CIDR;
        }
    }
    return has;
}

static bool allows_limit(const struct hr_member *old, const struct hr_limit *limit, struct hr_problem *problem)
{
    const struct feature features[] = {
        {hr_limit_is_loose(limit), 1, "\"cap: loose\""},
        {limit->on_full == HR_FULL_REFUSE, 1, "\"on_full: refuse\""},
        {limit->rule.algorithm > HR_CONCURRENCY, 1, "\"algorithm: retry_budget\""},
        {limit->cost_count > 0, 1, "\"cost\""},
        {limit->override_count > 0, 1, "\"overrides\""},
        {limit->penalty != NULL, 1, "\"penalty\""},
        {limit->warn_ppm > 0, 1, "\"warn_at\""},
        {limit->jitter_ppm > 0, 1, "\"jitter\""},
        {limit->has_canary, 1, "\"canary\""},
        {limit->anchor_day > 0 || limit->anchor_from.bytes > 0, 1, "\"anchor_day\""},
        {limit->rule.max_hold_ns > 0, 1, "\"max_hold\""},
        {limit->count_denied, 1, "\"count_denied\""},
        {limit->description.bytes > 0, 1, "\"description\""},
        {limit->denies_all, 1, "an amount of 0"},
        {has_new_condition(limit), 1, "a condition on a list or a range"},
        {!is_old_name(limit->name, "-"), 1, "a name with capitals, '_' or '.'"},
        {has_new_attribute_name(limit), 1, "an attribute with capitals"},
        {limit->shard_by.bytes > 0, 2, "\"shard_by\""},
        {limit->audit, 2, "\"audit\""},
    };
    return allows(old, limit->name, features, sizeof(features) / sizeof(features[0]), problem);
}

static bool allows_policy(const struct hr_member *old, const struct hr_limit_set *set, struct hr_problem *problem)
{
    const struct hr_policy *policy = set->policy;
    const struct feature features[] = {
        {policy->attribute_count > 0, 1, "\"attributes\""},     {policy->list_count > 0, 1, "\"lists\""},
        {policy->signal_count > 0, 1, "\"signals\""},           {policy->rule_count > 0, 1, "\"rules\""},
        {hr_has_audited_rule(set), 2, "a rule with \"audit\""},
    };
    return allows(old, HR_SPAN("the limits file"), features, sizeof(features) / sizeof(features[0]), problem);
}

bool hr_upgrade_allows_limit(const struct hr_members *members, const struct hr_limit *limit,
                             struct hr_problem *ret_problem)
{
    const struct hr_member *old = hr_member_below_level(members, HR_PROTOCOL_LEVEL);
    return old == NULL || allows_limit(old, limit, ret_problem);
}

bool hr_upgrade_allows_set(const struct hr_members *members, const struct hr_limit_set *set,
                           struct hr_problem *ret_problem)
{
    const struct hr_member *old = hr_member_below_level(members, HR_PROTOCOL_LEVEL);
    bool is_allowed = old == NULL || set->policy == NULL || allows_policy(old, set, ret_problem);
    for (uint32_t i = 0; old != NULL && is_allowed && i < set->limit_count; i++) {
        is_allowed = allows_limit(old, &set->limits[i], ret_problem);
    }
    return is_allowed;
}

bool hr_upgrade_allows_method(const struct hr_members *members, struct hr_span method, struct hr_problem *ret_problem)
{
    const struct hr_member *old = hr_member_below_level(members, METHODS_LEVEL);
    if (old != NULL) {
        hr_problem_what(ret_problem, "node %s in %s does not support %.*s; upgrade every node first", old->name,
                        old->region, (int)method.bytes, method.at);
    }
    return old == NULL;
}
