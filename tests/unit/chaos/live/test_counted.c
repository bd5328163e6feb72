/* The check `counted`: each kind of limit is held up to its bound, and not beyond. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdio.h>

#include <cmocka.h>

#include "chaos/live/counted.h"

#define EU 0
#define US 1
#define JANUARY_15 (INT64_C(1705276800) * HR_NS_PER_S)
#define FEBRUARY_1 (INT64_C(1706745600) * HR_NS_PER_S)
#define LOOSE ", scope: global, cap: loose"
#define STRICT ", scope: global, cap: strict"

static struct hr_limits_file *limits;
static struct hr_key_space *space;
static struct hr_counted *counted;
static struct hr_counted_result result;
static struct hr_wall start;

static int tear_down(void **state)
{
    (void)state;
    hr_counted_free(counted);
    hr_key_space_free(space);
    hr_limits_file_free(limits);
    counted = NULL;
    space = NULL;
    limits = NULL;
    return 0;
}

/* One key of one limit, in two regions that are 100 ms apart. */
static void begin_with(const char *limit, struct hr_excuses excuses)
{
    char text[256];
    struct hr_problem problem;
    (void)tear_down(NULL);
    (void)snprintf(text, sizeof(text), "limits: [{name: l, key: k, %s}]", limit);
    limits = hr_limits_file_parse(hr_span_of(text), "l.yaml", &problem);
    assert_non_null(limits);
    space = hr_key_space_of_customers(limits, 1, 1, &problem);
    assert_non_null(space);
    const struct hr_counted_config config = {space, 2, {"eu", "us"}, 100 * HR_NS_PER_MS, excuses};
    counted = hr_counted_new(&config, &result);
    assert_non_null(counted);
    start.ns = JANUARY_15;
}

static void begin(const char *limit)
{
    begin_with(limit, (struct hr_excuses){0});
}

struct reply {
    uint32_t region;
    hr_ns at_ms, took_ms;
    bool allowed, degraded;
    uint64_t remaining;
};

static void note(struct reply reply)
{
    static struct hr_response_decision told;
    told = (struct hr_response_decision){.allowed = reply.allowed, .degraded = reply.degraded, .row_count = 1};
    told.rows[0] = (struct hr_response_row){.name = HR_SPAN("l"), .remaining = reply.remaining};
    const struct hr_counted_answer answer = {reply.region, 0, (reply.at_ms - reply.took_ms) * HR_NS_PER_MS,
                                             reply.at_ms * HR_NS_PER_MS, start};
    hr_counted_note(counted, &answer, &told);
}

static void admit(struct reply reply, uint32_t times)
{
    reply.allowed = true;
    for (uint32_t i = 0; i < times; i++) {
        note(reply);
    }
}

static bool is_missed(struct reply reply)
{
    uint64_t before = result.misses;
    note(reply);
    return result.misses > before;
}

static void a_loose_quota_is_known_elsewhere_first_nearly_and_then_wholly(void **state)
{
    (void)state;
    begin("quota: 800/month" LOOSE);
    admit((struct reply){EU, .at_ms = 0}, 800);
    assert_false(is_missed((struct reply){US, 2699, .remaining = 800}));
    assert_false(is_missed((struct reply){US, 2700, .remaining = 100}));
    assert_true(is_missed((struct reply){US, 2700, .remaining = 101}));
    assert_string_equal(result.example, "at 2 s, us had room for 101 of l, but at most 100 were left");
    assert_false(is_missed((struct reply){US, 7699, .allowed = true}));
    assert_true(is_missed((struct reply){US, 7700, .allowed = true}));
    assert_int_equal(result.judged, 805);
}

static void a_reopened_quota_shows_although_it_is_far_from_exhausted(void **state)
{
    static const char *const kinds[] = {"quota: 1M/month", "quota: 1M/month" LOOSE};
    (void)state;
    for (size_t i = 0; i < 2; i++) {
        begin(kinds[i]);
        admit((struct reply){US, .at_ms = 0}, 3);
        assert_false(is_missed((struct reply){US, 10000, .remaining = 999997}));
        assert_true(is_missed((struct reply){US, 10000, .remaining = 999998}));
    }
}

static void recent_usage_of_a_region_does_not_hide_what_it_lacks_of_another(void **state)
{
    (void)state;
    begin("quota: 1M/month" LOOSE);
    admit((struct reply){EU, .at_ms = 0}, 1);
    admit((struct reply){US, .at_ms = 9000}, 9);
    assert_false(is_missed((struct reply){US, 10000, .remaining = 999990}));
    assert_true(is_missed((struct reply){US, 10000, .remaining = 999991}));
}

static void late_usage_of_an_ended_period_does_not_count_in_the_next(void **state)
{
    static const char *const kinds[] = {"quota: 5/month" LOOSE, "algorithm: sliding_window, rate: 5/m" LOOSE};
    (void)state;
    for (size_t i = 0; i < 2; i++) {
        begin(kinds[i]);
        start.ns = FEBRUARY_1 - HR_NS_PER_S;
        admit((struct reply){EU, .at_ms = 500}, 5);
        admit((struct reply){US, .at_ms = 1500}, 1);
        note((struct reply){US, .at_ms = 2500});
        assert_false(is_missed((struct reply){US, 20000, .remaining = 4}));
        assert_true(is_missed((struct reply){US, 20000, .remaining = 5}));
    }
}

static void a_quota_reopens_when_its_period_truly_ends(void **state)
{
    (void)state;
    begin("quota: 5/month");
    start.ns = FEBRUARY_1 - 10 * HR_NS_PER_S;
    admit((struct reply){US, .at_ms = 0}, 5);
    assert_true(is_missed((struct reply){US, 9900, .remaining = 5}));
    assert_false(is_missed((struct reply){US, 9990, .remaining = 5}));
    admit((struct reply){US, 10010, .took_ms = 200}, 5);
    assert_false(is_missed((struct reply){US, .at_ms = 20000}));
}

