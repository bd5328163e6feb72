/* A loose cap while one region has a changed limits file and the other has not. */
#include "limiter/adjust/adjust.h"
#include "limiter/loose/discards.h"
#include "node/config/limits/limits.h"
#include "region/global/loose/wire.h"
#include "tests/lib/policy_fixture.h"

#define COUNT_OF(array) (sizeof(array) / sizeof((array)[0]))
#define LOOSE(name, keys) "- {name: " name ", key: org, scope: global, cap: loose, on_partition: observed, " keys "}\n"
#define LIMIT(keys) "limits:\n" LOOSE("a", keys)
#define OWN ", amount: {from: n}"
#define PRO(rate) ", overrides: [{when: {plan: pro}, rate: " rate "}]"
#define PENALTY ", penalty: {within: 1h, steps: [{after: 1, do: block, for: 1h}]}"

enum { EU, US };

static struct policy_node regions[2];

static void close_regions(void)
{
    close_node(&regions[EU]);
    close_node(&regions[US]);
}

/* Returns how many requests were denied. */
static uint32_t send_steadily(uint32_t region, const char *attributes, int64_t per_second, int64_t seconds)
{
    uint32_t denied = 0;
    for (int64_t i = 0; i < per_second * seconds; i++) {
        denied += !take(&regions[region], attributes, 1);
        pass(SECONDS(1) / per_second);
        exchange(regions);
    }
    return denied;
}

static const struct {
    const char *low, *high, *customer;
} rates[] = {
    {LIMIT("rate: 2/s"), LIMIT("rate: 20/s"), "org=a"},
    {LIMIT("rate: 120/m, burst: 2"), LIMIT("rate: 20/s"), "org=a"},
    {LIMIT("algorithm: gcra, rate: 2/s"), LIMIT("algorithm: gcra, rate: 20/s"), "org=a"},
    {LIMIT("rate: 1/s" PRO("2/s")), LIMIT("rate: 1/s" PRO("20/s")), "org=a plan=pro"},
    /* These customers' numbers stay, and equal those of the higher limit. */
    {LIMIT("rate: 2/s" PRO("20/s")), LIMIT("rate: 20/s" PRO("20/s")), "org=a plan=pro"},
    {LIMIT("rate: 2/s" OWN), LIMIT("rate: 20/s" OWN), "org=a n=20"},
};

static void a_rate_that_is_raised_in_one_region_first_leaves_no_debt(void **state)
{
    (void)state;
    for (size_t i = 0; i < COUNT_OF(rates); i++) {
        open_regions(regions, rates[i].low);
        load(&regions[EU], rates[i].high);
        assert_int_equal(send_steadily(EU, rates[i].customer, 10, 30), 0);
        load(&regions[US], rates[i].high);
        assert_int_equal(send_steadily(US, rates[i].customer, 10, 30), 0);
        close_regions();
    }
}

static void a_rate_that_is_lowered_in_one_region_first_leaves_no_debt(void **state)
{
    (void)state;
    for (size_t i = 0; i < COUNT_OF(rates); i++) {
        open_regions(regions, rates[i].high);
        load(&regions[EU], rates[i].low);
        assert_int_equal(send_steadily(US, rates[i].customer, 10, 30), 0);
        pass(SECONDS(1)); /* the last report alone would fill the lower burst */
        load(&regions[US], rates[i].low);
        assert_int_equal(send_steadily(EU, rates[i].customer, 1, 30), 0);
        close_regions();
    }
}

static void the_region_with_the_old_rate_does_not_slow_the_other(void **state)
{
    (void)state;
    open_regions(regions, LIMIT("rate: 10/s"));
    load(&regions[US], LIMIT("rate: 100/s"));
    for (int i = 0; i < 8; i++) {
        assert_true(take(&regions[US], "org=a", 70));
        assert_true(take(&regions[EU], "org=a", 2));
        exchange(regions);
        pass(SECONDS(2));
    }
    close_regions();
}

