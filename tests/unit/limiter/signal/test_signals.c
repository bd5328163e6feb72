/* Breakers and gauges of one worker. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>

#include "limiter/signal/signals.h"

#define S HR_NS_PER_S
#define START (1000 * S)

enum { BREAKER, GAUGE };

static struct hr_signal specs[2];
static struct hr_policy policy;
static struct hr_signal_states signals;

static int set_up(void **unused)
{
    (void)unused;
    specs[BREAKER] = (struct hr_signal){.name = HR_SPAN("payments"),
                                        .above_ppm = HR_PPM / 2,
                                        .min_requests = 20,
                                        .window_ns = 10 * S,
                                        .cool_down_ns = 30 * S};
    specs[GAUGE] = (struct hr_signal){.name = HR_SPAN("cpu"), .kind = HR_SIGNAL_GAUGE, .ttl_ns = 30 * S};
    policy = (struct hr_policy){.signal_count = 2, .signals = specs};
    memset(&signals, 0, sizeof(signals));
    hr_signals_load(&signals, &policy);
    return 0;
}

static void report(int times, bool is_error, hr_ns now)
{
    for (int i = 0; i < times; i++) {
        hr_signals_count(&signals, BREAKER, is_error, now);
    }
}

static bool reads(uint32_t signal, const char *text, hr_ns now)
{
    struct hr_signal_reading reading = hr_signals_read(&signals, signal, now);
    return reading.is_present && hr_span_equal(reading.text, hr_span_of(text));
}

static void it_takes_min_requests_to_open(void **state)
{
    (void)state;
    report(19, true, START);
    assert_true(reads(BREAKER, "closed", START));
    report(1, false, START);
    assert_true(reads(BREAKER, "open", START));
}

static void exactly_the_threshold_is_not_above_it(void **state)
{
    (void)state;
    report(10, false, START);
    report(10, true, START);
    assert_true(reads(BREAKER, "closed", START));
    report(1, true, START);
    assert_true(reads(BREAKER, "open", START));
}

static void reports_leave_the_window(void **state)
{
    (void)state;
    report(10, true, START);
    report(9, true, START + 5 * S);
    assert_int_equal(hr_signals_counts(&signals, BREAKER, START + 10 * S - 1).errors, 19);
    assert_int_equal(hr_signals_counts(&signals, BREAKER, START + 10 * S).errors, 9);
    report(10, true, START + 10 * S);
    assert_true(reads(BREAKER, "closed", START + 10 * S));
    report(19, true, START + 1000 * S);
    assert_int_equal(hr_signals_counts(&signals, BREAKER, START + 1000 * S).requests, 19);
}

static void the_first_report_after_the_cool_down_decides(void **state)
{
    (void)state;
    report(20, true, START);
    report(100, false, START + 30 * S - 1);
    assert_true(reads(BREAKER, "open", START + 30 * S - 1));
    assert_true(reads(BREAKER, "half_open", START + 30 * S));
    report(1, true, START + 31 * S);
    assert_true(reads(BREAKER, "open", START + 61 * S - 1));
    report(1, false, START + 61 * S);
    report(19, true, START + 61 * S);
    assert_true(reads(BREAKER, "closed", START + 61 * S));
}

static void a_half_open_breaker_without_reports_closes(void **state)
{
    (void)state;
    report(20, true, START);
    assert_true(reads(BREAKER, "half_open", START + 70 * S - 1));
    assert_true(reads(BREAKER, "closed", START + 70 * S));
    report(19, true, START + 70 * S);
    assert_true(reads(BREAKER, "closed", START + 70 * S));
    report(1, true, START + 70 * S);
    assert_true(reads(BREAKER, "open", START + 70 * S));
}

static void reopening_beats_closing_elsewhere(void **state)
{
    (void)state;
    static struct hr_signal_states other;
    const hr_ns now = START + 30 * S;
    report(20, true, START);
    other = signals;
    report(1, false, now);
    hr_signals_count(&other, BREAKER, true, now);
    hr_signals_merge(&other, BREAKER, signals.all[BREAKER].change);
    hr_signals_merge(&signals, BREAKER, other.all[BREAKER].change);
    assert_true(reads(BREAKER, "open", now));
    assert_int_equal(hr_signals_breaker(&other, BREAKER, now), HR_BREAKER_OPEN);
}

static void a_gauge_reads_as_a_decimal_until_it_is_stale(void **state)
{
    (void)state;
    static const struct {
        int64_t value;
        const char *text;
    } cases[] = {{0, "0"},
                 {1, "0.000001"},
                 {250000, "0.25"},
                 {100 * HR_GAUGE_ONE, "100"},
                 {-80500000, "-80.5"},
                 {INT64_MIN, "-9223372036854.775808"}};
    assert_false(hr_signals_read(&signals, GAUGE, 0).is_present);
    for (size_t i = 0; i < sizeof(cases) / sizeof(cases[0]); i++) {
        hr_signals_set(&signals, GAUGE, cases[i].value, (struct hr_now){START, {START - (hr_ns)i * S}});
        assert_true(reads(GAUGE, cases[i].text, START + 30 * S - 1));
    }
    assert_false(hr_signals_read(&signals, GAUGE, START + 30 * S).is_present);
}

static void a_reload_keeps_states_by_name_and_kind(void **state)
{
    (void)state;
    report(20, true, START);
    hr_signals_set(&signals, GAUGE, HR_GAUGE_ONE, (struct hr_now){START, {START}});
    struct hr_signal swapped[] = {specs[GAUGE], specs[BREAKER]};
    hr_signals_load(&signals, &(struct hr_policy){.signal_count = 2, .signals = swapped});
    assert_true(reads(0, "1", START) && reads(1, "open", START));
    specs[BREAKER].name = HR_SPAN("cpu");
    specs[GAUGE].name = HR_SPAN("payments");
    hr_signals_load(&signals, &policy);
    assert_true(reads(BREAKER, "closed", START));
    assert_false(hr_signals_read(&signals, GAUGE, START).is_present);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup(it_takes_min_requests_to_open, set_up),
        cmocka_unit_test_setup(exactly_the_threshold_is_not_above_it, set_up),
        cmocka_unit_test_setup(reports_leave_the_window, set_up),
        cmocka_unit_test_setup(the_first_report_after_the_cool_down_decides, set_up),
        cmocka_unit_test_setup(a_half_open_breaker_without_reports_closes, set_up),
        cmocka_unit_test_setup(reopening_beats_closing_elsewhere, set_up),
        cmocka_unit_test_setup(a_gauge_reads_as_a_decimal_until_it_is_stale, set_up),
        cmocka_unit_test_setup(a_reload_keeps_states_by_name_and_kind, set_up),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
