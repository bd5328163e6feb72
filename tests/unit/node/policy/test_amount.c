/* A key's own amount, from a limits file to decisions. */
#include "limiter/fallback/fallback.h"
#include "limiter/policy/version.h"
#include "tests/lib/policy_fixture.h"

#define LIMIT(keys) "limits:\n- {name: a, key: org, " keys "}\n"
#define OWN ", amount: {from: n}"
#define LOOSE ", scope: global, cap: loose"

static struct policy_node node, regions[2];

static int close_one(void **state)
{
    (void)state;
    close_node(&node);
    return 0;
}

static int close_two(void **state)
{
    (void)state;
    close_node(&regions[0]);
    close_node(&regions[1]);
    return 0;
}

static uint64_t limit_for(const char *attributes)
{
    (void)peek(&node, attributes);
    return hr_row_capacity(&decision.rows[0]);
}

static void assert_invalid(const char *attributes, const char *cause)
{
    const struct hr_request request = request_of(attributes, 1);
    assert_int_equal(ask(&node, &request), HR_E_INVALID);
    if (strstr(hr_limiter_fault(node.limiter), cause) == NULL) {
        fail_msg("%s: %s", attributes, hr_limiter_fault(node.limiter));
    }
}

static void ordinary_spellings_are_read_and_bounded_by_max(void **state)
{
    (void)state;
    static const struct {
        const char *attributes;
        uint64_t limit;
    } rows[] = {{"org=a", 60},
                {"org=a n=", 60},
                {"org=a n=600", 600},
                {"org=a n=600.0", 600},
                {"org=a n=1.5k", 1500},
                {"org=a n=2_000", 2000},
                {"org=a n=7/m", 7},
                {"org=a n=7/60s", 7},
                {"org=a n=10001", 10000},
                {"org=a n=1M/minute", 10000},
                {"org=a n=99999999999999999999999", 10000}};
    open_node(&node, LIMIT("rate: 60/m, amount: {from: n, max: 10k}"));
    for (size_t i = 0; i < sizeof(rows) / sizeof(rows[0]); i++) {
        assert_int_equal(limit_for(rows[i].attributes), rows[i].limit);
    }
    load(&node, LIMIT("algorithm: sliding_log, rate: 60/m" OWN));
    assert_int_equal(limit_for("org=a n=1M"), HR_LOG_LIMIT_MAX);
    load(&node, LIMIT("quota: 60/month, anchor_day: 5" OWN));
    assert_int_equal(limit_for("org=a n=1M/month"), 1000000);
}

static void a_bad_amount_is_named_and_takes_nothing(void **state)
{
    (void)state;
    open_node(&node, "limits:\n- {name: all, rate: 5/h}\n- {name: a, key: org, quota: 60/day" OWN "}");
    assert_invalid("org=a n=lots", "limit a: attribute n gives the amount, but is not a whole number");
    assert_invalid("org=a n=-1", "not a whole number");
    assert_invalid("org=a n=1.5", "not a whole number");
    assert_invalid("org=a n=5/hour", "another period");
    assert_invalid("org=a n=5/s", "another period");
    assert_int_equal(hr_limiter_usage(node.limiter).counters, 0);
}

static void zero_denies_all_and_an_amount_opens_a_closed_limit(void **state)
{
    (void)state;
    open_node(&node, LIMIT("rate: 0/m" OWN));
    assert_false(take(&node, "org=a", 1));
    assert_true(take(&node, "org=a n=3", 2));
    assert_false(take(&node, "org=a n=0", 0));
    assert_true(decision.retry_after_ms == HR_NEVER_MS && hr_row_capacity(&decision.rows[0]) == 0);
    assert_int_equal(remaining(&node, "org=a n=3"), 1);
}

static void the_burst_keeps_its_proportion_and_the_period_stays(void **state)
{
    (void)state;
    open_node(&node, LIMIT("rate: 5/m, burst: 2" OWN ", overrides: [{when: {plan: pro}, rate: 1/s, burst: 3},"
                           "{when: {plan: half}, scale: 50%}, {when: {plan: none}, rate: 0/m}]"));
    assert_int_equal(limit_for("org=a n=1"), 1);
    assert_int_equal(limit_for("org=a n=61"), 25);
    assert_int_equal(limit_for("org=a n=60 plan=half"), 24);
    assert_int_equal(limit_for("org=a n=60 plan=none"), 24);
    assert_true(take(&node, "org=a n=60 plan=pro", 180));
    pass(SECONDS(10));
    assert_int_equal(remaining(&node, "org=a n=60 plan=pro"), 10);
}

