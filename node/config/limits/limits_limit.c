/* One entry of `limits`, and which of its keys go together. */
#include "limiter/algorithm/algorithm.h"
#include "limiter/policy/strict_rules.h"
#include "node/config/limits/limits_reader.h"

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

/* Reads a field that is not CUSTOM into its member. */
static bool read_scalar(struct hr_limits_reader *r, hr_doc_node node, const struct hr_limit_field_spec *spec,
                        struct hr_limit *limit)
{
    void *member = (char *)limit + spec->offset;
    switch (spec->type) {
    case HR_TYPE_BOOL:
        return hr_limits_read_bool(r, node, spec->name, member);
    case HR_TYPE_PERCENT:
        return hr_limits_read_percent(r, node, spec->name, HR_PPM, member);
    case HR_TYPE_DURATION:
        return hr_limits_read_duration(r, node, spec->name, member);
    case HR_TYPE_CHOICE:
        return hr_limits_read_word(r, node, &(struct hr_doc_keys){spec->name, spec->choice_count, spec->choices},
                                   member);
    case HR_TYPE_CUSTOM:
        break;
    }
    return true;
}

/* With these defaults a strict cap holds through crashes and failovers, however many regions there are. */
static void fill_strict_defaults(const hr_doc_node *fields, struct hr_limit *limit)
{
    limit->implies_durability = fields[HR_FIELD_DURABILITY] == 0;
    limit->implies_on_unavailable = fields[HR_FIELD_ON_UNAVAILABLE] == 0;
    if (limit->implies_durability) {
        limit->durability = HR_RESERVED;
    }
    if (limit->implies_on_unavailable) {
        limit->on_unavailable = HR_UNAVAILABLE_DENY;
    }
    if (fields[HR_FIELD_RESERVE] == 0) {
        limit->reserve_ppm = HR_RESERVE_PPM_DEFAULT;
    }
}

static bool read_scalars(struct hr_limits_reader *r, const hr_doc_node *fields, struct hr_limit *limit)
{
    for (enum hr_limit_field field = 0; field < HR_LIMIT_FIELDS; field++) {
        if (!read_scalar(r, fields[field], &hr_limit_fields[field], limit)) {
            return false;
        }
    }
    limit->has_canary = fields[HR_FIELD_CANARY] != 0;
    if (hr_limit_is_strict(limit)) {
        fill_strict_defaults(fields, limit);
    }
    return true;
}

static const char *warn_key_of(const struct hr_limit *limit)
{
    return limit->has_warn_left ? "warn_left" : "warn_at";
}

/* Keeps the levels in the order in which a key reaches them. */
static bool add_warn_level(struct hr_limits_reader *r, hr_doc_node node, uint64_t level, struct hr_limit *limit)
{
    uint32_t at = limit->warn_count;
    for (; at > 0; at--) {
        const uint64_t other = limit->warn_levels[at - 1];
        if (other == level) {
            return hr_limits_fault(r, node, "%s has this level twice", warn_key_of(limit));
        }
        if (limit->has_warn_left ? other > level : other < level) {
            break;
        }
        limit->warn_levels[at] = other;
    }
    limit->warn_levels[at] = level;
    limit->warn_count++;
    return true;
}

static bool read_warn_level(struct hr_limits_reader *r, hr_doc_node node, struct hr_limit *limit)
{
    if (limit->has_warn_left) {
        uint64_t left = 0;
        return hr_limits_read_amount(r, node, "warn_left", (struct hr_limits_range){0, HR_COST_MAX}, &left) &&
               add_warn_level(r, node, left, limit);
    }
    uint32_t ppm = 0;
    return hr_limits_read_percent(r, node, "warn_at", HR_PPM, &ppm) &&
           (ppm > 0 || hr_limits_fault(r, node, "warn_at must be above 0%%")) && add_warn_level(r, node, ppm, limit);
}

