#include "node/core/limit_map.h"

#include <string.h>

#include "limiter/policy/amount_text.h"
#include "limiter/policy/decimal.h"
#include "limiter/policy/limit_field.h"

/* A short text, such as "50/s" or "10 per 3s". */
struct text {
    char at[64];
    size_t bytes;
};

static void add(struct text *text, const char *string)
{
    size_t bytes = strlen(string);
    memcpy(text->at + text->bytes, string, bytes);
    text->bytes += bytes;
}

static void add_decimal(struct text *text, uint64_t number, uint64_t scale)
{
    text->bytes += hr_decimal_text(number, scale, text->at + text->bytes).bytes;
}

static void add_number(struct text *text, uint64_t number)
{
    add_decimal(text, number, 1);
}

/* Uses the largest unit that divides the period. The parser guarantees that periods are whole milliseconds. */
static void add_period(struct text *text, uint64_t period_ns)
{
    static const struct {
        uint64_t ns;
        const char *name;
    } units[] = {{86400 * UINT64_C(1000000000), "d"},
                 {3600 * UINT64_C(1000000000), "h"},
                 {60 * UINT64_C(1000000000), "m"},
                 {UINT64_C(1000000000), "s"},
                 {UINT64_C(1000000), "ms"}};
    size_t unit = 0;
    while (unit < 4 && period_ns % units[unit].ns != 0) {
        unit++;
    }
    add_number(text, period_ns / units[unit].ns);
    add(text, units[unit].name);
}

static void pack_string(struct hr_packer *packer, const char *string)
{
    hr_pack_text(packer, hr_span_of(string));
}

/* A map starts with its pair count, so each is packed twice: first into a packer that only measures. */
struct map {
    struct hr_packer *packer;
    uint32_t pairs;
};

static void pack_map(struct hr_packer *packer, void (*put_pairs)(struct map *, const void *), const void *source)
{
    struct hr_packer measure = {0};
    struct map counted = {.packer = &measure}, map = {.packer = packer};
    put_pairs(&counted, source);
    hr_pack_map(packer, counted.pairs);
    put_pairs(&map, source);
}

/* Returns the packer for the key's value. */
static struct hr_packer *put_key(struct map *map, const char *key)
{
    map->pairs++;
    pack_string(map->packer, key);
    return map->packer;
}

static void put_text(struct map *map, const char *key, const struct text *text)
{
    hr_pack_text(put_key(map, key), (struct hr_span){text->at, text->bytes});
}

static void put_span_if_any(struct map *map, const char *key, struct hr_span text)
{
    if (text.bytes > 0) {
        hr_pack_text(put_key(map, key), text);
    }
}

static void put_duration(struct map *map, const char *key, uint64_t ns)
{
    struct text text = {.bytes = 0};
    add_period(&text, ns);
    put_text(map, key, &text);
}

static void pack_percent(struct hr_packer *packer, uint32_t ppm)
{
    struct text text = {.bytes = 0};
    add_decimal(&text, ppm, HR_PPM / 100);
    add(&text, "%");
    hr_pack_text(packer, (struct hr_span){text.at, text.bytes});
}

static void put_percent(struct map *map, const char *key, uint32_t ppm)
{
    pack_percent(put_key(map, key), ppm);
}

static void pack_warn_levels(struct hr_packer *packer, const struct hr_limit *limit)
{
    if (limit->warn_count > 1) {
        hr_pack_array(packer, limit->warn_count);
    }
    for (uint32_t i = 0; i < limit->warn_count; i++) {
        if (limit->has_warn_left) {
            hr_pack_whole(packer, limit->warn_levels[i]);
        } else {
            pack_percent(packer, (uint32_t)limit->warn_levels[i]);
        }
    }
}

static void put_names(struct map *map, const char *key, const struct hr_span *names, uint32_t count)
{
    hr_pack_array(put_key(map, key), count);
    for (uint32_t i = 0; i < count; i++) {
        hr_pack_text(map->packer, names[i]);
    }
}

/* Wraps the next value in {not: ...}. */
static void pack_not(struct hr_packer *packer, bool negated)
{
    if (negated) {
        hr_pack_map(packer, 1);
        pack_string(packer, "not");
    }
}

static void put_range(struct map *map, const void *source)
{
    const struct hr_number_range *range = source;
    put_span_if_any(map, range->includes_low ? "at_least" : "above", range->low);
    put_span_if_any(map, range->includes_high ? "at_most" : "below", range->high);
}

