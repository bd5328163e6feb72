#include "chaos/check/periods.h"

#define WEEK_DAYS 7
#define THURSDAY 4 /* day 0 was one */

static bool is_weekly(const struct hr_rule *rule)
{
    return rule->algorithm == HR_QUOTA && rule->unit == HR_WEEK;
}

struct hr_rule hr_model_rule(const struct hr_limit *limit, struct hr_rule rule)
{
    if (is_weekly(&rule)) {
        rule.anchor_day = limit->anchor_day;
    }
    return rule;
}

struct hr_period hr_model_period_at(const struct hr_rule *rule, int64_t at_s)
{
    if (hr_model_is_lifetime(rule)) {
        return (struct hr_period){.number = 1, .begin_s = 0, .end_s = HR_TIME_NS_MAX / HR_NS_PER_S};
    }
    int64_t anchor_day = is_weekly(rule) ? rule->anchor_day : 0;
    if (anchor_day == 0) {
        return hr_period_at(rule->zone, rule->unit, at_s);
    }
    int64_t day = hr_period_at(rule->zone, HR_DAY, at_s).number;
    int64_t first = day - (day + THURSDAY + WEEK_DAYS - anchor_day) % WEEK_DAYS;
    return (struct hr_period){
        .number = first,
        .begin_s = hr_period_numbered(rule->zone, HR_DAY, first).begin_s,
        .end_s = hr_period_numbered(rule->zone, HR_DAY, first + WEEK_DAYS).begin_s,
    };
}
