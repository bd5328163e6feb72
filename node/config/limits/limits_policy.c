/* The sections `attributes`, `signals` and `rules`. */
#include <stdio.h>

#include "limiter/policy/path_key.h"
#include "node/config/limits/limits_reader.h"

#define SIGNAL_NAME_BYTES_MAX (HR_ATTRIBUTE_NAME_BYTES_MAX - sizeof(HR_SIGNAL_PREFIX) + 1)

/* --- attributes --- */

enum { TYPE, V4_PREFIX, V6_PREFIX, FOLD_CASE, TRIM, GEOIP, OF, FIELD, MATCH, ATTRIBUTE_DESCRIPTION, ATTRIBUTE_KEYS };

static const char *const attribute_keys[ATTRIBUTE_KEYS] = {
    "type", "v4_prefix", "v6_prefix", "fold_case", "trim", "geoip", "of", "field", "match", "description"};

static bool read_type(struct hr_limits_reader *r, const hr_doc_node *values, struct hr_declared_attribute *attribute)
{
    enum { TEXT, IP, INTEGER };
    static const char *const types[] = {[TEXT] = "text", [IP] = "ip", [INTEGER] = "integer"};
    static const struct hr_doc_keys words = {"type", HR_COUNT_OF(types), types};
    uint32_t type = TEXT;
    uint64_t v4_bits = 32, v6_bits = 128;
    if (!hr_limits_read_word(r, values[TYPE], &words, &type) ||
        !hr_limits_read_amount(r, values[V4_PREFIX], "v4_prefix", (struct hr_limits_range){0, 32}, &v4_bits) ||
        !hr_limits_read_amount(r, values[V6_PREFIX], "v6_prefix", (struct hr_limits_range){0, 128}, &v6_bits)) {
        return false;
    }
    attribute->is_ip = type == IP;
    attribute->is_integer = type == INTEGER;
    attribute->v4_prefix = (uint8_t)v4_bits;
    attribute->v6_prefix = (uint8_t)v6_bits;
    size_t prefix = values[V4_PREFIX] != 0 ? V4_PREFIX : V6_PREFIX;
    return attribute->is_ip || values[prefix] == 0 ||
           hr_limits_fault(r, values[prefix], "%s needs \"type: ip\"", attribute_keys[prefix]);
}

static bool read_geoip(struct hr_limits_reader *r, hr_doc_node node, const hr_doc_node *values,
                       struct hr_declared_attribute *attribute)
{
    struct hr_span field;
    const char *path = NULL;
    if (values[GEOIP] == 0) {
        return values[OF] != 0 ? hr_limits_fault(r, values[OF], "of needs \"geoip\" or \"match\"")
                               : values[FIELD] == 0 || hr_limits_fault(r, values[FIELD], "field needs \"geoip\"");
    }
    if (attribute->is_ip) {
        return hr_limits_fault(r, values[TYPE], "\"type: ip\" belongs to the attribute that \"of\" names");
    }
    if (attribute->is_integer) {
        return hr_limits_fault(r, values[TYPE], "an attribute with \"geoip\" takes no \"type: integer\"");
    }
    if (!hr_limits_expect_given(r, node, "geoip", values[OF], "of") ||
        !hr_limits_expect_given(r, node, "geoip", values[FIELD], "field") ||
        !hr_limits_read_attribute(r, values[OF], &attribute->of) ||
        !hr_doc_scalar(r->doc, values[FIELD], "field", &field, r->problem) ||
        !hr_limits_read_path(r, values[GEOIP], "geoip", &path)) {
        return false;
    }
    enum hr_err err =
        r->is_alone ? HR_OK : hr_geoip_open(&r->memory->databases, path, field, &attribute->geoip, r->problem);
    if (err != HR_OK) {
        hr_doc_where(r->doc, values[err == HR_E_NOT_FOUND ? FIELD : GEOIP], r->problem);
    }
    return err == HR_OK;
}