static void a_regional_limit_is_counted_for_each_region(void **state)
{
    (void)state;
    begin("rate: 5/h");
    admit((struct reply){EU, .at_ms = 0}, 5);
    admit((struct reply){US, .at_ms = 1000}, 5);
    assert_false(is_missed((struct reply){US, .at_ms = 2000}));
    admit((struct reply){US, .at_ms = 2000}, 1);
    assert_true(is_missed((struct reply){US, .at_ms = 3000}));
}

static void a_strict_cap_is_not_exceeded_by_a_single_unit_beyond_its_slack(void **state)
{
    static const struct {
        const char *limit;
        uint32_t most;
    } rows[] = {{"quota: 100/month" STRICT, 100}, {"rate: 100/h, slack: 5%" STRICT, 105}};
    (void)state;
    for (size_t i = 0; i < 2; i++) {
        begin(rows[i].limit);
        admit((struct reply){EU, 0, .remaining = 100}, 50);
        admit((struct reply){US, 0, .remaining = 100}, rows[i].most - 50 + 1);
        note((struct reply){US, .at_ms = 1000});
        assert_int_equal(result.misses, 1);
    }
}

static void a_loose_bucket_may_burst_everywhere_but_not_keep_twice_its_rate(void **state)
{
    (void)state;
    begin("rate: 100/s" LOOSE);
    admit((struct reply){EU, .at_ms = 0}, 100);
    admit((struct reply){US, .at_ms = 0}, 100);
    for (hr_ns at_ms = 2000; at_ms < 20000; at_ms += 10) {
        assert_false(is_missed((struct reply){EU, at_ms, .allowed = true}));
    }
    for (hr_ns at_ms = 20000; at_ms < 28000; at_ms += 10) {
        admit((struct reply){EU, .at_ms = at_ms}, 1);
        admit((struct reply){US, .at_ms = at_ms}, 1);
    }
    assert_true(result.misses > 0);
}

static void slow_and_degraded_answers_are_skipped_and_counted(void **state)
{
    (void)state;
    begin("quota: 5/month");
    admit((struct reply){US, 300, .took_ms = 251}, 6);
    admit((struct reply){US, 300, .degraded = true}, 6);
    assert_false(is_missed((struct reply){US, 5000, .remaining = 5}));
    assert_int_equal(result.skipped, 12);
    assert_int_equal(result.judged, 1);
}

static void a_fault_that_cannot_be_masked_excuses_only_the_limits_that_it_affects(void **state)
{
    static const struct {
        const char *limit;
        struct hr_excuses excuses;
        bool is_judged;
    } rows[] = {
        {"quota: 5/month" LOOSE, {.has_split = true}, false},
        {"quota: 5/month" STRICT, {.has_split = true}, true},
        {"rate: 5/7h, algorithm: fixed_window" STRICT, {.has_lone_step = true}, false},
        {"rate: 5/7h, algorithm: fixed_window", {.has_lone_step = true}, true},
        {"quota: 5/month", {.has_split = true}, true},
        {"quota: 5/month", {.has_lone_step = true}, false},
        {"rate: 5/h", {.has_lone_step = true}, true},
    };
    (void)state;
    for (size_t i = 0; i < sizeof(rows) / sizeof(rows[0]); i++) {
        begin_with(rows[i].limit, rows[i].excuses);
        admit((struct reply){US, .at_ms = 0}, 6);
        note((struct reply){US, .at_ms = 10000});
        assert_int_equal(result.misses, rows[i].is_judged);
        assert_int_equal(result.judged, rows[i].is_judged ? 7 : 0);
    }
}

/* A region follows a step of up to 10 s at once. */
static void a_small_step_may_end_a_period_early_by_its_size(void **state)
{
    static const char *const kinds[] = {"quota: 5/hour" STRICT, "rate: 5/h, algorithm: fixed_window" STRICT};
    (void)state;
    for (size_t i = 0; i < 2; i++) {
        for (hr_ns early_ms = 4000; early_ms <= 6000; early_ms += 2000) {
            begin_with(kinds[i], (struct hr_excuses){.small_step = 5 * HR_NS_PER_S});
            admit((struct reply){EU, .at_ms = 10000}, 5);
            admit((struct reply){US, .at_ms = 3600000 - early_ms}, 1);
            note((struct reply){US, .at_ms = 3610000});
            assert_int_equal(result.misses, early_ms > 5000);
        }
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_loose_quota_is_known_elsewhere_first_nearly_and_then_wholly),
        cmocka_unit_test(a_reopened_quota_shows_although_it_is_far_from_exhausted),
        cmocka_unit_test(recent_usage_of_a_region_does_not_hide_what_it_lacks_of_another),
        cmocka_unit_test(late_usage_of_an_ended_period_does_not_count_in_the_next),
        cmocka_unit_test(a_quota_reopens_when_its_period_truly_ends),
        cmocka_unit_test(a_regional_limit_is_counted_for_each_region),
        cmocka_unit_test(a_strict_cap_is_not_exceeded_by_a_single_unit_beyond_its_slack),
        cmocka_unit_test(a_loose_bucket_may_burst_everywhere_but_not_keep_twice_its_rate),
        cmocka_unit_test(slow_and_degraded_answers_are_skipped_and_counted),
        cmocka_unit_test(a_fault_that_cannot_be_masked_excuses_only_the_limits_that_it_affects),
        cmocka_unit_test(a_small_step_may_end_a_period_early_by_its_size),
    };
    return cmocka_run_group_tests(tests, NULL, tear_down);
}
