#include "limiter/policy/amount_text.h"

#include <string.h>

#include "base/assert.h"
#include "base/u128.h"
#include "base/units.h"

struct unit {
    const char *names;
    uint64_t times;
};

#define COUNT_OF(array) (sizeof(array) / sizeof((array)[0]))
#define PPM_PER_PERCENT 10000

#define SECOND ((uint64_t)HR_NS_PER_S)

/* A unit's spellings are separated by spaces. */
static const struct unit amount_units[] = {
    {"B r req request requests", 1}, {"k K kB KB", UINT64_C(1000)}, {"M MB", UINT64_C(1000000)},
    {"G GB", UINT64_C(1000000000)},  {"KiB", UINT64_C(1) << 10},    {"MiB", UINT64_C(1) << 20},
    {"GiB", UINT64_C(1) << 30},
};

static const struct unit period_units[] = {
    {"s S sec secs second seconds", SECOND}, /* first, for speed: `throttle` parses a rate on every call */
    {"ms millisecond milliseconds", SECOND / 1000}, {"m min mins minute minutes", SECOND * 60},
    {"h H hr hrs hour hours", SECOND * 3600},       {"d D day days", SECOND * 86400},
    {"w W week weeks", SECOND * 7 * 86400},
};

static const struct unit calendar_units[] = {
    {"h hr hour", HR_HOUR}, {"d day", HR_DAY},      {"w week", HR_WEEK},
    {"mo month", HR_MONTH}, {"y yr year", HR_YEAR}, {"lifetime", HR_LIFETIME},
};

static const struct unit weekdays[] = {
    {"1 mon monday", 1}, {"2 tue tuesday", 2},  {"3 wed wednesday", 3}, {"4 thu thursday", 4},
    {"5 fri friday", 5}, {"6 sat saturday", 6}, {"7 sun sunday", 7},
};

/* An exact number. The denominator divides 10^9. */
struct fraction {
    uint64_t numerator, denominator;
};

static struct hr_span trim(struct hr_span text)
{
    while (text.bytes > 0 && text.at[0] == ' ') {
        text.at++;
        text.bytes--;
    }
    while (text.bytes > 0 && text.at[text.bytes - 1] == ' ') {
        text.bytes--;
    }
    return text;
}

static bool is_digit(struct hr_span text, size_t at)
{
    return at < text.bytes && text.at[at] >= '0' && text.at[at] <= '9';
}

static struct hr_span after(struct hr_span text, size_t bytes)
{
    return (struct hr_span){text.at + bytes, text.bytes - bytes};
}

/* Symbols of one or two letters are case-sensitive (m, M). Longer names also match in upper case. */
static bool is_spelling(struct hr_span spelling, struct hr_span name)
{
    bool is = spelling.bytes == name.bytes;
    for (size_t i = 0; is && i < name.bytes; i++) {
        is = name.at[i] == spelling.at[i] || (name.bytes > 2 && (name.at[i] | 0x20) == spelling.at[i]);
    }
    return is;
}

static const struct unit *find_unit(const struct unit *units, size_t count, struct hr_span name)
{
    for (size_t i = 0; i < count; i++) {
        for (const char *at = units[i].names; *at != '\0'; at += *at == ' ') {
            struct hr_span spelling = {at, strcspn(at, " ")};
            if (is_spelling(spelling, trim(name))) {
                return &units[i];
            }
            at += spelling.bytes;
        }
    }
    return NULL;
}

/* Consumes "12", "1_000" or "0.5" from the front of the text. Refuses a leading zero, which could be meant as octal.
 * The numerator saturates. */
static bool take_number(struct hr_span *text, struct fraction *ret_number)
{
    struct fraction number = {0, 1};
    bool has_point = false;
    size_t at = 0;
    *text = trim(*text);
    if (!is_digit(*text, 0) || (text->at[0] == '0' && is_digit(*text, 1))) {
        return false;
    }
    while (is_digit(*text, at) && number.denominator < SECOND) {
        uint64_t digit = (uint64_t)(text->at[at++] - '0');
        number.numerator = number.numerator > (UINT64_MAX - digit) / 10 ? UINT64_MAX : number.numerator * 10 + digit;
        number.denominator *= has_point ? 10 : 1;
        if (!has_point && is_digit(*text, at + 1) && (text->at[at] == '_' || text->at[at] == '.')) {
            has_point = text->at[at++] == '.';
        }
    }
    *text = after(*text, at);
    *ret_number = number;
    return !is_digit(*text, 0);
}

static uint64_t gcd(uint64_t a, uint64_t b)
{
    while (b != 0) {
        uint64_t rest = a % b;
        a = b;
        b = rest;
    }
    return a;
}

