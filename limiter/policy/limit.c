#include "limiter/policy/limit.h"

#include <string.h>

#include "base/assert.h"
#include "base/u128.h"
#include "base/utf8.h"
#include "limiter/algorithm/algorithm.h"
#include "limiter/policy/limit_field.h"

bool hr_limit_can_evict(const struct hr_limit *limit)
{
    return hr_algorithm_has_rate(limit->rule.algorithm) && limit->durability != HR_RESERVED &&
           !hr_limit_is_strict(limit);
}

const char *hr_algorithm_name(enum hr_algorithm algorithm)
{
    static const char *const names[] = {
#define X(value, name, ...) [value] = (name),
        HR_ALGORITHM_LIST(X)
#undef X
    };
    return (size_t)algorithm < sizeof(names) / sizeof(names[0]) ? names[algorithm] : "unknown";
}

static const char *period_fault(uint64_t period_ns)
{
    return hr_period_is_valid(period_ns) ? NULL : "the period must be above 0 and at most 366 days";
}

static const char *bucket_fault(const struct hr_rule *rule)
{
    if (rule->rate < 1 || rule->rate > HR_COST_MAX) {
        return "the rate must be a whole number from 1 to 2^53 - 1";
    }
    return period_fault(rule->period_ns);
}

static const char *ttl_fault(const struct hr_rule *rule)
{
    return rule->ttl_ns >= (uint64_t)HR_NS_PER_MS && rule->ttl_ns <= (uint64_t)HR_PERIOD_NS_MAX
               ? NULL
               : "the ttl must be from 1ms to 366 days";
}

static const char *unit_fault(const struct hr_rule *rule)
{
    const bool is_valid = (unsigned)rule->unit <= HR_YEAR || rule->unit == HR_LIFETIME;
    return is_valid ? NULL : "a quota's period must be hour, day, week, month, year or lifetime";
}

const char *hr_rule_fault(const struct hr_rule *rule)
{
    if (rule->capacity < 1 || rule->capacity > HR_COST_MAX) {
        return "the limit must be a whole number from 1 to 2^53 - 1";
    }
    if (!hr_algorithm_is_known(rule->algorithm)) {
        return "the algorithm is unknown";
    }
    if (hr_algorithm_has_log(rule->algorithm) && rule->capacity > HR_LOG_LIMIT_MAX) {
        return "a sliding_log remembers each request: its rate may be at most 100000 per period";
    }
    return hr_algorithm_is_bucket(rule->algorithm)      ? bucket_fault(rule)
           : hr_algorithm_has_calendar(rule->algorithm) ? unit_fault(rule)
           : hr_algorithm_has_leases(rule->algorithm)   ? ttl_fault(rule)
                                                        : period_fault(rule->period_ns);
}

static uint64_t scaled(uint64_t amount, uint32_t ppm, uint64_t max)
{
    uint64_t whole = hr_u128_saturate(hr_u128_mul(amount / HR_PPM, ppm), max);
    uint64_t result = whole + amount % HR_PPM * ppm / HR_PPM;
    return result < 1 ? 1 : result > max ? max : result;
}

/* The smallest factor that makes amount x ppm / HR_PPM a whole number. */
static uint64_t denominator_of(uint64_t amount, uint32_t ppm)
{
    uint64_t a = HR_PPM, b = amount % HR_PPM * ppm % HR_PPM;
    while (b != 0) {
        uint64_t rest = a % b;
        a = b;
        b = rest;
    }
    return HR_PPM / a;
}

struct hr_rule hr_rule_scale(const struct hr_rule *rule, uint32_t ppm)
{
    hr_assert(ppm >= 1);
    hr_assert(ppm <= HR_SCALE_PPM_MAX);
    hr_assert(!hr_algorithm_has_twin(rule->algorithm));
    struct hr_rule result = *rule;
    result.capacity = scaled(rule->capacity, ppm, hr_rule_capacity_max(rule));
    if (rule->rate > 0) {
        uint64_t stretch = denominator_of(rule->rate, ppm);
        if (rule->period_ns > HR_PERIOD_NS_MAX / stretch || rule->rate > HR_COST_MAX / stretch) {
            stretch = 1;
        }
        result.rate = scaled(rule->rate * stretch, ppm, HR_COST_MAX);
        result.period_ns = rule->period_ns * stretch;
    }
    return result;
}

/* What makes a limit deny with HR_NEVER_MS, which only the general path does; or NULL. */
static const char *why_never(const struct hr_limit *limit)
{
    if (limit->rule.unit == HR_LIFETIME) {
        return "a quota per lifetime";
    }
    return limit->denies_all ? "an amount of 0" : NULL;
}

enum hr_path hr_limit_path(const struct hr_limit *limit)
{
    if (why_never(limit) != NULL || hr_algorithm_delays(limit->rule.algorithm) ||
        hr_limit_field_not_fast(limit) != NULL) {
        return HR_PATH_GENERAL;
    }
    return hr_algorithm_has_fast_path(limit->rule.algorithm) ? HR_PATH_FAST : HR_PATH_CROSS_SHARD;
}

