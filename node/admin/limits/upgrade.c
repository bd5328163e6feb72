#include "base/feature_level.h"
#include "gossip/message/protocol_level.h"
#include "node/admin/limits/limits.h"

static bool has_cost_sum(const struct hr_limit *limit)
{
    bool has = false;
    for (uint32_t i = 0; i < limit->cost_count; i++) {
        has |= limit->costs[i].weights != NULL;
    }
    return has;
}

/* A feature that a limit or an attribute may use. */
struct feature {
    bool is_used;
    uint32_t level;
    const char *text;
};

static bool allows(const struct hr_members *members, struct hr_span user, struct feature feature,
                   struct hr_problem *ret_problem)
{
    const struct hr_member *old = feature.is_used ? hr_member_below_level(members, feature.level) : NULL;
    if (old != NULL) {
        hr_problem_what(ret_problem, "%.*s has %s, which node %s in %s does not support; upgrade every node first",
                        (int)user.bytes, user.at, feature.text, old->name, old->region);
    }
    return old == NULL;
}

bool hr_upgrade_allows_limit(const struct hr_members *members, const struct hr_limit *limit,
                             struct hr_problem *ret_problem)
{
    const bool is_anchored = limit->anchor_day > 0 || limit->anchor_from.bytes > 0;
    const struct feature features[] = {
        {has_cost_sum(limit), HR_LEVEL_COST_SUM, "a cost with \"sum\""},
        {limit->rule.unit == HR_LIFETIME, HR_LEVEL_LIFETIME, "a quota per lifetime"},
        {limit->rule.unit == HR_WEEK && is_anchored, HR_LEVEL_WEEKDAY, "a weekday in anchor_day"},
        {limit->has_warn_left, HR_LEVEL_WARN_LEFT, "warn_left"},
        {limit->warn_in_shadow, HR_LEVEL_WARN_IN_SHADOW, "warn_in_shadow"},
        {limit->warn_count > 1 && !limit->has_warn_left, HR_LEVEL_WARN_LEVELS, "several levels in warn_at"},
        {limit->rule.starts == HR_STARTS_FIRST_USE, HR_LEVEL_FIRST_USE, "\"starts: first_use\""},
        {limit->refund_on != NULL, HR_LEVEL_REFUND_ON, "refund_on"},
    };
    bool is_allowed = true;
    for (size_t i = 0; is_allowed && i < sizeof(features) / sizeof(features[0]); i++) {
        is_allowed = allows(members, limit->name, features[i], ret_problem);
    }
    return is_allowed;
}

bool hr_upgrade_allows_policy(const struct hr_members *members, const struct hr_policy *policy,
                              struct hr_problem *ret_problem)
{
    bool is_allowed = true;
    for (uint32_t i = 0; is_allowed && policy != NULL && i < policy->attribute_count; i++) {
        const struct hr_declared_attribute *attribute = &policy->attributes[i];
        const struct feature match = {attribute->match.bytes > 0, HR_LEVEL_PATH_MATCH, "\"match\""};
        const struct feature integer = {attribute->is_integer, HR_LEVEL_INTEGER, "\"type: integer\""};
        is_allowed = allows(members, attribute->name, match, ret_problem) &&
                     allows(members, attribute->name, integer, ret_problem);
    }
    return is_allowed;
}

bool hr_upgrade_allows_set(const struct hr_members *members, const struct hr_limit_set *set,
                           struct hr_problem *ret_problem)
{
    bool is_allowed = hr_upgrade_allows_policy(members, set->policy, ret_problem);
    for (uint32_t i = 0; is_allowed && i < set->limit_count; i++) {
        is_allowed = hr_upgrade_allows_limit(members, &set->limits[i], ret_problem);
    }
    return is_allowed;
}