static void each_region_enforces_its_own_numbers_meanwhile(void **state)
{
    (void)state;
    open_regions(regions, LIMIT("rate: 10/h"));
    load(&regions[EU], LIMIT("rate: 100/h"));
    assert_true(take(&regions[EU], "org=a", 8));
    exchange(regions);
    assert_int_equal(remaining(&regions[US], "org=a"), 2);
    assert_false(take(&regions[US], "org=a", 3));
    assert_true(take(&regions[US], "org=a", 2));
    exchange(regions);
    assert_int_equal(remaining(&regions[EU], "org=a"), 90);
    assert_int_equal(send_steadily(US, "org=a", 1, 60), 60);
    close_regions();
}

static size_t message_bytes(struct hr_usage_report report, uint32_t count)
{
    static uint8_t message[1 << 16];
    struct hr_le_writer out = hr_le_writer_of(message, sizeof(message));
    struct hr_loose_rules rules = {.is_compact = true};
    for (uint32_t i = 0; i < count; i++) {
        hr_loose_write_report(&out, &rules, &report);
    }
    assert_false(out.failed);
    return out.used;
}

static void the_numbers_are_sent_once_in_a_message(void **state)
{
    (void)state;
    struct hr_usage_export export;
    open_regions(regions, LIMIT("rate: 10k/s"));
    assert_true(take(&regions[EU], "org=a", 5000));
    assert_true(hr_usage_export(regions[EU].limiter, now, &export));
    const struct hr_usage_report with = *hr_usage_address(&export, US);
    struct hr_usage_report without = with;
    without.rule.capacity = without.rule.rate = 0;
    assert_int_equal(message_bytes(with, 1000), message_bytes(without, 1000) + 2);
    close_regions();
}

/* --- a limit that is missing --- */

/* Resyncs both regions if one asks for it, as region/global/loose/exchange.c does. False: none has asked. */
static bool resync_if_needed(void)
{
    bool is_needed = false;
    for (uint32_t region = EU; region <= US; region++) {
        is_needed |= hr_usage_pool_of(regions[region].limiter)->needs_resync;
        hr_usage_pool_of(regions[region].limiter)->needs_resync = false;
    }
    for (uint32_t region = EU; is_needed && region <= US; region++) {
        (void)hr_usage_scan(regions[region].limiter, &(struct hr_usage_cursor){.range = {0, UINT64_MAX}},
                            (struct hr_usage_scan){.resync = (uint8_t)(1U << (US - region))}, now);
    }
    exchange(regions);
    return is_needed;
}

static void open_with(const char *in_eu, const char *in_us)
{
    open_regions(regions, "limits: []");
    load(&regions[EU], in_eu);
    load(&regions[US], in_us);
    assert_false(resync_if_needed());
}

static void dropped_reports_are_asked_for_when_their_limit_comes(void **state)
{
    (void)state;
    static const char *const files[][2] = {
        {LIMIT("quota: 100/month"), "limits: []"},
        {LIMIT("quota: 100/month"), "limits: [{name: a, key: org, quota: 100/month}]"},
        {LIMIT("quota: 100/month"), LIMIT("quota: 100/day")},
        {LIMIT("quota: 100/month"), LIMIT("rate: 100/s")},
        {LIMIT("rate: 100/d"), "limits: []"},
        {LIMIT("algorithm: sliding_log, rate: 100/d"), LIMIT("algorithm: sliding_log, rate: 100/s")},
        {LIMIT("algorithm: sliding_window, rate: 100/d"), "limits: []"},
        {LIMIT("slots: 100, ttl: 1h"), "limits: []"},
    };
    for (size_t i = 0; i < COUNT_OF(files); i++) {
        open_with(files[i][0], files[i][1]);
        assert_true(take(&regions[EU], "org=a", 60));
        exchange(regions); /* which asserts that no report is rejected */
        assert_int_equal(hr_limiter_usage(regions[US].limiter).counters, 0);
        load(&regions[US], files[i][1]);
        assert_false(resync_if_needed());
        load(&regions[US], files[i][0]);
        assert_true(resync_if_needed());
        assert_int_equal(remaining(&regions[US], "org=a"), 40);
        assert_int_equal(remaining(&regions[EU], "org=a"), 40);
        load(&regions[US], files[i][0]);
        assert_false(resync_if_needed());
        close_regions();
    }
}