const char *hr_limit_why_not_fast(const struct hr_limit *limit)
{
    if (hr_limit_path(limit) == HR_PATH_FAST) {
        return NULL;
    }
    const char *field = why_never(limit) != NULL ? why_never(limit) : hr_limit_field_not_fast(limit);
    bool is_algorithm = field == NULL || !hr_algorithm_has_fast_path(limit->rule.algorithm);
    return is_algorithm ? hr_algorithm_name(limit->rule.algorithm) : field;
}

const char *hr_limit_why_not_hot(const struct hr_limit *limit, bool is_strict)
{
    if (!hr_algorithm_can_be_hot(limit->rule.algorithm)) {
        return hr_algorithm_name(limit->rule.algorithm);
    }
    if (is_strict || limit->durability == HR_RESERVED) {
        return is_strict || limit->implies_durability ? "strict cap" : "durability: reserved";
    }
    if (limit->override_count > 0 && hr_algorithm_is_bucket(limit->rule.algorithm)) {
        return "overrides"; /* a bucket refills at the rate of its last admission, which the owner would not see */
    }
    if (hr_limit_is_loose(limit) &&
        (limit->override_count + limit->cost_count > 0 || hr_unit_is_anchored(limit->rule.unit))) {
        return "cap: loose"; /* other regions would show the blocks of a customer's plan as usage */
    }
    return why_never(limit) != NULL ? why_never(limit) : hr_limit_field_not_hot(limit);
}

bool hr_limit_has_in_key(const struct hr_limit *limit, struct hr_span attribute)
{
    for (uint32_t i = 0; i < limit->key_count; i++) {
        if (hr_span_equal(limit->key[i], attribute)) {
            return true;
        }
    }
    return false;
}

/* For each byte, the kinds of name that may contain it. */
enum { NODE = 1, NAME = 2, BOTH = NODE | NAME };

static const uint8_t name_bytes[256] = {
    ['.'] = NAME, ['_'] = NAME, ['-'] = BOTH, ['a'] = BOTH, ['b'] = BOTH, ['c'] = BOTH, ['d'] = BOTH, ['e'] = BOTH,
    ['f'] = BOTH, ['g'] = BOTH, ['h'] = BOTH, ['i'] = BOTH, ['j'] = BOTH, ['k'] = BOTH, ['l'] = BOTH, ['m'] = BOTH,
    ['n'] = BOTH, ['o'] = BOTH, ['p'] = BOTH, ['q'] = BOTH, ['r'] = BOTH, ['s'] = BOTH, ['t'] = BOTH, ['u'] = BOTH,
    ['v'] = BOTH, ['w'] = BOTH, ['x'] = BOTH, ['y'] = BOTH, ['z'] = BOTH, ['0'] = BOTH, ['1'] = BOTH, ['2'] = BOTH,
    ['3'] = BOTH, ['4'] = BOTH, ['5'] = BOTH, ['6'] = BOTH, ['7'] = BOTH, ['8'] = BOTH, ['9'] = BOTH, ['A'] = NAME,
    ['B'] = NAME, ['C'] = NAME, ['D'] = NAME, ['E'] = NAME, ['F'] = NAME, ['G'] = NAME, ['H'] = NAME, ['I'] = NAME,
    ['J'] = NAME, ['K'] = NAME, ['L'] = NAME, ['M'] = NAME, ['N'] = NAME, ['O'] = NAME, ['P'] = NAME, ['Q'] = NAME,
    ['R'] = NAME, ['S'] = NAME, ['T'] = NAME, ['U'] = NAME, ['V'] = NAME, ['W'] = NAME, ['X'] = NAME, ['Y'] = NAME,
    ['Z'] = NAME};

static bool is_name(struct hr_span name, size_t bytes_max, uint8_t kind)
{
    uint8_t kinds = kind;
    if (name.bytes < 1 || name.bytes > bytes_max) {
        return false;
    }
    for (size_t i = 0; i < name.bytes; i++) {
        kinds &= name_bytes[(uint8_t)name.at[i]];
    }
    return kinds != 0;
}

bool hr_limit_name_is_valid(struct hr_span name)
{
    return is_name(name, HR_LIMIT_NAME_BYTES_MAX, NAME);
}

bool hr_node_name_is_valid(struct hr_span name)
{
    return is_name(name, HR_LIMIT_NAME_BYTES_MAX, NODE);
}

bool hr_attribute_name_is_valid(struct hr_span name)
{
    return is_name(name, HR_ATTRIBUTE_NAME_BYTES_MAX, NAME);
}

bool hr_attribute_value_is_valid(struct hr_span value)
{
    if (value.bytes > HR_ATTRIBUTE_VALUE_BYTES_MAX) {
        return false;
    }
    return hr_utf8_is_plain(value) ||
           (hr_utf8_is_valid(value) && (value.bytes == 0 || memchr(value.at, '\0', value.bytes) == NULL));
}
