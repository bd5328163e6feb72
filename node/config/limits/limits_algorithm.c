/* A limit's algorithm with its parameters, and what replaces them for some requests: `amount` and `overrides`. */
#include <stdio.h>

#include "base/assert.h"
#include "limiter/policy/amount_text.h"
#include "node/config/limits/limits_reader.h"

#define TTL_DEFAULT_NS (60 * (uint64_t)HR_NS_PER_S)
#define RETRY_WINDOW_DEFAULT_NS (10 * (uint64_t)HR_NS_PER_S)
#define RETRY_RATIO_DEFAULT_PPM (HR_PPM / 10)
#define MIN_RETRIES_DEFAULT 3

/* The numbers of a limit or of an override. */
struct numbers {
    struct hr_rule rule;
    bool denies_all, is_stretched;
};

static bool is_parameter(enum hr_limit_field field, enum hr_algorithm algorithm)
{
    return hr_algorithm_has(algorithm, hr_limit_fields[field].parameter_of);
}

static enum hr_limit_field required_parameter(enum hr_algorithm algorithm)
{
    enum hr_limit_field field = 0;
    while (field < HR_LIMIT_FIELDS - 1 && !is_parameter(field, algorithm)) {
        field++;
    }
    hr_assert(is_parameter(field, algorithm));
    return field;
}

/* The algorithms divide by their amounts, so 0 is kept apart from the rule. */
static void set_capacity(struct numbers *numbers, uint64_t amount)
{
    numbers->denies_all = amount == 0;
    numbers->rule.capacity = amount == 0 ? 1 : amount;
}

static bool read_rate(struct hr_limits_reader *r, hr_doc_node node, struct numbers *numbers)
{
    static const struct hr_amount_words words = {"rate", "N/s, N/m, N/h, N/d or \"N per 10s\"",
                                                 "from 0 to 2^53 - 1 per 1ms to 366d"};
    struct hr_span text;
    struct hr_rate rate;
    struct hr_quota_text quota;
    if (node == 0 || !hr_doc_scalar(r->doc, node, "rate", &text, r->problem)) {
        return node == 0;
    }
    enum hr_err err = hr_rate_parse_or_zero(text, &rate);
    if (err == HR_E_INVALID && hr_quota_parse(text, &quota) == HR_OK) {
        const char *reason = quota.unit == HR_LIFETIME ? "a lifetime never ends, so it makes"
                                                       : "months and years differ in length, so they make";
        return hr_limits_fault(r, node, "%s no rate; write quota: %.*s", reason, hr_doc_shown(text), text.at);
    }
    if (err != HR_OK) {
        return hr_limits_fault_of_amount(r, node, err, &words);
    }
    set_capacity(numbers, rate.amount);
    numbers->rule.period_ns = rate.period_ns;
    numbers->is_stretched = rate.is_stretched;
    if (hr_algorithm_is_bucket(numbers->rule.algorithm)) {
        numbers->rule.rate = numbers->rule.capacity;
        set_capacity(numbers, rate.default_burst);
    }
    return true;
}

static bool read_burst(struct hr_limits_reader *r, hr_doc_node node, struct numbers *numbers)
{
    if (node != 0 && numbers->denies_all) {
        return hr_limits_fault(r, node, "a rate of 0 denies every request, so it takes no burst");
    }
    return hr_limits_read_amount(r, node, "burst", (struct hr_limits_range){1, HR_COST_MAX}, &numbers->rule.capacity);
}

static bool read_quota(struct hr_limits_reader *r, hr_doc_node node, struct numbers *numbers)
{
    static const struct hr_amount_words words = {"quota", "N/hour, N/day, N/week, N/month, N/year or N/lifetime",
                                                 "from 0 to 2^53 - 1 per period"};
    struct hr_span text;
    struct hr_quota_text quota;
    if (node == 0 || !hr_doc_scalar(r->doc, node, "quota", &text, r->problem)) {
        return node == 0;
    }
    enum hr_err err = hr_quota_parse(text, &quota);
    if (err != HR_OK) {
        return hr_limits_fault_of_amount(r, node, err, &words);
    }
    set_capacity(numbers, quota.amount);
    numbers->rule.unit = quota.unit;
    return true;
}