/* number x times, in lowest terms. A saturated number stays saturated. */
static struct fraction multiply(struct fraction number, uint64_t times)
{
    if (number.numerator == UINT64_MAX) {
        return (struct fraction){UINT64_MAX, 1};
    }
    uint64_t first = gcd(number.numerator, number.denominator), second = gcd(times, number.denominator / first);
    return (struct fraction){hr_u128_saturate(hr_u128_mul(number.numerator / first, times / second), UINT64_MAX),
                             number.denominator / first / second};
}

static enum hr_err read_amount(struct hr_span text, struct fraction *ret_amount)
{
    struct fraction number;
    if (!take_number(&text, &number)) {
        return HR_E_INVALID;
    }
    const struct unit *unit = text.bytes == 0 ? amount_units : find_unit(amount_units, COUNT_OF(amount_units), text);
    if (unit == NULL || (unit->times == 1 && number.denominator == 1000 && number.numerator >= 1000)) {
        return HR_E_INVALID; /* "1.000" is a thousand in many countries */
    }
    *ret_amount = multiply(number, unit->times);
    return ret_amount->numerator > HR_COST_MAX ? HR_E_RANGE : HR_OK;
}

enum hr_err hr_amount_parse_or_zero(struct hr_span text, uint64_t *ret_amount)
{
    struct fraction amount;
    enum hr_err err = read_amount(text, &amount);
    if (err != HR_OK || amount.denominator != 1) {
        return err != HR_OK ? err : HR_E_INVALID;
    }
    *ret_amount = amount.numerator;
    return HR_OK;
}

enum hr_err hr_amount_parse(struct hr_span text, uint64_t *ret_amount)
{
    uint64_t amount;
    enum hr_err err = hr_amount_parse_or_zero(text, &amount);
    if (err != HR_OK || amount == 0) {
        return err != HR_OK ? err : HR_E_RANGE;
    }
    *ret_amount = amount;
    return HR_OK;
}

enum hr_err hr_period_parse(struct hr_span text, uint64_t *ret_period_ns)
{
    uint64_t sum_ns = 0, last_unit_ns = UINT64_MAX;
    do {
        struct fraction number;
        size_t bytes = 0;
        if (!take_number(&text, &number)) {
            return HR_E_INVALID;
        }
        while (bytes < text.bytes && !is_digit(text, bytes)) {
            bytes++;
        }
        const struct unit *unit = find_unit(period_units, COUNT_OF(period_units), (struct hr_span){text.at, bytes});
        if (unit == NULL || unit->times >= last_unit_ns) {
            return HR_E_INVALID;
        }
        struct fraction ms = multiply(number, unit->times / HR_NS_PER_MS);
        if (ms.denominator != 1) {
            return HR_E_INVALID;
        }
        sum_ns += hr_u128_saturate(hr_u128_mul(ms.numerator, HR_NS_PER_MS), HR_PERIOD_NS_MAX + 1);
        last_unit_ns = unit->times;
        text = after(text, bytes);
    } while (text.bytes > 0);
    if (!hr_period_is_valid(sum_ns)) {
        return HR_E_RANGE;
    }
    *ret_period_ns = sum_ns;
    return HR_OK;
}

enum hr_err hr_percent_parse_up_to(struct hr_span text, uint32_t max_ppm, uint32_t *ret_ppm)
{
    struct fraction percent;
    if (!take_number(&text, &percent) || !hr_span_equal(trim(text), HR_SPAN("%")) ||
        percent.denominator > PPM_PER_PERCENT) {
        return HR_E_INVALID;
    }
    uint64_t ppm = multiply(percent, PPM_PER_PERCENT).numerator;
    if (ppm > max_ppm) {
        return HR_E_RANGE;
    }
    *ret_ppm = (uint32_t)ppm;
    return HR_OK;
}

enum hr_err hr_percent_parse(struct hr_span text, uint32_t *ret_ppm)
{
    return hr_percent_parse_up_to(text, 100 * PPM_PER_PERCENT, ret_ppm);
}

/* Splits text around the first `mark`. */
static bool split(struct hr_span text, struct hr_span mark, struct hr_span *ret_before, struct hr_span *ret_after)
{
    const char *at = text.bytes == 0 ? NULL : memmem(text.at, text.bytes, mark.at, mark.bytes);
    if (at == NULL) {
        return false;
    }
    *ret_before = (struct hr_span){text.at, (size_t)(at - text.at)};
    *ret_after = (struct hr_span){at + mark.bytes, text.bytes - ret_before->bytes - mark.bytes};
    return true;
}