static void pack_pattern(struct hr_packer *packer, const struct hr_pattern *pattern)
{
    pack_not(packer, pattern->negated);
    if (pattern->kind == HR_MATCH_RANGE) {
        pack_map(packer, put_range, pattern->range);
        return;
    }
    if (pattern->kind == HR_MATCH_CIDR || pattern->kind == HR_MATCH_LIST) {
        hr_pack_map(packer, 1);
        pack_string(packer, pattern->kind == HR_MATCH_CIDR ? "cidr" : "in");
    }
    hr_pack_text(packer, pattern->text);
}

static void put_when(struct map *map, const char *key, struct hr_when when)
{
    if (when.count > 0) {
        hr_pack_map(put_key(map, key), when.count);
    }
    for (uint32_t i = 0; i < when.count; i++) {
        const struct hr_condition *condition = &when.conditions[i];
        hr_pack_text(map->packer, condition->attribute);
        pack_not(map->packer, condition->negated);
        if (condition->pattern_count != 1) {
            hr_pack_array(map->packer, condition->pattern_count);
        }
        for (uint32_t k = 0; k < condition->pattern_count; k++) {
            pack_pattern(map->packer, &condition->patterns[k]);
        }
    }
}

static void put_rate(struct map *map, uint64_t amount, uint64_t period_ns)
{
    struct text text = {.bytes = 0};
    const char *unit = period_ns == 1000000000      ? "/s"
                       : period_ns == 60000000000   ? "/m"
                       : period_ns == 3600000000000 ? "/h"
                                                    : NULL;
    add_number(&text, amount);
    add(&text, unit != NULL ? unit : " per ");
    if (unit == NULL) {
        add_period(&text, period_ns);
    }
    put_text(map, "rate", &text);
}

static void put_quota(struct map *map, uint64_t amount, enum hr_calendar_unit unit)
{
    static const char *const units[] = {"/hour", "/day", "/week", "/month", "/year", [HR_LIFETIME] = "/lifetime"};
    struct text text = {.bytes = 0};
    add_number(&text, amount);
    add(&text, units[unit]);
    put_text(map, "quota", &text);
}

/* Writes the keys that a limit and an override share: rate and burst, quota, or slots. */
static void put_amounts(struct map *map, const struct hr_rule *rule, bool denies_all)
{
    uint64_t capacity = denies_all ? 0 : rule->capacity;
    if (hr_algorithm_is_bucket(rule->algorithm) && !denies_all) {
        put_rate(map, rule->rate, rule->period_ns);
        hr_pack_whole(put_key(map, "burst"), capacity);
    } else if (hr_algorithm_has_rate(rule->algorithm)) {
        put_rate(map, capacity, rule->period_ns);
    } else if (hr_algorithm_has_calendar(rule->algorithm)) {
        put_quota(map, capacity, rule->unit);
    } else if (hr_algorithm_has_leases(rule->algorithm)) {
        hr_pack_whole(put_key(map, "slots"), capacity);
    }
}

static void pack_day(struct hr_packer *packer, const struct hr_limit *limit)
{
    if (limit->rule.unit == HR_WEEK) {
        hr_pack_text(packer, hr_span_of(hr_weekday_name(limit->anchor_day)));
    } else {
        hr_pack_whole(packer, limit->anchor_day);
    }
}

static void put_anchor(struct map *map, const void *source)
{
    const struct hr_limit *limit = source;
    hr_pack_text(put_key(map, "from"), limit->anchor_from);
    if (limit->anchor_day > 0) {
        pack_day(put_key(map, "default"), limit);
    }
}

static void put_anchor_day(struct map *map, const struct hr_limit *limit)
{
    if (limit->anchor_from.bytes > 0) {
        pack_map(put_key(map, "anchor_day"), put_anchor, limit);
    } else {
        pack_day(put_key(map, "anchor_day"), limit);
    }
}

static void put_cost_from(struct map *map, const void *source)
{
    const struct hr_cost *cost = source;
    if (cost->weights == NULL) {
        put_names(map, "from", cost->from, cost->from_count);
    } else {
        hr_pack_map(put_key(map, "sum"), cost->from_count);
        for (uint32_t i = 0; i < cost->from_count; i++) {
            hr_pack_text(map->packer, cost->from[i]);
            hr_pack_whole(map->packer, cost->weights[i]);
        }
    }
    if (cost->has_default) {
        hr_pack_whole(put_key(map, "default"), cost->default_value);
    }
    if (cost->max > 0) {
        hr_pack_whole(put_key(map, "max"), cost->max);
    }
}

static void put_cost(struct map *map, const void *source)
{
    const struct hr_cost *cost = source;
    put_when(map, "when", cost->when);
    if (cost->from_count > 0) {
        pack_map(put_key(map, "cost"), put_cost_from, cost);
    } else {
        hr_pack_whole(put_key(map, "cost"), cost->amount);
    }
}