/* EU spends 60 by a clock that is a day ahead, and reports that. Returns whether US has acknowledged the report. */
static bool report_from_tomorrow(void)
{
    const struct hr_now today = now;
    struct hr_usage_export export;
    now.wall.ns += SECONDS(HR_S_PER_DAY);
    assert_true(take(&regions[EU], "org=a", 60));
    assert_true(hr_usage_export(regions[EU].limiter, now, &export));
    assert_false(hr_usage_export(regions[EU].limiter, now, &(struct hr_usage_export){0})); /* ends the pass */
    now = today;
    return hr_usage_import(regions[US].limiter, hr_usage_address(&export, US), &(struct hr_usage_origin){.region = EU},
                           now) == HR_USAGE_ACCEPTED;
}

static void dropped_reports_are_asked_for_when_their_period_begins(void **state)
{
    (void)state;
    open_with(LIMIT("quota: 100/day"), LIMIT("quota: 100/day"));
    assert_true(report_from_tomorrow());
    pass(SECONDS(HR_S_PER_DAY - 1));
    hr_usage_review_early(regions[US].limiter, now);
    assert_false(hr_usage_pool_of(regions[US].limiter)->needs_resync);
    assert_int_equal(remaining(&regions[US], "org=a"), 100);

    pass(SECONDS(1));
    hr_usage_review_early(regions[US].limiter, now);
    assert_true(resync_if_needed());
    assert_int_equal(remaining(&regions[US], "org=a"), 40);
    hr_usage_review_early(regions[US].limiter, now);
    assert_false(resync_if_needed());
    close_regions();
}

static void a_report_of_a_period_that_is_about_to_begin_is_repeated(void **state)
{
    (void)state;
    open_with(LIMIT("quota: 100/day"), LIMIT("quota: 100/day"));
    pass(SECONDS(HR_S_PER_DAY - 60));
    assert_false(report_from_tomorrow());
    pass(SECONDS(60));
    hr_usage_review_early(regions[US].limiter, now);
    assert_false(hr_usage_pool_of(regions[US].limiter)->needs_resync);
    close_regions();
}

static void a_sender_that_corrects_its_period_reports_again(void **state)
{
    (void)state;
    open_with(LIMIT("algorithm: sliding_log, rate: 100/h"), LIMIT("algorithm: sliding_log, rate: 100/d"));
    assert_true(take(&regions[EU], "org=a", 60));
    exchange(regions);
    load(&regions[EU], LIMIT("algorithm: sliding_log, rate: 100/d"));
    assert_true(resync_if_needed());
    assert_int_equal(remaining(&regions[US], "org=a"), 40);
    close_regions();
}

static void a_new_period_in_one_region_after_the_other_counts_usage_once(void **state)
{
    (void)state;
    open_with(LIMIT("quota: 100/day"), LIMIT("quota: 100/day"));
    assert_true(take(&regions[EU], "org=a", 30) && take(&regions[US], "org=a", 20));
    exchange(regions);
    load(&regions[EU], LIMIT("quota: 100/month"));
    (void)resync_if_needed();
    assert_true(take(&regions[EU], "org=a", 10) && take(&regions[US], "org=a", 5));
    exchange(regions);
    load(&regions[US], LIMIT("quota: 100/month"));
    assert_true(resync_if_needed());
    exchange(regions);
    assert_int_equal(remaining(&regions[EU], "org=a"), 35);
    assert_int_equal(remaining(&regions[US], "org=a"), 35);
    close_regions();
}

