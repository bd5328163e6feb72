/* Quotas per lifetime, and weeks with an anchor day, from a limits file to decisions. */
#include "limiter/adjust/adjust.h"
#include "limiter/adjust/reading.h"
#include "limiter/fallback/fallback.h"
#include "limiter/limiter_state.h"
#include "limiter/loose/usage.h"
#include "limiter/persist/merge.h"
#include "region/commit/holds.h"
#include "tests/lib/policy_fixture.h"

#define LIMIT(keys) "limits:\n- {name: a, key: org, " keys "}\n"
#define CREDITS "quota: 0/lifetime, amount: {from: n}"
#define LOOSE ", scope: global, cap: loose"
#define DAYS(n) SECONDS((n) * HR_S_PER_DAY)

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

static void adjust(struct policy_node *at, enum hr_adjust_kind kind, const char *attributes, uint64_t cost,
                   uint64_t age_ms)
{
    struct hr_request request = request_of(attributes, cost);
    request.age_ms = age_ms;
    assert_int_equal(hr_limiter_adjust(at->limiter, &request, (struct hr_adjustment){.kind = kind}, now), HR_OK);
}

static uint64_t used(struct policy_node *at, const char *attributes)
{
    const struct hr_request request = request_of(attributes, 0);
    assert_int_equal(hr_limiter_read(at->limiter, &request, now, &decision), HR_OK);
    return decision.rows[0].used;
}

/* After a flush, since the store must hear of a counter that is dropped. */
static uint32_t counters_after_sweep(struct policy_node *at)
{
    struct hr_counter_snapshot snapshot;
    while (hr_limiter_next_changed(at->limiter, now, &snapshot)) {
    }
    sweep(at);
    return at->limiter->table.count;
}

static void assert_never(struct policy_node *at, const char *attributes)
{
    assert_false(take(at, attributes, 1));
    assert_int_equal(decision.retry_after_ms, HR_NEVER_MS);
    assert_int_equal(decision.rows[0].reset_after_ms, HR_NEVER_MS);
}

/* --- lifetimes --- */

static void a_spent_lifetime_stays_spent_until_the_last_instant(void **state)
{
    (void)state;
    static const char *const files[] = {LIMIT("quota: 10/lifetime"), LIMIT("quota: 10 per LifeTime, jitter: 50%"),
                                        LIMIT(CREDITS),
                                        LIMIT("quota: 0/lifetime, overrides: [{when: {n: 10}, quota: 10/lifetime}]")};
    for (size_t i = 0; i < sizeof(files) / sizeof(files[0]); i++) {
        open_node(&node, files[i]);
        assert_true(take(&node, "org=a n=10", 10));
        assert_int_equal(decision.rows[0].reset_after_ms, HR_NEVER_MS);
        assert_never(&node, "org=a n=10");
        restart(&node, DAYS(4000));
        hand_over(&node);
        now.steady = now.wall.ns = HR_TIME_NS_MAX;
        assert_int_equal(counters_after_sweep(&node), 1);
        assert_never(&node, "org=a n=10");
        assert_int_equal(used(&node, "org=a n=10"), 10);
        assert_int_equal(decision.rows[0].reset_after_ms, HR_NEVER_MS);
        close_node(&node);
    }
}

static void charges_and_old_refunds_count_without_an_amount(void **state)
{
    (void)state;
    open_node(&node, LIMIT(CREDITS));
    assert_never(&node, "org=a");
    adjust(&node, HR_ADJUST_CHARGE, "org=a", 30, 0);
    assert_never(&node, "org=a n=30");
    pass(DAYS(1000));
    adjust(&node, HR_ADJUST_REFUND, "org=a", 10, 1000 * DAY_MS);
    assert_int_equal(remaining(&node, "org=a n=100"), 80);
}

static void the_count_outlasts_changes_of_the_limit(void **state)
{
    (void)state;
    open_node(&node, LIMIT("quota: 10/month"));
    assert_true(take(&node, "org=a", 4));
    load(&node, LIMIT("quota: 10/lifetime"));
    pass(DAYS(100));
    assert_true(take(&node, "org=a", 3));
    load(&node, "limits:\n- {name: typo, key: org, quota: 10/lifetime}\n");
    sweep(&node);
    hand_over(&node);
    pass(DAYS(1000));
    sweep(&node);
    load(&node, LIMIT("quota: 10/lifetime"));
    assert_int_equal(remaining(&node, "org=a"), 3);
    load(&node, LIMIT("quota: 10/month"));
    assert_int_equal(remaining(&node, "org=a"), 3);
    pass(DAYS(31));
    assert_int_equal(remaining(&node, "org=a"), 10);
}

