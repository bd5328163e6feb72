/* One entry of `limits`, and which of its keys go together. */
#include "limiter/algorithm/algorithm.h"
#include "node/config/limits/limits_reader.h"

static const char *const field_names[HR_LIMIT_FIELDS] = {
#define X(value, name) name,
    HR_LIMIT_FIELD_LIST(X)
#undef X
};

const struct hr_doc_keys hr_limit_keys = {"a limit", HR_LIMIT_FIELDS, field_names};

static bool read_name(struct hr_limits_reader *r, hr_doc_node node, hr_doc_node name, struct hr_limit *limit)
{
    return hr_limits_expect_given(r, node, "a limit", name, "name") &&
           hr_limits_read_name(r, name, "name", &limit->name) &&
           (hr_policy_rule(r->policy, limit->name) == NULL ||
            hr_limits_fault(r, name, "the name \"%.*s\" is already taken by a rule", hr_doc_shown(limit->name),
                            limit->name.at));
}

static bool read_selection(struct hr_limits_reader *r, const hr_doc_node *fields, struct hr_limit *limit)
{
    struct hr_when when = {0};
    if (!hr_limits_read_attributes(r, fields[HR_FIELD_KEY], "key", HR_ATTRIBUTES_MAX, &limit->key, &limit->key_count) ||
        !hr_limits_read_when(r, fields[HR_FIELD_WHEN], "when", &when)) {
        return false;
    }
    limit->when = when.conditions;
    limit->when_count = when.count;
    return true;
}

/* The first word of each is the default. */
static bool read_words(struct hr_limits_reader *r, const hr_doc_node *fields, struct hr_limit *limit)
{
    static const char *const modes[] = {[HR_ENFORCE] = "enforce", [HR_SHADOW] = "shadow"};
    static const char *const scopes[] = {[HR_SCOPE_REGION] = "region", [HR_SCOPE_GLOBAL] = "global"};
    static const char *const durabilities[] = {
        [HR_PERIODIC] = "periodic", [HR_MEMORY] = "memory", [HR_RESERVED] = "reserved"};
    static const char *const answers[] = {
        [HR_UNAVAILABLE_LOCAL] = "local", [HR_UNAVAILABLE_ALLOW] = "allow", [HR_UNAVAILABLE_DENY] = "deny"};
    static const struct hr_doc_keys mode_words = {"mode", HR_COUNT_OF(modes), modes};
    static const struct hr_doc_keys scope_words = {"scope", HR_COUNT_OF(scopes), scopes};
    static const struct hr_doc_keys durability_words = {"durability", HR_COUNT_OF(durabilities), durabilities};
    static const struct hr_doc_keys answer_words = {"on_unavailable", HR_COUNT_OF(answers), answers};
    uint32_t mode = 0, scope = 0, durability = 0, answer = 0;
    if (!hr_limits_read_word(r, fields[HR_FIELD_MODE], &mode_words, &mode) ||
        !hr_limits_read_word(r, fields[HR_FIELD_SCOPE], &scope_words, &scope) ||
        !hr_limits_read_word(r, fields[HR_FIELD_DURABILITY], &durability_words, &durability) ||
        !hr_limits_read_word(r, fields[HR_FIELD_ON_UNAVAILABLE], &answer_words, &answer)) {
        return false;
    }
    limit->mode = (enum hr_mode)mode;
    limit->scope = (enum hr_scope)scope;
    limit->durability = (enum hr_durability)durability;
    limit->on_unavailable = (enum hr_on_unavailable)answer;
    return limit->durability != HR_RESERVED || !hr_algorithm_has_twin(limit->rule.algorithm) ||
           hr_limits_fault(r, fields[HR_FIELD_DURABILITY],
                           "a retry_budget cannot be reserved: it has no fixed amount to reserve");
}

static bool read_percentages(struct hr_limits_reader *r, const hr_doc_node *fields, struct hr_limit *limit)
{
    if (!hr_limits_read_percent(r, fields[HR_FIELD_WARN_AT], "warn_at", HR_PPM, &limit->warn_ppm) ||
        !hr_limits_read_percent(r, fields[HR_FIELD_JITTER], "jitter", HR_PPM, &limit->jitter_ppm) ||
        !hr_limits_read_percent(r, fields[HR_FIELD_CANARY], "canary", HR_PPM, &limit->canary_ppm)) {
        return false;
    }
    limit->has_canary = fields[HR_FIELD_CANARY] != 0;
    if (limit->has_canary && limit->mode == HR_SHADOW) {
        return hr_limits_fault(r, fields[HR_FIELD_CANARY],
                               "canary enforces a part of the keys, and \"mode: shadow\" none; remove one of them");
    }
    return fields[HR_FIELD_WARN_AT] == 0 || limit->warn_ppm > 0 ||
           hr_limits_fault(r, fields[HR_FIELD_WARN_AT], "warn_at must be above 0%%");
}

