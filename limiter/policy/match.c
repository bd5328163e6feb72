#include "limiter/policy/match.h"

#include "limiter/policy/decimal.h"
#include "limiter/policy/list.h"
#include "limiter/signal/live.h"

bool hr_glob_matches(struct hr_span pattern, struct hr_span value)
{
    size_t p = 0, v = 0;
    /* where to backtrack to when the last star must match one more byte */
    size_t after_star = SIZE_MAX, retry_from = 0;
    while (v < value.bytes) {
        if (p < pattern.bytes && pattern.at[p] == '*') {
            after_star = ++p;
            retry_from = v;
        } else if (p < pattern.bytes && pattern.at[p] == value.at[v]) {
            p++;
            v++;
        } else if (after_star != SIZE_MAX) {
            p = after_star;
            v = ++retry_from;
        } else {
            return false;
        }
    }
    while (p < pattern.bytes && pattern.at[p] == '*') {
        p++;
    }
    return p == pattern.bytes;
}

bool hr_cidr_matches(const struct hr_cidr *cidr, struct hr_span value)
{
    struct hr_cidr address;
    return hr_ip_parse(value, &address) && hr_cidr_contains(cidr, &address);
}

static bool is_in_range(const struct hr_number_range *range, struct hr_span value)
{
    if (!hr_decimal_is_valid(value)) {
        return false;
    }
    int to_low = range->low.bytes == 0 ? 1 : hr_decimal_compare(value, range->low);
    int to_high = range->high.bytes == 0 ? -1 : hr_decimal_compare(value, range->high);
    return (to_low > 0 || (to_low == 0 && range->includes_low)) &&
           (to_high < 0 || (to_high == 0 && range->includes_high));
}

static bool is_in_list(const struct hr_pattern *pattern, struct hr_span value, const struct hr_live *live,
                       struct hr_wall now)
{
    struct hr_list_probe probe = hr_list_probe_of(value, pattern->ignores_case);
    probe.ignores_space = pattern->ignores_space;
    return hr_list_edits_has(live == NULL ? NULL : live->lists, pattern->list, &probe, now);
}

static bool pattern_matches(const struct hr_pattern *pattern, struct hr_span value, const struct hr_live *live,
                            struct hr_wall now)
{
    switch (pattern->kind) {
    case HR_MATCH_EXACT:
        return hr_span_equal(pattern->text, value);
    case HR_MATCH_GLOB:
        return hr_glob_matches(pattern->text, value);
    case HR_MATCH_CIDR:
        return hr_cidr_matches(&pattern->cidr, value);
    case HR_MATCH_LIST:
        return is_in_list(pattern, value, live, now);
    case HR_MATCH_RANGE:
        return is_in_range(pattern->range, value);
    }
    return false;
}

bool hr_condition_holds_live(const struct hr_condition *condition, const struct hr_span *value,
                             const struct hr_span *second, const struct hr_live *live, struct hr_wall now)
{
    bool any = false;
    for (uint32_t i = 0; i < condition->pattern_count && !any; i++) {
        const struct hr_pattern *pattern = &condition->patterns[i];
        bool matches = value != NULL && pattern_matches(pattern, *value, live, now);
        any = (matches || (second != NULL && pattern_matches(pattern, *second, live, now))) != pattern->negated;
    }
    return any != condition->negated;
}

bool hr_condition_holds(const struct hr_condition *condition, const struct hr_span *value)
{
    return hr_condition_holds_live(condition, value, NULL, NULL, (struct hr_wall){0});
}