static void reset_frees_the_counter_once_no_merge_can_come(void **state)
{
    (void)state;
    open_node(&node, LIMIT(CREDITS));
    assert_true(take(&node, "org=a n=10", 10));
    hr_merge_note_failover(node.limiter, hr_table_find(&node.limiter->table, decision.rows[0].counter));
    adjust(&node, HR_ADJUST_RESET, "org=a", 0, 0);
    hr_estimates_set_unsettled(&node.limiter->estimates, true, now.steady);
    assert_int_equal(counters_after_sweep(&node), 1);
    hr_estimates_set_unsettled(&node.limiter->estimates, false, now.steady);
    assert_int_equal(counters_after_sweep(&node), 0);
    assert_int_equal(remaining(&node, "org=a n=10"), 10);
}

static void reset_frees_a_loose_counter_once_all_regions_have_it(void **state)
{
    (void)state;
    open_regions(regions, LIMIT(CREDITS LOOSE));
    assert_true(take(&regions[0], "org=a n=10", 6) && take(&regions[1], "org=a n=10", 4));
    exchange(regions);
    assert_never(&regions[0], "org=a n=10");
    adjust(&regions[0], HR_ADJUST_RESET, "org=a", 0, 0);
    pass(DAYS(1));
    assert_int_equal(counters_after_sweep(&regions[0]), 1); /* the other region has not heard */
    exchange(regions);
    hr_usage_pool_of(regions[0].limiter)->side.silent = 1 << 1;
    assert_int_equal(counters_after_sweep(&regions[0]), 1);
    hr_usage_pool_of(regions[0].limiter)->side.silent = 0;
    assert_int_equal(counters_after_sweep(&regions[0]) + counters_after_sweep(&regions[1]), 0);
    assert_true(take(&regions[1], "org=a n=10", 3));
    exchange(regions);
    assert_int_equal(remaining(&regions[0], "org=a n=10"), 7);

    adjust(&regions[1], HR_ADJUST_RESET, "org=a", 0, 0);
    exchange(regions);
    pass(SECONDS((int64_t)HR_USAGE_RESET_KEPT_S - 1));
    assert_int_equal(counters_after_sweep(&regions[0]) + counters_after_sweep(&regions[1]), 2);
}

static void a_denial_for_presumed_usage_is_not_final(void **state)
{
    (void)state;
    open_regions(regions, LIMIT(CREDITS LOOSE));
    hr_usage_pool_of(regions[0].limiter)->side = (struct hr_usage_side){1, 1, 1, 1 << 1};
    assert_true(take(&regions[0], "org=a n=10", 5));
    assert_false(take(&regions[0], "org=a n=10", 5));
    assert_in_range(decision.retry_after_ms, 1, 2000);
    assert_false(take(&regions[0], "org=a n=10", 6));
    assert_int_equal(decision.retry_after_ms, HR_NEVER_MS);
}

static void a_denial_waits_for_holds_that_may_abort(void **state)
{
    (void)state;
    open_node(&node, LIMIT(CREDITS));
    assert_true(take(&node, "org=a n=10", 10));
    assert_never(&node, "org=a n=10");
    assert_false(hr_holds_never_fits(&decision));
}

static void a_spent_allowance_of_the_fallback_is_not_final(void **state)
{
    (void)state;
    static struct hr_touches touches;
    struct hr_fallback_result result;
    open_node(&node, LIMIT(CREDITS));
    const struct hr_request request = request_of("org=a n=1000", 500);
    assert_int_equal(hr_limiter_touches(node.limiter, &request, &touches), HR_OK);
    for (int i = 0; i < 4; i++) { /* two outages */
        pass(i == 2 ? DAYS(31) : 0);
        assert_int_equal(hr_limiter_take_fallback(node.limiter, &request, hr_touch_counter(&touches.at[0]),
                                                  (struct hr_fallback_view){true, 3, 3, 1}, now, &result),
                         HR_OK);
        assert_int_equal(result.row.retry_after_ms, i % 2 == 0 ? 0 : HR_FALLBACK_RETRY_MS);
        assert_int_equal(result.row.reset_after_ms, HR_NEVER_MS);
    }
}

/* --- weekdays. The tests begin on a Tuesday --- */

static void a_week_begins_on_its_weekday(void **state)
{
    (void)state;
    static const struct {
        const char *file, *attributes;
        int64_t days_left;
    } rows[] = {
        {LIMIT("quota: 2/week, anchor_day: Monday"), "org=a", 6},
        {LIMIT("quota: 2/week, anchor_day: tue"), "org=a", 7},
        {LIMIT("quota: 2/week, anchor_day: 3"), "org=a", 1},
        {LIMIT("quota: 2/week, anchor_day: {from: d}"), "org=a", 6},
        {LIMIT("quota: 2/week, anchor_day: {from: d, default: SUN}"), "org=a", 5},
        {LIMIT("quota: 2/week, anchor_day: {from: d, default: 7}"), "org=a d=THURSDAY", 2},
        {LIMIT("quota: 2/week, anchor_day: {from: d}"), "org=a d=5", 3},
        {LIMIT("quota: 2/week, anchor_day: {from: d}"), "org=a d=Sat", 4},
    };
    for (size_t i = 0; i < sizeof(rows) / sizeof(rows[0]); i++) {
        open_node(&node, rows[i].file);
        for (int week = 0; week < 6; week++) {
            const int64_t days = week == 0 ? rows[i].days_left : 7;
            assert_true(take(&node, rows[i].attributes, 2));
            assert_int_equal(decision.rows[0].reset_after_ms, days * DAY_MS);
            restart(&node, DAYS(days) - 1);
            assert_false(take(&node, rows[i].attributes, 1));
            pass(1);
        }
        close_node(&node);
    }
}