static void put_costs(struct map *map, const struct hr_limit *limit)
{
    if (limit->cost_count == 1 && limit->costs[0].when.count == 0) {
        put_cost(map, &limit->costs[0]);
    } else {
        hr_pack_array(put_key(map, "cost"), limit->cost_count);
        for (uint32_t i = 0; i < limit->cost_count; i++) {
            pack_map(map->packer, put_cost, &limit->costs[i]);
        }
    }
}

static void put_override(struct map *map, const void *source)
{
    const struct hr_override *override = source;
    put_when(map, "when", override->when);
    if (override->is_scaled) {
        put_percent(map, "scale", override->scale_ppm);
    } else {
        put_amounts(map, &override->rule, override->denies_all);
    }
}

/* Number of statuses from `status` on that are written as one value: 100 for a whole class such as 5xx, else 1. */
static uint32_t run_at(const struct hr_status_set *set, uint32_t status)
{
    uint32_t count = 0;
    while (status % 100 == 0 && count < 100 && hr_status_set_has(set, status + count)) {
        count++;
    }
    return count == 100 ? count : 1;
}

/* Returns the number of values packed. */
static uint32_t pack_statuses(struct hr_packer *packer, const struct hr_status_set *set)
{
    uint32_t count = 0;
    for (uint32_t status = 0; status <= HR_STATUS_TIMEOUT; status += run_at(set, status)) {
        const char class[] = {(char)('0' + status / 100), 'x', 'x', '\0'};
        if (!hr_status_set_has(set, status)) {
            continue;
        }
        count++;
        if (status == HR_STATUS_TIMEOUT || run_at(set, status) > 1) {
            pack_string(packer, status == HR_STATUS_TIMEOUT ? "timeout" : class);
        } else {
            hr_pack_whole(packer, status);
        }
    }
    return count;
}

void hr_pack_status_set(struct hr_packer *packer, const struct hr_status_set *set)
{
    hr_pack_array(packer, pack_statuses(&(struct hr_packer){0}, set));
    (void)pack_statuses(packer, set);
}

static void put_step(struct map *map, const void *source)
{
    static const char *const actions[] = {
        [HR_PENALTY_REDUCE] = "reduce", [HR_PENALTY_CHALLENGE] = "challenge", [HR_PENALTY_BLOCK] = "block"};
    const struct hr_penalty_step *step = source;
    hr_pack_whole(put_key(map, "after"), step->after);
    pack_string(put_key(map, "do"), actions[step->action]);
    if (step->action == HR_PENALTY_REDUCE) {
        put_percent(map, "to", step->to_ppm);
    }
    put_duration(map, "for", step->for_ns);
}

static void put_penalty(struct map *map, const void *source)
{
    const struct hr_penalty *penalty = source;
    put_duration(map, "within", penalty->within_ns);
    if (pack_statuses(&(struct hr_packer){0}, &penalty->on_status) > 0) {
        hr_pack_status_set(put_key(map, "on_status"), &penalty->on_status);
    }
    hr_pack_array(put_key(map, "steps"), penalty->step_count);
    for (uint32_t i = 0; i < penalty->step_count; i++) {
        pack_map(map->packer, put_step, &penalty->steps[i]);
    }
}

static void put_overrides(struct map *map, const struct hr_limit *limit)
{
    hr_pack_array(put_key(map, "overrides"), limit->override_count);
    for (uint32_t i = 0; i < limit->override_count; i++) {
        pack_map(map->packer, put_override, &limit->overrides[i]);
    }
}

static void put_own_amount(struct map *map, const void *source)
{
    const struct hr_limit *limit = source;
    hr_pack_text(put_key(map, "from"), limit->amount_from);
    if (limit->amount_max > 0) {
        hr_pack_whole(put_key(map, "max"), limit->amount_max);
    }
}

static void put_shard_with(struct map *map, const void *source)
{
    const struct hr_limit *limit = source;
    hr_pack_text(put_key(map, "attribute"), limit->shard_by);
    hr_pack_text(put_key(map, "with"), limit->shard_with);
}

static void put_shard_by(struct map *map, const struct hr_limit *limit)
{
    if (limit->shard_with.bytes > 0) {
        pack_map(put_key(map, "shard_by"), put_shard_with, limit);
    } else {
        hr_pack_text(put_key(map, "shard_by"), limit->shard_by);
    }
}

static void put_scalar(struct map *map, const struct hr_limit_field_spec *spec, uint64_t value)
{
    if (spec->type == HR_TYPE_BOOL) {
        hr_pack_bool(put_key(map, spec->name), value != 0);
    } else if (spec->type == HR_TYPE_PERCENT) {
        put_percent(map, spec->name, (uint32_t)value);
    } else if (spec->type == HR_TYPE_DURATION) {
        put_duration(map, spec->name, value);
    } else {
        pack_string(put_key(map, spec->name), spec->choices[value]);
    }
}