static bool read_count_denied(struct hr_limits_reader *r, hr_doc_node node, struct hr_limit *limit)
{
    return hr_limits_read_bool(r, node, "count_denied", &limit->count_denied) &&
           (!limit->count_denied || hr_algorithm_can_owe(limit->rule.algorithm) ||
            hr_limits_fault(r, node, "count_denied needs a rate or a quota, not %s",
                            hr_algorithm_name(limit->rule.algorithm)));
}

static bool read_cap(struct hr_limits_reader *r, const hr_doc_node *fields, struct hr_limit *limit)
{
    static const char *const caps[] = {[HR_CAP_STRICT] = "strict", [HR_CAP_LOOSE] = "loose"};
    static const char *const policies[] = {[HR_PARTITION_SHARE] = "share", [HR_PARTITION_WHOLE] = "whole"};
    static const struct hr_doc_keys cap_words = {"cap", HR_COUNT_OF(caps), caps};
    static const struct hr_doc_keys policy_words = {"on_partition", HR_COUNT_OF(policies), policies};
    uint32_t cap = 0, policy = 0;
    if (!hr_limits_read_word(r, fields[HR_FIELD_CAP], &cap_words, &cap) ||
        !hr_limits_read_word(r, fields[HR_FIELD_ON_PARTITION], &policy_words, &policy)) {
        return false;
    }
    limit->cap = (enum hr_cap_mode)cap;
    limit->on_partition = (enum hr_on_partition)policy;
    if (fields[HR_FIELD_CAP] != 0 && limit->scope != HR_SCOPE_GLOBAL) {
        return hr_limits_fault(r, fields[HR_FIELD_CAP], "cap needs \"scope: global\"");
    }
    return fields[HR_FIELD_ON_PARTITION] == 0 || hr_limit_is_loose(limit) ||
           hr_limits_fault(r, fields[HR_FIELD_ON_PARTITION], "on_partition needs \"cap: loose\"");
}

static bool reduces(const struct hr_penalty *penalty)
{
    for (uint32_t i = 0; penalty != NULL && i < penalty->step_count; i++) {
        if (penalty->steps[i].action == HR_PENALTY_REDUCE) {
            return true;
        }
    }
    return false;
}

/* Regions divide a strict cap among them before any request comes, so it must be the same for every request. */
static bool keeps_the_bound(struct hr_limits_reader *r, const hr_doc_node *fields, const struct hr_limit *limit)
{
    const struct {
        bool is_used;
        enum hr_limit_field field;
        const char *what, *why;
    } features[] = {
        {limit->override_count > 0, HR_FIELD_OVERRIDES, "overrides",
         "its amount is divided among the regions in advance, and cannot depend on the request"},
        {reduces(limit->penalty), HR_FIELD_PENALTY, "a reduce step",
         "its amount is divided among the regions in advance, and one region cannot lower it"},
        {fields[HR_FIELD_ANCHOR_DAY] != 0, HR_FIELD_ANCHOR_DAY, "anchor_day",
         "the regions' shares and loans last for a calendar month"},
        {limit->count_denied, HR_FIELD_COUNT_DENIED, "count_denied", "a region cannot spend more than its share"},
        {hr_algorithm_has_twin(limit->rule.algorithm), HR_FIELD_SCOPE, "retry_budget",
         "it has no fixed amount to divide among the regions"},
    };
    for (size_t i = 0; i < HR_COUNT_OF(features); i++) {
        if (features[i].is_used) {
            return hr_limits_fault(r, fields[features[i].field],
                                   "a strict cap cannot keep its bound with %s: %s; use \"cap: loose\"",
                                   features[i].what, features[i].why);
        }
    }
    return hr_algorithm_can_be_strict(limit->rule.algorithm) ||
           hr_limits_fault(
               r, fields[HR_FIELD_SCOPE],
               "a global sliding_log needs \"cap: loose\"; for a strict cap use sliding_window or token_bucket");
}

