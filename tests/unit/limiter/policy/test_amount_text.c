#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>

#include <cmocka.h>

#include "base/units.h"
#include "limiter/policy/amount_text.h"

static void ordinary_spellings_of_a_rate_are_exact(void **state)
{
    (void)state;
    static const struct {
        const char *text;
        uint64_t amount, period_ms;
    } rows[] = {
        {"100/min", 100, 60000},
        {"100/Minute", 100, 60000},
        {"100/second", 100, 1000},
        {"100/hour", 100, 3600000},
        {"1000/day", 1000, 86400000},
        {"100 per minute", 100, 60000},
        {"5 per 15 minutes", 5, 900000},
        {"100/10s", 100, 10000},
        {"10r/s", 10, 1000},
        {"1 per 1h30m", 1, 5400000},
        {"0.5/s", 1, 2000},
        {"1.5/s", 3, 2000},
        {"1.5k/s", 1500, 1000},
        {"10K/s", 10000, 1000},
        {"10MB/s", 10000000, 1000},
        {"1_000/s", 1000, 1000},
        {"5/ms", 5, 1},
        {"5/w", 5, 604800000},
        {"5 per 1.5s", 5, 1500},
    };
    for (size_t i = 0; i < sizeof(rows) / sizeof(rows[0]); i++) {
        struct hr_rate rate;
        if (hr_rate_parse(hr_span_of(rows[i].text), &rate) != HR_OK || rate.amount != rows[i].amount ||
            rate.period_ns != rows[i].period_ms * HR_NS_PER_MS) {
            fail_msg("%s", rows[i].text);
        }
    }
}

static void ambiguous_rates_are_refused(void **state)
{
    (void)state;
    static const char *const texts[] = {"1,5/s",  "100/M", "1.000/s", "10Mb/s",  "1m/s",  "1/month",
                                        "1/1m1h", "1./s",  "1_/s",    "1/0.5ms", "1/1h30"};
    for (size_t i = 0; i < sizeof(texts) / sizeof(texts[0]); i++) {
        struct hr_rate rate;
        if (hr_rate_parse(hr_span_of(texts[i]), &rate) != HR_E_INVALID) {
            fail_msg("%s", texts[i]);
        }
    }
}

static void a_quota_takes_short_units_and_per(void **state)
{
    (void)state;
    struct hr_quota_text quota;
    assert_int_equal(hr_quota_parse(HR_SPAN("1/d"), &quota), HR_OK);
    assert_int_equal(quota.unit, HR_DAY);
    assert_int_equal(hr_quota_parse(HR_SPAN("2.5M per month"), &quota), HR_OK);
    assert_true(quota.amount == 2500000 && quota.unit == HR_MONTH);
    assert_int_equal(hr_quota_parse(HR_SPAN("1/m"), &quota), HR_E_INVALID);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(ordinary_spellings_of_a_rate_are_exact),
        cmocka_unit_test(ambiguous_rates_are_refused),
        cmocka_unit_test(a_quota_takes_short_units_and_per),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