static void a_weekday_follows_the_zone_and_keeps_the_last_week(void **state)
{
    (void)state;
    open_node(&node, LIMIT("quota: 9/week, anchor_day: wed, time_zone: Europe/Berlin, keep_previous: true"));
    go_to(2026, 3, 25);
    assert_true(take(&node, "org=a", 4));
    assert_int_equal(decision.rows[0].reset_after_ms, 7 * DAY_MS - INT64_C(2) * 3600 * 1000); /* summer time begins */
    pass(DAYS(13));
    assert_true(used(&node, "org=a") == 0 && decision.rows[0].previous == 4);
    pass(DAYS(1));
    assert_true(used(&node, "org=a") == 0 && decision.rows[0].previous == 0);
}

static void a_new_weekday_keeps_the_count_in_all_regions(void **state)
{
    (void)state;
    open_regions(regions, LIMIT("quota: 9/week, anchor_day: {from: d}" LOOSE));
    assert_true(take(&regions[0], "org=a d=sat", 4));
    exchange(regions);
    assert_true(take(&regions[1], "org=a d=thu", 1));
    exchange(regions);
    assert_int_equal(remaining(&regions[0], "org=a"), 4);
    assert_int_equal(decision.rows[0].reset_after_ms, 2 * DAY_MS);
    const struct hr_request request = request_of("org=a d=8", 1);
    assert_int_equal(ask(&regions[0], &request), HR_E_INVALID);
    assert_non_null(strstr(hr_limiter_fault(regions[0].limiter), "is not a weekday"));
}

static void a_file_that_cannot_work_says_why(void **state)
{
    (void)state;
    static const char *const rows[][2] = {
        {LIMIT("rate: 5/lifetime"), "never ends, so it makes no rate; write quota: 5/lifetime"},
        {LIMIT("quota: 5/lifetime, scope: global"), "needs \"cap: loose\""},
        {LIMIT(CREDITS ", scope: global"), "needs \"cap: loose\""},
        {LIMIT(CREDITS ", time_zone: UTC"), "takes no time_zone: its one period never ends"},
        {LIMIT(CREDITS ", keep_previous: true"), "takes no keep_previous: its one period never ends"},
        {LIMIT(CREDITS ", anchor_day: 3"), "anchor_day needs a quota per month or per week"},
        {LIMIT(CREDITS ", durability: memory"), "a restart would give back all"},
        {LIMIT(CREDITS ", overrides: [{when: {p: x}, quota: 5/month}]"), "must have the limit's period"},
        {LIMIT("quota: 5/week, anchor_day: 8"), "must be a weekday, such as friday, fri or 5, not \"8\""},
        {LIMIT("quota: 5/week, anchor_day: {from: d, default: fr}"), "must be a weekday"},
        {LIMIT("quota: 5/month, anchor_day: friday"), "anchor_day must be"},
        {LIMIT("quota: 5/week, anchor_day: friday, scope: global"), "anchor_day"},
    };
    for (size_t i = 0; i < sizeof(rows) / sizeof(rows[0]); i++) {
        struct hr_problem problem;
        assert_null(hr_limits_file_parse(hr_span_of(rows[i][0]), "limits.yaml", &problem));
        if (strstr(problem.what, rows[i][1]) == NULL || strstr(problem.where, "limits.yaml:2:") == NULL) {
            fail_msg("%s%s", rows[i][0], problem.what);
        }
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_spent_lifetime_stays_spent_until_the_last_instant),
        cmocka_unit_test_teardown(charges_and_old_refunds_count_without_an_amount, close_one),
        cmocka_unit_test_teardown(the_count_outlasts_changes_of_the_limit, close_one),
        cmocka_unit_test_teardown(reset_frees_the_counter_once_no_merge_can_come, close_one),
        cmocka_unit_test_teardown(reset_frees_a_loose_counter_once_all_regions_have_it, close_two),
        cmocka_unit_test_teardown(a_denial_for_presumed_usage_is_not_final, close_two),
        cmocka_unit_test_teardown(a_denial_waits_for_holds_that_may_abort, close_one),
        cmocka_unit_test_teardown(a_spent_allowance_of_the_fallback_is_not_final, close_one),
        cmocka_unit_test(a_week_begins_on_its_weekday),
        cmocka_unit_test_teardown(a_weekday_follows_the_zone_and_keeps_the_last_week, close_one),
        cmocka_unit_test_teardown(a_new_weekday_keeps_the_count_in_all_regions, close_two),
        cmocka_unit_test(a_file_that_cannot_work_says_why),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