/* warn_at or warn_left: one level, or a list of them in any order. */
static bool read_warn_levels(struct hr_limits_reader *r, const hr_doc_node *fields, struct hr_limit *limit)
{
    limit->has_warn_left = fields[HR_FIELD_WARN_LEFT] != 0;
    const hr_doc_node node = fields[limit->has_warn_left ? HR_FIELD_WARN_LEFT : HR_FIELD_WARN_AT];
    if (node == 0 || hr_doc_kind(r->doc, node) != HR_DOC_LIST) {
        return node == 0 || read_warn_level(r, node, limit);
    }
    bool is_read = hr_limits_expect_entries(r, node, HR_DOC_LIST, warn_key_of(limit), HR_WARN_LEVELS_MAX);
    for (hr_doc_node item = hr_doc_first(r->doc, node); is_read && item != 0; item = hr_doc_next(r->doc, item)) {
        is_read = read_warn_level(r, item, limit);
    }
    return is_read;
}

static bool read_refund_on(struct hr_limits_reader *r, hr_doc_node node, struct hr_limit *limit)
{
    if (node == 0) {
        return true;
    }
    struct hr_status_set *statuses = hr_limits_take(r, node, 1, sizeof(*statuses));
    limit->refund_on = statuses;
    if (statuses == NULL || !hr_limits_read_statuses(r, node, "refund_on", statuses)) {
        return false;
    }
    bool names_hang_up =
        hr_status_set_has(statuses, HR_STATUS_HUNG_UP) && !hr_status_set_has(statuses, HR_STATUS_HUNG_UP - 1);
    return !names_hang_up ||
           hr_limits_fault(r, node, "refund_on cannot have 499: a client could hang up to get its requests for free");
}

/* Refuses a field that was given together with others that make it meaningless. */
static bool check_combinations(struct hr_limits_reader *r, const hr_doc_node *fields, const struct hr_limit *limit)
{
    const bool is_global = limit->scope == HR_SCOPE_GLOBAL, is_loose = hr_limit_is_loose(limit);
    const struct {
        enum hr_limit_field field;
        bool is_wrong;
        const char *message;
    } checks[] = {
        {HR_FIELD_DURABILITY, limit->durability == HR_RESERVED && hr_algorithm_has_twin(limit->rule.algorithm),
         "a retry_budget cannot be reserved: it has no fixed amount to reserve"},
        {HR_FIELD_BORROW_FROM, !hr_algorithm_is_token_bucket(limit->rule.algorithm),
         "borrow_from needs a token_bucket"},
        {HR_FIELD_BORROW_FROM, limit->count_denied || limit->penalty != NULL,
         "borrow_from does not go with count_denied or a penalty: its denials depend on what other keys use"},
        {HR_FIELD_CANARY, limit->mode == HR_SHADOW,
         "canary enforces a part of the keys, and \"mode: shadow\" none; remove one of them"},
        {HR_FIELD_STARTS, limit->rule.algorithm != HR_FIXED_WINDOW, "starts needs \"algorithm: fixed_window\""},
        {HR_FIELD_STARTS, is_global && limit->rule.starts == HR_STARTS_FIRST_USE,
         "a global limit cannot start at first use: each region would open a window of its own, at another time"},
        {HR_FIELD_REFUND_ON, !hr_algorithm_can_owe(limit->rule.algorithm), "refund_on needs a rate or a quota"},
        {HR_FIELD_WARN_LEFT, fields[HR_FIELD_WARN_AT] != 0, "a limit takes warn_at or warn_left, not both"},
        {HR_FIELD_WARN_IN_SHADOW, limit->warn_in_shadow && limit->warn_count == 0,
         "warn_in_shadow needs warn_at or warn_left"},
        {HR_FIELD_CAP, !is_global, "cap needs \"scope: global\""},
        {HR_FIELD_ON_PARTITION, !is_loose, "on_partition needs \"cap: loose\""},
        {HR_FIELD_RESERVE, !is_global, "reserve needs \"scope: global\""},
        {HR_FIELD_RESERVE, is_loose, "reserve needs \"cap: strict\""},
        {HR_FIELD_SLACK, !is_global, "slack needs \"scope: global\""},
        {HR_FIELD_SLACK, is_loose, "slack needs \"cap: strict\""},
    };
    for (size_t i = 0; i < HR_COUNT_OF(checks); i++) {
        if (checks[i].is_wrong && fields[checks[i].field] != 0) {
            return hr_limits_fault(r, fields[checks[i].field], "%s", checks[i].message);
        }
    }
    return !limit->count_denied || hr_algorithm_can_owe(limit->rule.algorithm) ||
           hr_limits_fault(r, fields[HR_FIELD_COUNT_DENIED], "count_denied needs a rate or a quota, not %s",
                           hr_algorithm_name(limit->rule.algorithm));
}

