/* The periods of quotas and windows, as the checkers see them. Hours to years are the calendar's. A lifetime and a week
 * from an anchor day are computed here, without the limiter's code for them.
 *
 * Thread: any. Pure. */
#ifndef HR_CHAOS_CHECK_PERIODS_H
#define HR_CHAOS_CHECK_PERIODS_H

#include "limiter/calendar/calendar.h"
#include "limiter/policy/limit.h"

static inline bool hr_model_is_lifetime(const struct hr_rule *rule)
{
    return rule->algorithm == HR_QUOTA && rule->unit == HR_LIFETIME;
}

static inline bool hr_model_is_first_use(const struct hr_rule *rule)
{
    return rule->algorithm == HR_FIXED_WINDOW && rule->starts == HR_STARTS_FIRST_USE;
}

/* A rule of this limit for the checkers, which see only rules. So it has a week's anchor day. */
struct hr_rule hr_model_rule(const struct hr_limit *limit, struct hr_rule rule);

/* The period of such a rule's quota that contains a Unix second. Later periods have higher numbers. */
struct hr_period hr_model_period_at(const struct hr_rule *rule, int64_t at_s);

#endif