static bool read_slots(struct hr_limits_reader *r, hr_doc_node node, struct numbers *numbers)
{
    uint64_t slots = 0;
    if (node == 0 || !hr_limits_read_amount(r, node, "slots", (struct hr_limits_range){0, HR_COST_MAX}, &slots)) {
        return node == 0;
    }
    set_capacity(numbers, slots);
    return true;
}

/* The parameters that an override may change too. */
static bool read_amounts(struct hr_limits_reader *r, const hr_doc_node *fields, struct numbers *numbers)
{
    return read_rate(r, fields[HR_FIELD_RATE], numbers) && read_burst(r, fields[HR_FIELD_BURST], numbers) &&
           read_quota(r, fields[HR_FIELD_QUOTA], numbers) && read_slots(r, fields[HR_FIELD_SLOTS], numbers);
}

static bool read_time_zone(struct hr_limits_reader *r, hr_doc_node node, struct hr_rule *rule)
{
    struct hr_span name;
    if (node == 0 || !hr_doc_scalar(r->doc, node, "time_zone", &name, r->problem)) {
        return node == 0;
    }
    rule->zone_name = name;
    enum hr_err err = hr_zone_list_find(&r->memory->zones, name, &rule->zone);
    if (err == HR_E_NOT_FOUND) {
        return hr_limits_fault(r, node, "this machine's zoneinfo has no time zone \"%.*s\"", hr_doc_shown(name),
                               name.at);
    }
    return err == HR_OK || hr_limits_fault(r, node, "cannot read the time zone \"%.*s\": %s", hr_doc_shown(name),
                                           name.at, hr_err_text(err));
}

static bool read_weekday(struct hr_limits_reader *r, hr_doc_node node, uint8_t *ret_day)
{
    struct hr_span text;
    if (node == 0 || !hr_doc_scalar(r->doc, node, "anchor_day", &text, r->problem)) {
        return node == 0;
    }
    return hr_weekday_parse(text, ret_day) == HR_OK ||
           hr_limits_fault(r, node,
                           "anchor_day of a quota per week must be a weekday, such as friday, fri or 5, not \"%.*s\"",
                           hr_doc_shown(text), text.at);
}

static bool read_anchor_day(struct hr_limits_reader *r, hr_doc_node node, struct hr_limit *limit)
{
    enum { FROM, DEFAULT, KEYS };
    static const char *const names[KEYS] = {"from", "default"};
    static const struct hr_doc_keys keys = {"anchor_day", KEYS, names};
    hr_doc_node values[KEYS] = {[DEFAULT] = node};
    uint64_t day = 0;
    if (node == 0) {
        return true;
    }
    if (limit->rule.unit != HR_MONTH && limit->rule.unit != HR_WEEK) {
        return hr_limits_fault(r, node, "anchor_day needs a quota per month or per week");
    }
    if (hr_doc_kind(r->doc, node) == HR_DOC_MAP &&
        !(hr_doc_fields(r->doc, node, &keys, values, r->problem) &&
          hr_limits_expect_given(r, node, "anchor_day", values[FROM], "from") &&
          hr_limits_read_attribute(r, values[FROM], &limit->anchor_from))) {
        return false;
    }
    if (limit->rule.unit == HR_WEEK) {
        return read_weekday(r, values[DEFAULT], &limit->anchor_day);
    }
    if (!hr_limits_read_amount(r, values[DEFAULT], "anchor_day", (struct hr_limits_range){1, 31}, &day)) {
        return false;
    }
    limit->anchor_day = (uint8_t)day;
    return true;
}

