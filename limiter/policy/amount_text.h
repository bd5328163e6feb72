/* Parsers for the amounts in a limits file: numbers, percentages, periods, rates and quotas. Decimals are exact. Spaces
 * are allowed between a number and its unit.
 *
 * Errors of all parsers: HR_E_INVALID: malformed. HR_E_RANGE: a number is too large, or is 0 where that is not allowed.
 * Thread: any. Memory: none. */
#ifndef HR_LIMITER_POLICY_AMOUNT_TEXT_H
#define HR_LIMITER_POLICY_AMOUNT_TEXT_H

#include <stdint.h>

#include "base/err.h"
#include "base/span.h"
#include "limiter/calendar/calendar.h"

/* "1_000", "1.5k", "2 MiB": k, M and G are powers of 1000, KiB, MiB and GiB of 1024. 1 to HR_COST_MAX. */
HR_MUST enum hr_err hr_amount_parse(struct hr_span text, uint64_t *ret_amount);
HR_MUST enum hr_err hr_amount_parse_or_zero(struct hr_span text, uint64_t *ret_amount);

/* "20%", "2.5%", "0.0001%": at most four decimals, 0% to 100%. In millionths. */
HR_MUST enum hr_err hr_percent_parse(struct hr_span text, uint32_t *ret_ppm);
HR_MUST enum hr_err hr_percent_parse_up_to(struct hr_span text, uint32_t max_ppm, uint32_t *ret_ppm);

/* "250ms", "60s", "15 minutes", "1h30m". Whole milliseconds, 1 to HR_PERIOD_NS_MAX. */
HR_MUST enum hr_err hr_period_parse(struct hr_span text, uint64_t *ret_period_ns);

struct hr_rate {
    uint64_t amount;
    uint64_t period_ns;
    uint64_t default_burst; /* the amount as written, rounded up */
    bool is_stretched;      /* the amount was written with a fraction */
};

/* An amount per period: "50/s", "50/minute", "50 per 10s". A fraction stretches the period: "0.5/s" is 1 per 2s. */
HR_MUST enum hr_err hr_rate_parse(struct hr_span text, struct hr_rate *ret_rate);
HR_MUST enum hr_err hr_rate_parse_or_zero(struct hr_span text, struct hr_rate *ret_rate);

struct hr_quota_text {
    uint64_t amount;
    enum hr_calendar_unit unit;
};

/* An amount, which may be 0, per calendar period: "1M/hour", "/day", "/week", "/month", "/year", "/lifetime". */
HR_MUST enum hr_err hr_quota_parse(struct hr_span text, struct hr_quota_text *ret_quota);

/* "Monday" or "mon" in any case, or 1 (Monday) to 7; and the whole name of such a day, in lower case. */
HR_MUST enum hr_err hr_weekday_parse(struct hr_span text, uint8_t *ret_day);
const char *hr_weekday_name(uint8_t day);

/* Explains why a text that a parser refused is ambiguous, and what to write instead. NULL if it is not ambiguous. */
const char *hr_amount_ambiguity(struct hr_span text);

#endif