static bool read_strict_cap(struct hr_limits_reader *r, const hr_doc_node *fields, struct hr_limit *limit)
{
    enum hr_limit_field own = fields[HR_FIELD_RESERVE] != 0 ? HR_FIELD_RESERVE : HR_FIELD_SLACK;
    if (!hr_limit_is_strict(limit)) {
        return fields[own] == 0 || hr_limits_fault(r, fields[own], "%s needs \"%s\"", field_names[own],
                                                   hr_limit_is_loose(limit) ? "cap: strict" : "scope: global");
    }
    limit->reserve_ppm = HR_RESERVE_PPM_DEFAULT;
    return keeps_the_bound(r, fields, limit) &&
           hr_limits_read_percent(r, fields[HR_FIELD_RESERVE], "reserve", HR_PPM, &limit->reserve_ppm) &&
           hr_limits_read_percent(r, fields[HR_FIELD_SLACK], "slack", HR_PPM, &limit->slack_ppm);
}

static bool read_on_full(struct hr_limits_reader *r, hr_doc_node node, struct hr_limit *limit)
{
    static const char *const policies[] = {[HR_FULL_EVICT] = "evict", [HR_FULL_REFUSE] = "refuse"};
    static const struct hr_doc_keys words = {"on_full", HR_COUNT_OF(policies), policies};
    uint32_t policy = 0;
    if (!hr_limits_read_word(r, node, &words, &policy)) {
        return false;
    }
    limit->on_full = (enum hr_on_full)policy;
    return node == 0 || policy == HR_FULL_REFUSE || hr_limit_can_evict(limit) ||
           hr_limits_fault(
               r, node,
               "on_full must be refuse: quotas, leases, reserved counters and strict global caps are never evicted");
}

static bool read_shard_by_map(struct hr_limits_reader *r, hr_doc_node node, struct hr_limit *limit)
{
    enum { ATTRIBUTE, WITH, KEYS };
    static const char *const names[KEYS] = {"attribute", "with"};
    static const struct hr_doc_keys keys = {"shard_by", KEYS, names};
    hr_doc_node values[KEYS];
    return hr_doc_fields(r->doc, node, &keys, values, r->problem) &&
           hr_limits_expect_given(r, node, keys.what, values[ATTRIBUTE], "attribute") &&
           hr_limits_read_attribute(r, values[ATTRIBUTE], &limit->shard_by) &&
           (values[WITH] == 0 || hr_limits_read_name(r, values[WITH], "with", &limit->shard_with));
}

/* `org`, `[org]` as in a key, or `{attribute: org, with: monthly}`. */
static bool read_shard_by(struct hr_limits_reader *r, hr_doc_node node, struct hr_limit *limit)
{
    if (node == 0) {
        return true;
    }
    if (limit->key_count == 0) {
        return hr_limits_fault(r, node, "shard_by needs a key: a counter for all requests belongs to no tenant");
    }
    if (hr_doc_kind(r->doc, node) == HR_DOC_MAP) {
        return read_shard_by_map(r, node, limit);
    }
    if (hr_doc_kind(r->doc, node) == HR_DOC_SCALAR) {
        return hr_limits_read_attribute(r, node, &limit->shard_by);
    }
    return hr_doc_count(r->doc, node) == 1 ? hr_limits_read_attribute(r, hr_doc_first(r->doc, node), &limit->shard_by)
                                           : hr_limits_fault(r, node, "shard_by takes one attribute");
}

bool hr_limits_read_limit(struct hr_limits_reader *r, hr_doc_node node, struct hr_limit *limit, hr_doc_node *ret_name)
{
    hr_doc_node fields[HR_LIMIT_FIELDS];
    if (!hr_doc_fields(r->doc, node, &hr_limit_keys, fields, r->problem)) {
        return false;
    }
    *ret_name = fields[HR_FIELD_NAME];
    return read_name(r, node, fields[HR_FIELD_NAME], limit) &&
           hr_limits_read_description(r, fields[HR_FIELD_DESCRIPTION], &limit->description) &&
           hr_limits_read_algorithm(r, node, fields, limit) && read_selection(r, fields, limit) &&
           hr_limits_read_cost(r, fields[HR_FIELD_COST], limit) &&
           hr_limits_read_overrides(r, fields[HR_FIELD_OVERRIDES], limit) &&
           hr_limits_read_penalty(r, fields[HR_FIELD_PENALTY], limit) && read_words(r, fields, limit) &&
           read_percentages(r, fields, limit) && read_count_denied(r, fields[HR_FIELD_COUNT_DENIED], limit) &&
           read_cap(r, fields, limit) && read_strict_cap(r, fields, limit) &&
           read_on_full(r, fields[HR_FIELD_ON_FULL], limit) && read_shard_by(r, fields[HR_FIELD_SHARD_BY], limit) &&
           hr_limits_read_bool(r, fields[HR_FIELD_AUDIT], "audit", &limit->audit);
}