static void put_field(struct map *map, const struct hr_limit *limit, enum hr_limit_field field)
{
    const char *key = hr_limit_fields[field].name;
    switch ((unsigned)field) {
    case HR_FIELD_NAME:
        hr_pack_text(put_key(map, key), limit->name);
        break;
    case HR_FIELD_DESCRIPTION:
        hr_pack_text(put_key(map, key), limit->description);
        break;
    case HR_FIELD_BORROW_FROM:
        hr_pack_text(put_key(map, key), limit->borrow_from);
        break;
    case HR_FIELD_KEY:
        put_names(map, key, limit->key, limit->key_count);
        break;
    case HR_FIELD_WHEN:
        put_when(map, key, (struct hr_when){limit->when, limit->when_count});
        break;
    case HR_FIELD_ALGORITHM:
        pack_string(put_key(map, key), hr_algorithm_name(limit->rule.algorithm));
        break;
    case HR_FIELD_RATE:
    case HR_FIELD_QUOTA:
    case HR_FIELD_SLOTS:
        put_amounts(map, &limit->rule, limit->denies_all);
        break;
    case HR_FIELD_BURST: /* written with the rate */
        break;
    case HR_FIELD_TIME_ZONE:
        hr_pack_text(put_key(map, key), limit->rule.zone_name);
        break;
    case HR_FIELD_ANCHOR_DAY:
        put_anchor_day(map, limit);
        break;
    case HR_FIELD_RETRY_WHEN:
        put_when(map, key, limit->retry_when);
        break;
    case HR_FIELD_MIN_RETRIES:
        hr_pack_whole(put_key(map, key), limit->rule.min_retries);
        break;
    case HR_FIELD_COST:
        put_costs(map, limit);
        break;
    case HR_FIELD_OVERRIDES:
        put_overrides(map, limit);
        break;
    case HR_FIELD_WARN_AT:
    case HR_FIELD_WARN_LEFT:
        pack_warn_levels(put_key(map, key), limit);
        break;
    case HR_FIELD_REFUND_ON:
        hr_pack_status_set(put_key(map, key), limit->refund_on);
        break;
    case HR_FIELD_PENALTY:
        pack_map(put_key(map, key), put_penalty, limit->penalty);
        break;
    case HR_FIELD_AMOUNT:
        pack_map(put_key(map, key), put_own_amount, limit);
        break;
    case HR_FIELD_SHARD_BY:
        put_shard_by(map, limit);
        break;
    default:
        put_scalar(map, &hr_limit_fields[field], hr_limit_field_value(limit, field));
    }
}

/* The order of the keys is released, and the decision log's policy version is a hash of the map. Fields that are
 * appended to the table follow these. */
static const uint8_t released_order[] = {
    HR_FIELD_NAME,       HR_FIELD_DESCRIPTION,    HR_FIELD_KEY,     HR_FIELD_SHARD_BY,     HR_FIELD_WHEN,
    HR_FIELD_ALGORITHM,  HR_FIELD_RATE,           HR_FIELD_BURST,   HR_FIELD_QUOTA,        HR_FIELD_TIME_ZONE,
    HR_FIELD_ANCHOR_DAY, HR_FIELD_SLOTS,          HR_FIELD_TTL,     HR_FIELD_MAX_HOLD,     HR_FIELD_RETRY_WHEN,
    HR_FIELD_RATIO,      HR_FIELD_MIN_RETRIES,    HR_FIELD_WINDOW,  HR_FIELD_COST,         HR_FIELD_OVERRIDES,
    HR_FIELD_WARN_AT,    HR_FIELD_JITTER,         HR_FIELD_CANARY,  HR_FIELD_PENALTY,      HR_FIELD_COUNT_DENIED,
    HR_FIELD_AUDIT,      HR_FIELD_SCOPE,          HR_FIELD_CAP,     HR_FIELD_ON_PARTITION, HR_FIELD_MODE,
    HR_FIELD_DURABILITY, HR_FIELD_ON_UNAVAILABLE, HR_FIELD_ON_FULL, HR_FIELD_RESERVE,      HR_FIELD_SLACK};

static void put_limit(struct map *map, const void *source)
{
    uint64_t present = hr_limit_fields_of(source);
    for (unsigned i = 0; i < HR_LIMIT_FIELDS; i++) {
        enum hr_limit_field field = i < sizeof(released_order) ? released_order[i] : i;
        if (hr_field_is_in(field, present)) {
            put_field(map, source, field);
        }
    }
}

void hr_pack_limit(struct hr_packer *packer, const struct hr_limit *limit)
{
    pack_map(packer, put_limit, limit);
}