static void every_algorithm_keeps_what_was_spent_when_the_amount_changes(void **state)
{
    (void)state;
    static const char *const files[] = {LIMIT("rate: 4/h" OWN),
                                        LIMIT("algorithm: leaky_bucket, rate: 4/h" OWN),
                                        LIMIT("algorithm: fixed_window, rate: 4/h" OWN),
                                        LIMIT("algorithm: sliding_window, rate: 4/h" OWN),
                                        LIMIT("algorithm: sliding_log, rate: 4/h" OWN),
                                        LIMIT("quota: 4/month" OWN),
                                        LIMIT("slots: 4, ttl: 1h" OWN)};
    for (size_t i = 0; i < sizeof(files) / sizeof(files[0]); i++) {
        open_node(&node, files[i]);
        assert_true(take(&node, "org=a", 3) && take(&node, "org=a n=10", 4));
        hand_over(&node);
        char lowered[128];
        (void)snprintf(lowered, sizeof(lowered), "%s", files[i]);
        *strchr(lowered, '4') = '2';
        load(&node, lowered);
        sweep(&node);
        assert_false(take(&node, "org=a n=7", 1) || take(&node, "org=a n=2", 1) || take(&node, "org=a", 1));
        assert_true(take(&node, "org=a n=20", 13));
        assert_false(take(&node, "org=a n=20", 1));
        close_node(&node);
    }
}

static void a_slow_bucket_is_not_swept_at_the_limits_rate(void **state)
{
    (void)state;
    open_node(&node, LIMIT("rate: 6000/m" OWN));
    assert_true(take(&node, "org=a n=60", 60));
    restart(&node, SECONDS(10));
    sweep(&node);
    pass(SECONDS(10));
    hand_over(&node);
    load(&node, LIMIT("rate: 9000/m" OWN));
    pass(SECONDS(10));
    sweep(&node);
    assert_int_equal(remaining(&node, "org=a n=60"), 30);
}

static void a_penalty_reduces_the_amount(void **state)
{
    (void)state;
    open_node(&node, LIMIT("quota: 4/day, penalty: {steps: [{after: 1, do: reduce, to: 50%, for: 1m}]}" OWN));
    assert_true(take(&node, "org=a n=100", 60));
    assert_false(take(&node, "org=a n=100", 60));
    assert_int_equal(limit_for("org=a n=100"), 50);
    assert_int_equal(decision.retry_after_ms, 60000); /* the whole amount has room */
}

static void regions_drain_a_bucket_at_its_own_rate(void **state)
{
    (void)state;
    open_regions(regions, LIMIT("rate: 1/s" OWN LOOSE));
    for (int i = 0; i < 10; i++) {
        assert_true(take(&regions[0], "org=a n=100", 60));
        exchange(regions);
        assert_int_equal(remaining(&regions[1], "org=a n=100"), 40);
        pass(SECONDS(1));
    }
}

static void a_resync_without_its_totals_does_not_change_the_amount(void **state)
{
    (void)state;
    struct hr_usage_export export;
    open_regions(regions, LIMIT("rate: 1/s" OWN LOOSE));
    assert_true(take(&regions[0], "org=a n=100", 1));
    exchange(regions);
    assert_true(take(&regions[1], "org=a n=10", 8));
    (void)hr_usage_scan(regions[0].limiter, &(struct hr_usage_cursor){.range = {0, UINT64_MAX}},
                        (struct hr_usage_scan){.resync = 1U << 1}, now);
    assert_true(hr_usage_export(regions[0].limiter, now, &export));
    struct hr_usage_report report = *hr_usage_address(&export, 1);
    report.was_resync = report.is_resync;
    report.is_resync = false;
    report.snapshot = NULL;
    assert_int_equal(hr_usage_import(regions[1].limiter, &report, &(struct hr_usage_origin){.region = 0}, now),
                     HR_USAGE_ACCEPTED);
    pass(SECONDS(1) / 10);
    assert_int_equal(remaining(&regions[1], "org=a n=10"), 2); /* 9 were spent, and it refills 10 a second */
}

static void the_fallback_goes_by_the_amount(void **state)
{
    (void)state;
    static struct hr_touches touches;
    struct hr_fallback_result result;
    open_node(&node, LIMIT("quota: 10/month" OWN));
    assert_true(take(&node, "org=a n=1000", 400));
    const struct hr_request request = request_of("org=a n=1000", 100);
    assert_int_equal(hr_limiter_touches(node.limiter, &request, &touches), HR_OK);
    for (int i = 0; i < 4; i++) { /* half of the 600 that are left */
        assert_int_equal(hr_limiter_take_fallback(node.limiter, &request, hr_touch_counter(&touches.at[0]),
                                                  (struct hr_fallback_view){true, 3, 3, 1}, now, &result),
                         HR_OK);
        assert_true(result.row.allowed == (i < 3) && hr_row_capacity(&result.row) == 1000);
    }
}

/* This limiter has 1,344 version numbers. */
static void more_amounts_than_versions_stay_exact(void **state)
{
    (void)state;
    enum { KEYS = 2000, FIRST = 100001 };
    static const char *const files[] = {LIMIT("quota: 4/month" OWN), LIMIT("rate: 4/d" OWN)};
    char text[64];
    for (size_t file = 0; file < 2; file++) {
        open_node(&node, files[file]);
        for (int i = 0; i < KEYS; i++) {
            (void)snprintf(text, sizeof(text), "org=%d n=%d", i, FIRST + 7 * i);
            assert_true(take(&node, text, FIRST));
        }
        restart(&node, 0);
        for (int i = 0; i < KEYS; i++) {
            (void)snprintf(text, sizeof(text), "org=%d n=%d", i, FIRST + 7 * i);
            assert_int_equal(limit_for(text), FIRST + 7 * i);
            assert_true(take(&node, text, 7 * (uint64_t)i));
            assert_false(take(&node, text, 1));
        }
        pass(SECONDS(32 * HR_S_PER_DAY));
        sweep(&node);
        assert_int_equal(hr_limiter_usage(node.limiter).counters, 0);
        close_node(&node);
    }
}