static bool split_rate(struct hr_span text, struct hr_span *ret_amount, struct hr_span *ret_period)
{
    return split(text, HR_SPAN("/"), ret_amount, ret_period) || split(text, HR_SPAN(" per "), ret_amount, ret_period);
}

enum hr_err hr_rate_parse_or_zero(struct hr_span text, struct hr_rate *ret_rate)
{
    struct hr_span amount_text, period;
    struct fraction amount;
    if (!split_rate(text, &amount_text, &period)) {
        return HR_E_INVALID;
    }
    const struct unit *unit = is_digit(period, 0) ? NULL : find_unit(period_units, COUNT_OF(period_units), period);
    uint64_t period_ns = unit == NULL ? 0 : unit->times;
    enum hr_err period_err = unit == NULL ? hr_period_parse(period, &period_ns) : HR_OK;
    enum hr_err amount_err = read_amount(amount_text, &amount);
    if (period_err == HR_E_INVALID || amount_err == HR_E_INVALID) {
        return HR_E_INVALID;
    }
    if (period_err != HR_OK || amount_err != HR_OK || period_ns > HR_PERIOD_NS_MAX / amount.denominator) {
        return HR_E_RANGE;
    }
    *ret_rate = (struct hr_rate){
        .amount = amount.numerator,
        .period_ns = period_ns * amount.denominator,
        .default_burst = amount.numerator / amount.denominator + (amount.numerator % amount.denominator != 0),
        .is_stretched = amount.denominator > 1,
    };
    return HR_OK;
}

enum hr_err hr_rate_parse(struct hr_span text, struct hr_rate *ret_rate)
{
    struct hr_rate rate;
    enum hr_err err = hr_rate_parse_or_zero(text, &rate);
    if (err != HR_OK || rate.amount == 0) {
        return err != HR_OK ? err : HR_E_RANGE;
    }
    *ret_rate = rate;
    return HR_OK;
}

enum hr_err hr_quota_parse(struct hr_span text, struct hr_quota_text *ret_quota)
{
    struct hr_span amount, period;
    uint64_t number;
    if (!split_rate(text, &amount, &period)) {
        return HR_E_INVALID;
    }
    const struct unit *unit = find_unit(calendar_units, COUNT_OF(calendar_units), trim(period));
    if (unit == NULL) {
        return HR_E_INVALID;
    }
    enum hr_err err = hr_amount_parse_or_zero(amount, &number);
    if (err == HR_OK) {
        *ret_quota = (struct hr_quota_text){number, (enum hr_calendar_unit)unit->times};
    }
    return err;
}

enum hr_err hr_weekday_parse(struct hr_span text, uint8_t *ret_day)
{
    const struct unit *day = find_unit(weekdays, COUNT_OF(weekdays), text);
    if (day == NULL) {
        return HR_E_INVALID;
    }
    *ret_day = (uint8_t)day->times;
    return HR_OK;
}

const char *hr_weekday_name(uint8_t day)
{
    hr_assert(day >= 1 && day <= COUNT_OF(weekdays));
    return strrchr(weekdays[day - 1].names, ' ') + 1;
}

static const char *ambiguity_of_number(struct hr_span text)
{
    struct fraction number;
    if (!take_number(&text, &number)) {
        return NULL;
    }
    if (text.bytes > 0 && text.at[0] == ',' && is_digit(text, 1)) {
        return "a comma marks decimals in some countries and thousands in others; write 1.5 or 1_500";
    }
    text = trim(text);
    if (text.bytes == 0 && number.denominator == 1000 && number.numerator >= 1000) {
        return "a point before three digits marks thousands in some countries; write 1_500 or 1.5";
    }
    return text.bytes == 2 && strchr("kKMG", text.at[0]) != NULL && text.at[1] == 'b'
               ? "b may mean bits or bytes; write kB, MB or GB for bytes"
               : NULL;
}

const char *hr_amount_ambiguity(struct hr_span text)
{
    struct hr_span amount = text, period = HR_SPAN("");
    struct fraction number;
    bool is_rate = split_rate(text, &amount, &period);
    const char *ambiguity = ambiguity_of_number(amount);
    if (ambiguity != NULL) {
        return ambiguity;
    }
    if (!is_rate) {
        period = text;
    }
    (void)take_number(&period, &number); /* optional, as in "100/M" */
    if (hr_span_equal(trim(period), HR_SPAN("M"))) {
        return "M may mean minutes or months; write min, or month in a quota";
    }
    bool is_minute = is_rate && hr_span_equal(trim(period), HR_SPAN("m"));
    return is_minute && read_amount(amount, &number) == HR_OK
               ? "m may mean minutes or months; write month, or use rate for minutes"
               : NULL;
}