static bool read_match(struct hr_limits_reader *r, hr_doc_node node, const hr_doc_node *values,
                       struct hr_declared_attribute *attribute)
{
    const size_t stray = values[GEOIP] != 0 ? GEOIP : FIELD;
    struct hr_span pattern;
    if (attribute->is_ip) {
        return hr_limits_fault(r, values[TYPE], "an attribute with \"match\" takes no type but text or integer");
    }
    if (values[stray] != 0) {
        return hr_limits_fault(r, values[stray], "an attribute with \"match\" takes no %s", attribute_keys[stray]);
    }
    if (!hr_limits_expect_given(r, node, "match", values[OF], "of") ||
        !hr_limits_read_attribute(r, values[OF], &attribute->of) ||
        !hr_doc_scalar(r->doc, values[MATCH], "match", &pattern, r->problem)) {
        return false;
    }
    const char *fault = hr_path_pattern_fault(pattern);
    return fault != NULL ? hr_limits_fault(r, values[MATCH], "match %s", fault)
                         : hr_limits_keep_text(r, values[MATCH], pattern, &attribute->match);
}

static bool read_attribute(struct hr_limits_reader *r, hr_doc_node key, struct hr_declared_attribute *attribute)
{
    static const struct hr_doc_keys keys = {"an attribute", ATTRIBUTE_KEYS, attribute_keys};
    hr_doc_node node = hr_doc_value(r->doc, key), values[ATTRIBUTE_KEYS];
    struct hr_span description;
    if (!hr_limits_read_attribute(r, key, &attribute->name)) {
        return false;
    }
    if (hr_signal_name_in(attribute->name).bytes > 0) {
        return hr_limits_fault(r, key, "names that begin with \"" HR_SIGNAL_PREFIX "\" are declared under signals");
    }
    return hr_doc_fields(r->doc, node, &keys, values, r->problem) && read_type(r, values, attribute) &&
           hr_limits_read_bool(r, values[FOLD_CASE], "fold_case", &attribute->fold_case) &&
           hr_limits_read_bool(r, values[TRIM], "trim", &attribute->trim) &&
           hr_limits_read_description(r, values[ATTRIBUTE_DESCRIPTION], &description) &&
           (values[MATCH] != 0 ? read_match : read_geoip)(r, node, values, attribute);
}

/* A source must be an attribute that is sent. If it ignores case, so does a segment of it. */
static bool link_sources(struct hr_limits_reader *r, hr_doc_node node, const struct hr_policy *policy,
                         struct hr_declared_attribute *attribute)
{
    for (hr_doc_node key = hr_doc_first(r->doc, node); key != 0; key = hr_doc_next(r->doc, key), attribute++) {
        const struct hr_declared_attribute *source = hr_policy_attribute(policy, attribute->of);
        if (source != NULL && source->of.bytes > 0) {
            return hr_limits_fault(r, key, "of must name an attribute that requests carry, but \"%.*s\" is derived",
                                   hr_doc_shown(source->name), source->name.at);
        }
        if (source != NULL && source->is_integer) {
            return hr_limits_fault(r, key, "of must name a path or an address, but \"%.*s\" is an integer",
                                   hr_doc_shown(source->name), source->name.at);
        }
        attribute->fold_case |= attribute->match.bytes > 0 && source != NULL && source->fold_case;
    }
    return true;
}

bool hr_limits_read_declared_attributes(struct hr_limits_reader *r, hr_doc_node node, struct hr_policy *policy)
{
    if (node == 0 || !hr_limits_expect_entries(r, node, HR_DOC_MAP, "attributes", HR_DECLARED_ATTRIBUTES_MAX)) {
        return node == 0;
    }
    struct hr_declared_attribute *attributes = hr_limits_take(r, node, hr_doc_count(r->doc, node), sizeof(*attributes));
    policy->attributes = attributes;
    bool is_read = attributes != NULL;
    for (hr_doc_node key = hr_doc_first(r->doc, node); is_read && key != 0; key = hr_doc_next(r->doc, key)) {
        is_read =
            hr_limits_expect_first(r, node, key) && read_attribute(r, key, &attributes[policy->attribute_count++]);
    }
    return is_read && link_sources(r, node, policy, attributes);
}