static void counters_with_many_amounts_outlast_a_typo(void **state)
{
    (void)state;
    enum { KEYS = HR_DORMANT_RULES_MAX + 1000 };
    static const char *const files[] = {LIMIT("quota: 4/month" OWN), LIMIT("rate: 4/30d" OWN)};
    struct hr_limiter_sizes sizes = ample_sizes();
    char text[64];
    sizes.counters_max = 4 * KEYS;
    sizes.limits_max = HR_LIMITS_MAX;
    for (size_t file = 0; file < 2; file++) {
        open_sized(&node, files[file], sizes);
        for (int i = 0; i < KEYS; i++) {
            (void)snprintf(text, sizeof(text), "org=%d n=%d", i, 100 + i);
            assert_true(take(&node, text, 100));
        }
        load(&node, "limits: []");
        restart(&node, 0);
        load(&node, files[file]);
        for (int i = 0; i < KEYS; i++) {
            (void)snprintf(text, sizeof(text), "org=%d n=%d", i, 100 + i);
            assert_int_equal(remaining(&node, text), i);
        }
        close_node(&node);
    }
}

/* Nothing sweeps between the loads, so some find no free version and sweep the table themselves. */
static void a_counter_with_an_amount_outlasts_loads_that_use_up_the_versions(void **state)
{
    (void)state;
    static const char right[] = LIMIT("quota: 4/month" OWN);
    static const char typo[] = "limits:\n- {name: b, key: org, quota: 4/month}\n";
    struct hr_limiter_sizes sizes = ample_sizes();
    for (sizes.limits_max = 2; sizes.limits_max < 6; sizes.limits_max++) { /* either load may be the one that sweeps */
        open_sized(&node, right, sizes);
        assert_true(take(&node, "org=a n=100", 60));
        for (int i = 0; i < 40; i++) {
            load(&node, typo);
            load(&node, right);
        }
        assert_int_equal(remaining(&node, "org=a n=100"), 40);
        close_node(&node);
    }
}

static void a_file_that_cannot_work_says_why(void **state)
{
    (void)state;
    static const char *const rows[][2] = {
        {LIMIT("rate: 4/s, scope: global" OWN),
         "a strict cap cannot keep its bound with amount: its amount is divided"},
        {LIMIT("retry_when: {try: 2}" OWN), "retry_budget takes no amount"},
        {LIMIT("rate: 0.5/s" OWN), "must be whole"},
        {LIMIT("rate: 4/s, amount: 5"), "amount names an attribute"},
        {LIMIT("rate: 4/s, amount: {max: 5}"), "from"},
        {LIMIT("rate: 4/s, amount: {from: n, max: 0}"), "max"},
        {LIMIT("algorithm: sliding_log, rate: 4/s, amount: {from: n, max: 1M}"), "100000"},
    };
    for (size_t i = 0; i < sizeof(rows) / sizeof(rows[0]); i++) {
        struct hr_problem problem;
        assert_null(hr_limits_file_parse(hr_span_of(rows[i][0]), "limits.yaml", &problem));
        if (strstr(problem.what, rows[i][1]) == NULL) {
            fail_msg("%s%s", rows[i][0], problem.what);
        }
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_teardown(ordinary_spellings_are_read_and_bounded_by_max, close_one),
        cmocka_unit_test_teardown(a_bad_amount_is_named_and_takes_nothing, close_one),
        cmocka_unit_test_teardown(zero_denies_all_and_an_amount_opens_a_closed_limit, close_one),
        cmocka_unit_test_teardown(the_burst_keeps_its_proportion_and_the_period_stays, close_one),
        cmocka_unit_test(every_algorithm_keeps_what_was_spent_when_the_amount_changes),
        cmocka_unit_test_teardown(a_slow_bucket_is_not_swept_at_the_limits_rate, close_one),
        cmocka_unit_test_teardown(a_penalty_reduces_the_amount, close_one),
        cmocka_unit_test_teardown(regions_drain_a_bucket_at_its_own_rate, close_two),
        cmocka_unit_test_teardown(a_resync_without_its_totals_does_not_change_the_amount, close_two),
        cmocka_unit_test_teardown(the_fallback_goes_by_the_amount, close_one),
        cmocka_unit_test(more_amounts_than_versions_stay_exact),
        cmocka_unit_test(counters_with_many_amounts_outlast_a_typo),
        cmocka_unit_test(a_counter_with_an_amount_outlasts_loads_that_use_up_the_versions),
        cmocka_unit_test(a_file_that_cannot_work_says_why),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
