#include "chaos/check/fallback_bound.h"

#include "base/minmax.h"
#include "base/u128.h"
#include "chaos/check/periods.h"

#define HOUR_NS ((uint64_t)(3600 * HR_NS_PER_S))

static uint64_t times(uint64_t a, uint64_t b)
{
    return hr_u128_saturate(hr_u128_mul(a, b), UINT64_MAX / 16);
}

static uint64_t period_ns_of(const struct hr_rule *rule)
{
    static const uint32_t hours[] = {
        [HR_HOUR] = 1, [HR_DAY] = 24, [HR_WEEK] = 7 * 24, [HR_MONTH] = 28 * 24, [HR_YEAR] = 365 * 24};
    enum hr_calendar_unit unit = hr_model_is_lifetime(rule) ? HR_MONTH : rule->unit; /* the fallback's pace for it */
    return rule->algorithm == HR_QUOTA ? hours[unit] * HOUR_NS : rule->period_ns;
}

static uint64_t at_average_rate(const struct hr_rule *rule, hr_ns ns)
{
    struct hr_u128 units = hr_u128_mul(rule->rate > 0 ? rule->rate : rule->capacity, (uint64_t)ns);
    return hr_u128_saturate(hr_u128_div_ceil(units, period_ns_of(rule)), UINT64_MAX / 16);
}

uint64_t hr_outage_refill(const struct hr_rule *rule, const struct hr_outage_terms *terms)
{
    if (rule->algorithm == HR_QUOTA) {
        return times(rule->capacity, terms->periods - 1);
    }
    /* A window may end at any moment, and once more by another node's clock. */
    return at_average_rate(rule, terms->lasted_ns) + (rule->rate > 0 ? 0 : 2 * rule->capacity);
}

uint64_t hr_fallback_bound(const struct hr_rule *rule, const struct hr_outage_terms *terms)
{
    uint64_t refill = hr_outage_refill(rule, terms), processes = (uint64_t)terms->nodes + terms->restarts;
    uint64_t single_requests = times(processes * terms->workers, terms->cost_max);
    if (period_ns_of(rule) <= HOUR_NS) { /* each node may take itself for the last one */
        return times(processes, rule->capacity + refill) + single_requests;
    }
    uint64_t half = (terms->left + 1) / 2, single = hr_min(terms->cost_max, terms->left);
    uint64_t by_copies = times(terms->copies, hr_max(half, single) + refill);
    /* A node that has just started may not know of the others, and takes the whole advance. */
    uint64_t advance = rule->capacity / 100 + at_average_rate(rule, terms->lasted_ns);
    return by_copies + times(1 + (uint64_t)terms->restarts, advance) + single_requests;
}