/* --- signals --- */

enum { GAUGE, TTL, WHEN, ERRORS, ABOVE, MIN_REQUESTS, WINDOW, COOL_DOWN, SIGNAL_DESCRIPTION, SIGNAL_KEYS };

static const char *const signal_key_names[SIGNAL_KEYS] = {"gauge",        "ttl",    "when",      "errors",     "above",
                                                          "min_requests", "window", "cool_down", "description"};
static const struct hr_doc_keys signal_keys = {"a signal", SIGNAL_KEYS, signal_key_names};

static bool read_gauge(struct hr_limits_reader *r, const hr_doc_node *values, struct hr_signal *signal)
{
    for (size_t key = WHEN; key <= COOL_DOWN; key++) {
        if (values[key] != 0) {
            return hr_limits_fault(r, values[key], "a gauge takes no %s; it takes: ttl", signal_key_names[key]);
        }
    }
    signal->ttl_ns = 30 * (uint64_t)HR_NS_PER_S;
    return hr_limits_read_duration(r, values[TTL], "ttl", &signal->ttl_ns);
}

static bool read_breaker(struct hr_limits_reader *r, const hr_doc_node *values, struct hr_signal *signal)
{
    if (values[TTL] != 0) {
        return hr_limits_fault(r, values[TTL], "ttl needs \"gauge: true\"");
    }
    for (uint32_t status = 500; status < 600; status++) {
        hr_status_set_add(&signal->errors, status);
    }
    hr_status_set_add(&signal->errors, HR_STATUS_TIMEOUT);
    signal->above_ppm = HR_PPM / 2;
    signal->min_requests = 20;
    signal->window_ns = 10 * (uint64_t)HR_NS_PER_S;
    signal->cool_down_ns = 30 * (uint64_t)HR_NS_PER_S;
    return hr_limits_read_when(r, values[WHEN], "when", &signal->when) &&
           hr_limits_read_statuses(r, values[ERRORS], "errors", &signal->errors) &&
           hr_limits_read_percent(r, values[ABOVE], "above", HR_PPM, &signal->above_ppm) &&
           hr_limits_read_amount(r, values[MIN_REQUESTS], "min_requests", (struct hr_limits_range){1, UINT32_MAX},
                                 &signal->min_requests) &&
           hr_limits_read_duration(r, values[WINDOW], "window", &signal->window_ns) &&
           hr_limits_read_duration(r, values[COOL_DOWN], "cool_down", &signal->cool_down_ns);
}

/* Its name and kind, which the conditions of all signals may depend on. */
static bool declare_signal(struct hr_limits_reader *r, hr_doc_node key, struct hr_signal *signal)
{
    char attribute[HR_ATTRIBUTE_NAME_BYTES_MAX + 1];
    hr_doc_node values[SIGNAL_KEYS];
    bool is_gauge = false;
    if (!hr_limits_read_name(r, key, "a signal's name", &signal->name) ||
        !hr_doc_fields(r->doc, hr_doc_value(r->doc, key), &signal_keys, values, r->problem) ||
        !hr_limits_read_bool(r, values[GAUGE], "gauge", &is_gauge)) {
        return false;
    }
    if (signal->name.bytes > SIGNAL_NAME_BYTES_MAX) {
        return hr_limits_fault(r, key, "a signal's name has at most %zu bytes", SIGNAL_NAME_BYTES_MAX);
    }
    signal->kind = is_gauge ? HR_SIGNAL_GAUGE : HR_SIGNAL_BREAKER;
    (void)snprintf(attribute, sizeof(attribute), HR_SIGNAL_PREFIX "%.*s", (int)signal->name.bytes, signal->name.at);
    return hr_limits_keep_text(r, key, hr_span_of(attribute), &signal->attribute);
}