static bool read_retry_budget(struct hr_limits_reader *r, const hr_doc_node *fields, struct hr_limit *limit)
{
    struct hr_rule *rule = &limit->rule;
    uint64_t min_retries = MIN_RETRIES_DEFAULT;
    rule->ratio_ppm = RETRY_RATIO_DEFAULT_PPM;
    rule->period_ns = RETRY_WINDOW_DEFAULT_NS;
    if (!hr_limits_read_amount(r, fields[HR_FIELD_MIN_RETRIES], "min_retries", (struct hr_limits_range){0, UINT32_MAX},
                               &min_retries)) {
        return false;
    }
    rule->min_retries = (uint32_t)min_retries;
    rule->capacity = min_retries == 0 ? 1 : min_retries;
    return hr_limits_read_when(r, fields[HR_FIELD_RETRY_WHEN], "retry_when", &limit->retry_when);
}

static bool read_other_parameters(struct hr_limits_reader *r, const hr_doc_node *fields, struct hr_limit *limit)
{
    struct hr_rule *rule = &limit->rule;
    if (hr_algorithm_has_twin(rule->algorithm)) {
        return read_retry_budget(r, fields, limit);
    }
    rule->ttl_ns = hr_algorithm_has_leases(rule->algorithm) ? TTL_DEFAULT_NS : 0;
    return read_time_zone(r, fields[HR_FIELD_TIME_ZONE], rule) &&
           read_anchor_day(r, fields[HR_FIELD_ANCHOR_DAY], limit);
}

static bool refuse_parameter(struct hr_limits_reader *r, hr_doc_node node, const char *name,
                             enum hr_algorithm algorithm)
{
    char own[128] = "";
    size_t used = 0;
    for (enum hr_limit_field field = 0; field < HR_LIMIT_FIELDS && used < sizeof(own); field++) {
        if (is_parameter(field, algorithm)) {
            used += (size_t)snprintf(own + used, sizeof(own) - used, "%s%s", used > 0 ? ", " : "",
                                     hr_limit_fields[field].name);
        }
    }
    return hr_limits_fault(r, node, "%s takes no %s; it takes: %s", hr_algorithm_name(algorithm), name, own);
}

static bool has_only_own_parameters(struct hr_limits_reader *r, const hr_doc_node *fields, const struct hr_rule *rule)
{
    for (enum hr_limit_field field = 0; field < HR_LIMIT_FIELDS; field++) {
        if (fields[field] != 0 && hr_limit_fields[field].parameter_of != 0 && !is_parameter(field, rule->algorithm)) {
            return refuse_parameter(r, fields[field], hr_limit_fields[field].name, rule->algorithm);
        }
    }
    return true;
}

/* The default is the first algorithm whose required parameter is given. */
static bool choose_algorithm(struct hr_limits_reader *r, hr_doc_node node, const hr_doc_node *fields,
                             enum hr_algorithm *ret_algorithm)
{
    static const char *const names[] = {
#define X(value, name, ...) name,
        HR_ALGORITHM_LIST(X)
#undef X
    };
    static const struct hr_doc_keys words = {"algorithm", HR_COUNT_OF(names), names};
    uint32_t index = 0;
    if (fields[HR_FIELD_ALGORITHM] != 0) {
        bool is_known = hr_limits_read_word(r, fields[HR_FIELD_ALGORITHM], &words, &index);
        *ret_algorithm = (enum hr_algorithm)index;
        return is_known;
    }
    for (enum hr_algorithm algorithm = 0; algorithm < HR_COUNT_OF(names); algorithm++) {
        if (fields[required_parameter(algorithm)] != 0) {
            *ret_algorithm = algorithm;
            return true;
        }
    }
    return hr_limits_fault(r, node, "a limit needs \"rate\", \"quota\", \"slots\" or \"retry_when\"");
}

static bool is_valid(struct hr_limits_reader *r, hr_doc_node node, const struct hr_rule *rule)
{
    const char *fault = hr_rule_fault(rule);
    return fault == NULL || hr_limits_fault(r, node, "%s", fault);
}