static void a_block_arrives_when_its_penalty_comes(void **state)
{
    (void)state;
    open_with(LIMIT("rate: 1/s" PENALTY), LIMIT("rate: 1/s"));
    assert_true(take(&regions[EU], "org=a", 1));
    assert_false(take(&regions[EU], "org=a", 1));
    exchange(regions);
    pass(SECONDS(10));
    assert_true(peek(&regions[US], "org=a"));
    load(&regions[US], LIMIT("rate: 1/s" PENALTY));
    assert_true(resync_if_needed());
    assert_false(peek(&regions[US], "org=a"));
    close_regions();
}

static void a_rule_beyond_those_that_are_remembered_is_asked_for_too(void **state)
{
    (void)state;
    open_with(LIMIT("quota: 100/month"), "limits: []");
    for (uint64_t name = 1; name <= HR_USAGE_DISCARDS_MAX; name++) {
        const struct hr_usage_report report = {.rule = {.name = name, .algorithm = HR_GCRA}};
        assert_int_equal(hr_usage_import(regions[US].limiter, &report, &(struct hr_usage_origin){.region = EU}, now),
                         HR_USAGE_DROPPED);
    }
    assert_true(take(&regions[EU], "org=a", 60));
    exchange(regions);
    load(&regions[US], LIMIT("quota: 100/month"));
    assert_true(resync_if_needed());
    assert_int_equal(remaining(&regions[US], "org=a"), 40);
    close_regions();
}

/* Returns how many reports us has rejected. They are due again. */
static uint32_t report_to_us(void)
{
    struct hr_limiter *sender = regions[EU].limiter;
    struct hr_usage_receipt rejected[4];
    struct hr_usage_export export;
    uint32_t count = 0;
    while (hr_usage_export(sender, now, &export)) {
        const struct hr_usage_report *report = hr_usage_address(&export, US);
        const struct hr_usage_origin origin = {.region = EU};
        if (hr_usage_import(regions[US].limiter, report, &origin, now) == HR_USAGE_FAILED) {
            assert_true(count < COUNT_OF(rejected));
            rejected[count++] = hr_usage_receipt_of(&export, US, 0);
        }
    }
    for (uint32_t i = 0; i < count; i++) {
        hr_usage_note_outcome(hr_usage_pool_of(sender), rejected[i], HR_USAGE_FAILED);
    }
    return count;
}

static void adjust_in_eu(enum hr_adjust_kind kind, const char *attributes, uint64_t cost)
{
    const struct hr_request request = request_of(attributes, cost);
    assert_int_equal(hr_limiter_adjust(regions[EU].limiter, &request, (struct hr_adjustment){.kind = kind}, now),
                     HR_OK);
}

/* Once its report is acknowledged, eu forgets the empty counter. So no resync would correct the one that us has kept.
 */
static void a_reset_or_refund_reaches_a_counter_whose_limit_was_missing(void **state)
{
    (void)state;
    static const struct {
        const char *file;
        enum hr_adjust_kind kind;
    } cases[] = {
        {LIMIT("rate: 100/d"), HR_ADJUST_RESET},
        {LIMIT("rate: 100/d"), HR_ADJUST_REFUND},
        {LIMIT("algorithm: sliding_log, rate: 100/d"), HR_ADJUST_RESET},
        {LIMIT("algorithm: sliding_log, rate: 100/d"), HR_ADJUST_REFUND},
        {LIMIT("algorithm: sliding_window, rate: 100/d"), HR_ADJUST_RESET},
        {LIMIT("quota: 100/lifetime"), HR_ADJUST_RESET},
        {LIMIT("quota: 100/month"), HR_ADJUST_RESET},
        {LIMIT("quota: 100/month"), HR_ADJUST_REFUND},
    };
    for (size_t i = 0; i < COUNT_OF(cases); i++) {
        open_with(cases[i].file, cases[i].file);
        assert_true(take(&regions[EU], "org=a", 100));
        exchange(regions);
        load(&regions[US], "limits: []");
        adjust_in_eu(cases[i].kind, "org=a", 100);
        (void)report_to_us();
        pass(MINUTES(90));
        sweep(&regions[EU]);
        load(&regions[US], cases[i].file);
        assert_true(resync_if_needed());
        exchange(regions);
        assert_int_equal(remaining(&regions[US], "org=a"), 100);
        assert_int_equal(remaining(&regions[EU], "org=a"), 100);
        close_regions();
    }
}