static bool refuse_strict(struct hr_limits_reader *r, hr_doc_node node, const char *what, const char *why)
{
    return hr_limits_fault(r, node, "a strict cap cannot keep its bound with %s: %s; use \"cap: loose\"", what, why);
}

static bool check_strict(struct hr_limits_reader *r, const hr_doc_node *fields, const struct hr_limit *limit)
{
    const char *algorithm = hr_algorithm_name(limit->rule.algorithm);
    const struct hr_strict_obstacle obstacle = hr_limit_strict_obstacle(limit);
    if (obstacle.what != NULL) {
        return refuse_strict(r, fields[obstacle.field], obstacle.what, obstacle.why);
    }
    return hr_algorithm_can_be_strict(limit->rule.algorithm) ||
           hr_limits_fault(r, fields[HR_FIELD_SCOPE],
                           "a global %s needs \"cap: loose\"; for a strict cap use sliding_window or token_bucket",
                           algorithm);
}

static bool check_on_full(struct hr_limits_reader *r, hr_doc_node node, const struct hr_limit *limit)
{
    return node == 0 || limit->on_full == HR_FULL_REFUSE || hr_limit_can_evict(limit) ||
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
    static const char *const names[HR_LIMIT_FIELDS] = {
#define X(value, name, ...) name,
        HR_LIMIT_FIELD_LIST(X)
#undef X
    };
    static const struct hr_doc_keys keys = {"a limit", HR_LIMIT_FIELDS, names};
    hr_doc_node fields[HR_LIMIT_FIELDS];
    if (!hr_doc_fields(r->doc, node, &keys, fields, r->problem)) {
        return false;
    }
    hr_doc_node lender = fields[HR_FIELD_BORROW_FROM];
    *ret_name = fields[HR_FIELD_NAME];
    return read_name(r, node, fields[HR_FIELD_NAME], limit) &&
           hr_limits_read_description(r, fields[HR_FIELD_DESCRIPTION], &limit->description) &&
           hr_limits_read_algorithm(r, node, fields, limit) && read_scalars(r, fields, limit) &&
           hr_limits_check_lifetime(r, fields, limit) && read_warn_levels(r, fields, limit) &&
           read_refund_on(r, fields[HR_FIELD_REFUND_ON], limit) && read_selection(r, fields, limit) &&
           hr_limits_read_cost(r, fields[HR_FIELD_COST], limit) &&
           hr_limits_read_overrides(r, fields[HR_FIELD_OVERRIDES], limit) &&
           hr_limits_read_own_amount(r, fields[HR_FIELD_AMOUNT], limit) &&
           (lender == 0 || hr_limits_read_name(r, lender, "borrow_from", &limit->borrow_from)) &&
           hr_limits_read_penalty(r, fields[HR_FIELD_PENALTY], limit) && check_combinations(r, fields, limit) &&
           (!hr_limit_is_strict(limit) || check_strict(r, fields, limit)) &&
           check_on_full(r, fields[HR_FIELD_ON_FULL], limit) && read_shard_by(r, fields[HR_FIELD_SHARD_BY], limit);
}