bool hr_limits_read_algorithm(struct hr_limits_reader *r, hr_doc_node node, const hr_doc_node *fields,
                              struct hr_limit *limit)
{
    struct numbers numbers = {.denies_all = false};
    if (!choose_algorithm(r, node, fields, &numbers.rule.algorithm) ||
        !has_only_own_parameters(r, fields, &numbers.rule)) {
        return false;
    }
    enum hr_limit_field needed = required_parameter(numbers.rule.algorithm);
    if (!hr_limits_expect_given(r, node, hr_algorithm_name(numbers.rule.algorithm), fields[needed],
                                hr_limit_fields[needed].name) ||
        !read_amounts(r, fields, &numbers)) {
        return false;
    }
    limit->rule = numbers.rule;
    limit->denies_all = numbers.denies_all;
    limit->is_stretched = numbers.is_stretched;
    return read_other_parameters(r, fields, limit) && is_valid(r, fields[needed], &limit->rule);
}

bool hr_limits_check_lifetime(struct hr_limits_reader *r, const hr_doc_node *fields, const struct hr_limit *limit)
{
    if (limit->rule.unit != HR_LIFETIME) {
        return true;
    }
    if (fields[HR_FIELD_TIME_ZONE] != 0 || limit->keep_previous) {
        const enum hr_limit_field field = limit->keep_previous ? HR_FIELD_KEEP_PREVIOUS : HR_FIELD_TIME_ZONE;
        return hr_limits_fault(r, fields[field], "a quota per lifetime takes no %s: its one period never ends",
                               hr_limit_fields[field].name);
    }
    if (hr_limit_is_strict(limit)) {
        return hr_limits_fault(r, fields[HR_FIELD_SCOPE],
                               "a global quota per lifetime needs \"cap: loose\": a strict cap's shares and loans "
                               "last until a period ends");
    }
    return limit->durability != HR_MEMORY ||
           hr_limits_fault(r, fields[HR_FIELD_DURABILITY],
                           "a quota per lifetime cannot have durability: memory, since a restart would give back all "
                           "that was spent");
}

bool hr_limits_read_own_amount(struct hr_limits_reader *r, hr_doc_node node, struct hr_limit *limit)
{
    enum { FROM, MAX, KEYS };
    static const char *const names[KEYS] = {"from", "max"};
    static const struct hr_doc_keys keys = {"amount", KEYS, names};
    hr_doc_node values[KEYS];
    if (node == 0) {
        return true;
    }
    if (hr_algorithm_has_twin(limit->rule.algorithm)) {
        return hr_limits_fault(r, node, "retry_budget takes no amount: the first tries set its number");
    }
    if (hr_doc_kind(r->doc, node) != HR_DOC_MAP) {
        return hr_limits_fault(r, node, "amount names an attribute, as in \"amount: {from: rpm, max: 10k}\"");
    }
    if (limit->is_stretched) {
        return hr_limits_fault(r, node,
                               "amount replaces the rate's number, so that must be whole: write 30/m for 0.5/s");
    }
    const struct hr_limits_range range = {1, hr_rule_capacity_max(&limit->rule)};
    return hr_doc_fields(r->doc, node, &keys, values, r->problem) &&
           hr_limits_expect_given(r, node, keys.what, values[FROM], "from") &&
           hr_limits_read_attribute(r, values[FROM], &limit->amount_from) &&
           hr_limits_read_amount(r, values[MAX], "max", range, &limit->amount_max);
}

/* --- overrides --- */

static bool read_scale(struct hr_limits_reader *r, hr_doc_node node, const struct hr_limit *limit,
                       struct hr_override *override)
{
    if (!hr_limits_read_percent(r, node, "scale", HR_SCALE_PPM_MAX, &override->scale_ppm)) {
        return false;
    }
    override->is_scaled = true;
    override->denies_all = limit->denies_all || override->scale_ppm == 0;
    override->rule = override->denies_all ? limit->rule : hr_rule_scale(&limit->rule, override->scale_ppm);
    return true;
}