static void a_reset_or_refund_of_an_unknown_counter_is_not_repeated(void **state)
{
    (void)state;
    open_with(LIMIT("rate: 100/d"), "limits: []");
    assert_true(take(&regions[EU], "org=a", 60) && take(&regions[EU], "org=b", 60));
    assert_int_equal(report_to_us(), 0);
    adjust_in_eu(HR_ADJUST_RESET, "org=a", 0);
    adjust_in_eu(HR_ADJUST_REFUND, "org=b", 60);
    assert_int_equal(report_to_us(), 0);
    close_regions();
}

/* --- advice --- */

static bool advises_bucket(const char *text, uint32_t region_count)
{
    struct hr_notes notes = {0};
    struct hr_problem problem;
    struct hr_limits_file *file = hr_limits_file_parse(hr_span_of(text), "f", &problem);
    assert_non_null(file);
    hr_notes_add_limits(&notes, file, region_count);
    hr_limits_file_free(file);
    return notes.count == 1 && strstr(notes.texts[0], "a token_bucket holds the long-run rate") != NULL;
}

static void a_bucket_is_advised_for_a_loose_window_or_log(void **state)
{
    (void)state;
    assert_true(advises_bucket(LIMIT("algorithm: fixed_window, rate: 100/m"), 0));
    assert_true(advises_bucket(LIMIT("algorithm: sliding_window, rate: 100/m"), 2));
    assert_true(advises_bucket(LIMIT("algorithm: sliding_log, rate: 100/m"), 4));
    assert_false(advises_bucket(LIMIT("algorithm: sliding_log, rate: 100/m"), 1));
    assert_false(advises_bucket(LIMIT("rate: 100/m"), 2));
    assert_false(advises_bucket(LIMIT("quota: 100/month"), 2));
    assert_false(advises_bucket("limits: [{name: a, algorithm: fixed_window, rate: 100/m}]", 2));
    assert_false(advises_bucket("limits: [{name: a, algorithm: fixed_window, rate: 100/m, scope: global}]", 2));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_rate_that_is_raised_in_one_region_first_leaves_no_debt),
        cmocka_unit_test(a_rate_that_is_lowered_in_one_region_first_leaves_no_debt),
        cmocka_unit_test(the_region_with_the_old_rate_does_not_slow_the_other),
        cmocka_unit_test(each_region_enforces_its_own_numbers_meanwhile),
        cmocka_unit_test(the_numbers_are_sent_once_in_a_message),
        cmocka_unit_test(dropped_reports_are_asked_for_when_their_limit_comes),
        cmocka_unit_test(dropped_reports_are_asked_for_when_their_period_begins),
        cmocka_unit_test(a_report_of_a_period_that_is_about_to_begin_is_repeated),
        cmocka_unit_test(a_sender_that_corrects_its_period_reports_again),
        cmocka_unit_test(a_new_period_in_one_region_after_the_other_counts_usage_once),
        cmocka_unit_test(a_block_arrives_when_its_penalty_comes),
        cmocka_unit_test(a_rule_beyond_those_that_are_remembered_is_asked_for_too),
        cmocka_unit_test(a_reset_or_refund_reaches_a_counter_whose_limit_was_missing),
        cmocka_unit_test(a_reset_or_refund_of_an_unknown_counter_is_not_repeated),
        cmocka_unit_test(a_bucket_is_advised_for_a_loose_window_or_log),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
