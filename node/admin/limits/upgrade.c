#include <stdio.h>
#include <string.h>

#include "base/feature_level.h"
#include "gossip/message/protocol_level.h"
#include "limiter/policy/limit_field.h"
#include "node/admin/limits/limits.h"
#include "node/metrics/observer.h"

struct feature {
    bool is_used;
    uint32_t level; /* the first that has it */
    const char *text;
};

static bool refuse(const struct hr_member *old, struct hr_span owner, const char *feature, struct hr_problem *problem)
{
    hr_problem_what(problem, "%.*s has %s, which node %s in %s does not support; upgrade every node first",
                    (int)owner.bytes, owner.at, feature, old->name, old->region);
    return false;
}

/* The member of the lowest level must know every feature that is used. */
static bool allows(const struct hr_member *old, struct hr_span owner, const struct feature *features, size_t count,
                   struct hr_problem *problem)
{
    for (size_t i = 0; i < count; i++) {
        if (features[i].is_used && features[i].level > hr_member_level(old)) {
            return refuse(old, owner, features[i].text, problem);
        }
    }
    return true;
}

/* Level 0 has only a-z, 0-9 and `others` in names. */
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

static bool has_cost_sum(const struct hr_limit *limit)
{
    bool has = false;
    for (uint32_t i = 0; i < limit->cost_count; i++) {
        has |= limit->costs[i].weights != NULL;
    }
    return has;
}

static bool allows_fields(const struct hr_member *old, const struct hr_limit *limit, struct hr_problem *problem)
{
    uint64_t present = hr_limit_fields_of(limit);
    for (enum hr_limit_field field = 0; field < HR_LIMIT_FIELDS; field++) {
        const struct hr_limit_field_spec *spec = &hr_limit_fields[field];
        if (hr_field_is_in(field, present) && spec->level > hr_member_level(old)) {
            bool is_choice = spec->type == HR_TYPE_CHOICE;
            char text[96];
            (void)snprintf(text, sizeof(text), "\"%s%s%s\"", spec->name, is_choice ? ": " : "",
                           is_choice ? spec->choices[hr_limit_field_value(limit, field)] : "");
            return refuse(old, limit->name, text, problem);
        }
    }
    return true;
}

static bool allows_limit(const struct hr_member *old, const struct hr_limit *limit, struct hr_problem *problem)
{
    const struct feature algorithms[] = {
#define X(value, name, operations, level, ...) {limit->rule.algorithm == (value), (level), "\"algorithm: " name "\""},
        HR_ALGORITHM_LIST(X)
#undef X
    };
    /* Values that are newer than their fields. */
    const struct feature values[] = {
        {limit->denies_all, HR_LEVEL_POLICY, "an amount of 0"},
        {has_new_condition(limit), HR_LEVEL_POLICY, "a condition on a list or a range"},
        {!is_old_name(limit->name, "-"), HR_LEVEL_POLICY, "a name with capitals, '_' or '.'"},
        {has_new_attribute_name(limit), HR_LEVEL_POLICY, "an attribute with capitals"},
        {limit->on_partition == HR_PARTITION_OBSERVED, HR_LEVEL_PARTITION_OBSERVED, "\"on_partition: observed\""},
        {has_cost_sum(limit), HR_LEVEL_COST_SUM, "a cost with \"sum\""},
    };
    return allows(old, limit->name, algorithms, sizeof(algorithms) / sizeof(algorithms[0]), problem) &&
           allows_fields(old, limit, problem) &&
           allows(old, limit->name, values, sizeof(values) / sizeof(values[0]), problem);
}

static bool allows_policy(const struct hr_member *old, const struct hr_limit_set *set, struct hr_problem *problem)
{
    const struct hr_policy *policy = set->policy;
    const struct feature features[] = {
        {policy->attribute_count > 0, HR_LEVEL_POLICY, "\"attributes\""},
        {policy->list_count > 0, HR_LEVEL_POLICY, "\"lists\""},
        {policy->signal_count > 0, HR_LEVEL_POLICY, "\"signals\""},
        {policy->rule_count > 0, HR_LEVEL_POLICY, "\"rules\""},
        {hr_has_audited_rule(set), HR_LEVEL_AUDIT_RULES, "a rule with \"audit\""},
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

bool hr_upgrade_allows_method(const struct hr_members *members, struct hr_span method, uint32_t level,
                              struct hr_problem *ret_problem)
{
    const struct hr_member *old = hr_member_below_level(members, level);
    if (old != NULL) {
        hr_problem_what(ret_problem, "node %s in %s does not support %.*s; upgrade every node first", old->name,
                        old->region, (int)method.bytes, method.at);
    }
    return old == NULL;
}
