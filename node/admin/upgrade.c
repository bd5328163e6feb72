#include "node/admin/upgrade.h"

#include <string.h>

#include "gossip/protocol_level.h"

#define LEVEL 1

struct feature {
    bool is_used;
    const char *text;
};

static const char *first_used(const struct feature *features, size_t count)
{
    for (size_t i = 0; i < count; i++) {
        if (features[i].is_used) {
            return features[i].text;
        }
    }
    return NULL;
}

/* Level 0 has lower-case letters, digits and these others in names. */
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

static const char *new_in_limit(const struct hr_limit *limit)
{
    const struct feature features[] = {
        {hr_limit_is_loose(limit), "\"cap: loose\""},
        {limit->on_full == HR_FULL_REFUSE, "\"on_full: refuse\""},
        {limit->rule.algorithm > HR_CONCURRENCY, "\"algorithm: retry_budget\""},
        {limit->cost_count > 0, "\"cost\""},
        {limit->override_count > 0, "\"overrides\""},
        {limit->penalty != NULL, "\"penalty\""},
        {limit->warn_ppm > 0, "\"warn_at\""},
        {limit->jitter_ppm > 0, "\"jitter\""},
        {limit->has_canary, "\"canary\""},
        {limit->anchor_day > 0 || limit->anchor_from.bytes > 0, "\"anchor_day\""},
        {limit->rule.max_hold_ns > 0, "\"max_hold\""},
        {limit->count_denied, "\"count_denied\""},
        {limit->description.bytes > 0, "\"description\""},
        {limit->denies_all, "an amount of 0"},
        {has_new_condition(limit), "a condition on a list or a range"},
        {!is_old_name(limit->name, "-"), "a name with capitals, '_' or '.'"},
        {has_new_attribute_name(limit), "an attribute with capitals"},
    };
    return first_used(features, sizeof(features) / sizeof(features[0]));
}

static const char *new_in_policy(const struct hr_policy *policy)
{
    const struct feature features[] = {
        {policy->attribute_count > 0, "\"attributes\""},
        {policy->list_count > 0, "\"lists\""},
        {policy->signal_count > 0, "\"signals\""},
        {policy->rule_count > 0, "\"rules\""},
    };
    return first_used(features, sizeof(features) / sizeof(features[0]));
}

/* feature may be NULL: there is nothing new. */
static bool allows(const struct hr_member *old, struct hr_span owner, const char *feature, struct hr_problem *problem)
{
    if (feature != NULL) {
        hr_problem_what(problem, "%.*s has %s, which node %s in %s does not support; upgrade every node first",
                        (int)owner.bytes, owner.at, feature, old->name, old->region);
    }
    return feature == NULL;
}

bool hr_upgrade_allows_limit(const struct hr_members *members, const struct hr_limit *limit,
                             struct hr_problem *ret_problem)
{
    const struct hr_member *old = hr_member_below_level(members, LEVEL);
    return old == NULL || allows(old, limit->name, new_in_limit(limit), ret_problem);
}

bool hr_upgrade_allows_set(const struct hr_members *members, const struct hr_limit_set *set,
                           struct hr_problem *ret_problem)
{
    const struct hr_member *old = hr_member_below_level(members, LEVEL);
    bool is_allowed = old == NULL || set->policy == NULL ||
                      allows(old, HR_SPAN("the limits file"), new_in_policy(set->policy), ret_problem);
    for (uint32_t i = 0; old != NULL && is_allowed && i < set->limit_count; i++) {
        is_allowed = allows(old, set->limits[i].name, new_in_limit(&set->limits[i]), ret_problem);
    }
    return is_allowed;
}

bool hr_upgrade_allows_method(const struct hr_members *members, struct hr_span method, struct hr_problem *ret_problem)
{
    const struct hr_member *old = hr_member_below_level(members, LEVEL);
    if (old != NULL) {
        hr_problem_what(ret_problem, "node %s in %s does not support %.*s; upgrade every node first", old->name,
                        old->region, (int)method.bytes, method.at);
    }
    return old == NULL;
}