static bool read_own_amounts(struct hr_limits_reader *r, const hr_doc_node *fields, const struct hr_limit *limit,
                             struct hr_override *override)
{
    struct numbers numbers = {.rule = limit->rule, .denies_all = limit->denies_all};
    if (!has_only_own_parameters(r, fields, &limit->rule) || !read_amounts(r, fields, &numbers)) {
        return false;
    }
    override->denies_all = numbers.denies_all;
    override->is_stretched = numbers.is_stretched;
    override->rule = numbers.denies_all ? limit->rule : numbers.rule;
    hr_doc_node amount = fields[required_parameter(limit->rule.algorithm)];
    hr_doc_node node = amount != 0 ? amount : fields[HR_FIELD_BURST];
    if (!hr_algorithm_is_bucket(limit->rule.algorithm) &&
        (override->rule.period_ns != limit->rule.period_ns || override->rule.unit != limit->rule.unit)) {
        return hr_limits_fault(r, node, "an override of a %s must have the limit's period, since they share a counter",
                               hr_algorithm_name(limit->rule.algorithm));
    }
    return is_valid(r, node, &override->rule);
}

static bool read_override(struct hr_limits_reader *r, hr_doc_node node, const struct hr_limit *limit,
                          struct hr_override *override)
{
    enum { WHEN, SCALE, RATE, BURST, QUOTA, SLOTS, DESCRIPTION, KEYS };
    static const char *const names[KEYS] = {"when", "scale", "rate", "burst", "quota", "slots", "description"};
    static const struct hr_doc_keys keys = {"an override", KEYS, names};
    hr_doc_node values[KEYS];
    struct hr_span description;
    if (!hr_doc_fields(r->doc, node, &keys, values, r->problem) ||
        !hr_limits_expect_given(r, node, keys.what, values[WHEN], "when") ||
        !hr_limits_read_when(r, values[WHEN], "when", &override->when) ||
        !hr_limits_read_description(r, values[DESCRIPTION], &description)) {
        return false;
    }
    const hr_doc_node fields[HR_LIMIT_FIELDS] = {[HR_FIELD_RATE] = values[RATE],
                                                 [HR_FIELD_BURST] = values[BURST],
                                                 [HR_FIELD_QUOTA] = values[QUOTA],
                                                 [HR_FIELD_SLOTS] = values[SLOTS]};
    bool has_amounts = (values[RATE] | values[BURST] | values[QUOTA] | values[SLOTS]) != 0;
    if (has_amounts == (values[SCALE] != 0)) {
        return hr_limits_fault(r, node, "an override needs either \"scale\" or \"%s\"",
                               hr_limit_fields[required_parameter(limit->rule.algorithm)].name);
    }
    return has_amounts ? read_own_amounts(r, fields, limit, override) : read_scale(r, values[SCALE], limit, override);
}

bool hr_limits_read_overrides(struct hr_limits_reader *r, hr_doc_node node, struct hr_limit *limit)
{
    if (node == 0 || !hr_limits_expect_entries(r, node, HR_DOC_LIST, "overrides", HR_OVERRIDES_MAX)) {
        return node == 0;
    }
    if (hr_algorithm_has_twin(limit->rule.algorithm)) {
        return hr_limits_fault(r, node, "retry_budget takes no overrides; write one limit for each case, with when");
    }
    struct hr_override *overrides = hr_limits_take(r, node, hr_doc_count(r->doc, node), sizeof(*overrides));
    limit->overrides = overrides;
    bool is_read = overrides != NULL;
    for (hr_doc_node item = hr_doc_first(r->doc, node); is_read && item != 0; item = hr_doc_next(r->doc, item)) {
        is_read = read_override(r, item, limit, &overrides[limit->override_count++]);
    }
    return is_read;
}