static bool read_signal(struct hr_limits_reader *r, hr_doc_node node, struct hr_signal *signal)
{
    hr_doc_node values[SIGNAL_KEYS];
    struct hr_span description;
    return hr_doc_fields(r->doc, node, &signal_keys, values, r->problem) &&
           hr_limits_read_description(r, values[SIGNAL_DESCRIPTION], &description) &&
           (signal->kind == HR_SIGNAL_GAUGE ? read_gauge(r, values, signal) : read_breaker(r, values, signal));
}

bool hr_limits_read_signals(struct hr_limits_reader *r, hr_doc_node node, struct hr_policy *policy)
{
    if (node == 0 || !hr_limits_expect_entries(r, node, HR_DOC_MAP, "signals", HR_SIGNALS_MAX)) {
        return node == 0;
    }
    struct hr_signal *signals = hr_limits_take(r, node, hr_doc_count(r->doc, node), sizeof(*signals));
    policy->signals = signals;
    bool is_read = signals != NULL;
    for (hr_doc_node key = hr_doc_first(r->doc, node); is_read && key != 0; key = hr_doc_next(r->doc, key)) {
        is_read = hr_limits_expect_first(r, node, key) && declare_signal(r, key, &signals[policy->signal_count++]);
    }
    for (hr_doc_node key = hr_doc_first(r->doc, node); is_read && key != 0; key = hr_doc_next(r->doc, key)) {
        is_read = read_signal(r, hr_doc_value(r->doc, key), signals++);
    }
    return is_read;
}

/* --- rules --- */

static bool read_rule(struct hr_limits_reader *r, hr_doc_node node, struct hr_access_rule *rule)
{
    enum { NAME, RULE_WHEN, ACTION, AUDIT, DESCRIPTION, KEYS };
    static const char *const names[KEYS] = {"name", "when", "action", "audit", "description"};
    static const char *const actions[] = {
        [HR_ACCESS_ALLOW] = "allow", [HR_ACCESS_DENY] = "deny", [HR_ACCESS_REQUIRE_LIMIT] = "require_limit"};
    static const struct hr_doc_keys keys = {"a rule", KEYS, names}, words = {"action", HR_COUNT_OF(actions), actions};
    hr_doc_node values[KEYS];
    struct hr_span description;
    uint32_t action = 0;
    if (!hr_doc_fields(r->doc, node, &keys, values, r->problem) ||
        !hr_limits_expect_given(r, node, keys.what, values[NAME], "name") ||
        !hr_limits_expect_given(r, node, keys.what, values[ACTION], "action") ||
        !hr_limits_read_name(r, values[NAME], "name", &rule->name) ||
        !hr_limits_read_word(r, values[ACTION], &words, &action)) {
        return false;
    }
    if (hr_policy_rule(r->policy, rule->name) != NULL) {
        return hr_limits_fault(r, values[NAME], "the name \"%.*s\" is already taken by a rule",
                               hr_doc_shown(rule->name), rule->name.at);
    }
    rule->action = (enum hr_access)action;
    return hr_limits_read_when(r, values[RULE_WHEN], "when", &rule->when) &&
           hr_limits_read_bool(r, values[AUDIT], "audit", &rule->audit) &&
           hr_limits_read_description(r, values[DESCRIPTION], &description);
}

bool hr_limits_read_rules(struct hr_limits_reader *r, hr_doc_node node, struct hr_policy *policy)
{
    if (node == 0 || !hr_limits_expect_entries(r, node, HR_DOC_LIST, "rules", HR_ACCESS_RULES_MAX)) {
        return node == 0;
    }
    struct hr_access_rule *rules = hr_limits_take(r, node, hr_doc_count(r->doc, node), sizeof(*rules));
    policy->rules = rules;
    bool is_read = rules != NULL;
    for (hr_doc_node item = hr_doc_first(r->doc, node); is_read && item != 0; item = hr_doc_next(r->doc, item)) {
        is_read = read_rule(r, item, &rules[policy->rule_count]);
        policy->rule_count++;
    }
    return is_read;
}
