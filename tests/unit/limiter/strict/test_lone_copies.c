/* A strict cap in one region: its copies are not shed, and it refuses after a failover without them. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdlib.h>

#include <cmocka.h>

#include "limiter/adjust/adjust.h"
#include "limiter/limiter_state.h"
#include "limiter/strict/lone_copies.h"
#include "tests/lib/limiter_fixture.h"
#include "tests/lib/marks_table.h"

static const struct hr_range everything = {0, UINT64_MAX};

static void open_with_cap(struct fixture *fixture, struct hr_rule rule)
{
    const struct fixture_limit limits[] = {
        {.name = "cap", .key = "user", .rule = rule, .scope = HR_SCOPE_GLOBAL, .cap = HR_CAP_STRICT},
        {.name = "regional", .key = "ip", .rule = rule},
    };
    fixture_open_ample(fixture);
    fixture_load(fixture, limits, COUNT(limits));
}

static uint32_t count_lone_arrivals(struct fixture *fixture)
{
    static struct hr_counter_snapshot counter;
    struct hr_lease_snapshot lease;
    struct hr_range_cursor cursor;
    enum hr_range_kind kind;
    uint32_t count = 0;
    hr_range_cursor_init(&cursor, everything);
    while ((kind = hr_limiter_range_next(fixture->limiter, &cursor, HR_RANGE_UPPER_BOUND, fixture->now, &counter,
                                         &lease)) != HR_RANGE_END) {
        const struct hr_arrival arrival = {.counter = kind == HR_RANGE_COUNTER ? &counter : NULL,
                                           .lease = kind == HR_RANGE_LEASE ? &lease : NULL};
        count += hr_lone_is_arrival(fixture->limiter, &arrival);
    }
    return count;
}

static const struct {
    enum hr_algorithm algorithm;
    int64_t counts_s; /* how long an admission at FIXTURE_START_S may count */
} caps[] = {
    {HR_TOKEN_BUCKET, 100}, {HR_FIXED_WINDOW, 200}, {HR_SLIDING_WINDOW, 200}, {HR_QUOTA, 6400}, {HR_CONCURRENCY, 100}};

static void shedding_keeps_only_the_counters_of_strict_caps(void **state)
{
    (void)state;
    for (size_t i = 0; i < COUNT(caps); i++) {
        struct fixture fixture;
        open_with_cap(&fixture, any_rule(caps[i].algorithm, 10));
        assert_true(hr_lone_is_in_use(fixture.limiter));
        assert_true(fixture_take(&fixture, "ip=a", 4));
        assert_false(hr_lone_is_in_range(fixture.limiter, everything));
        assert_true(fixture_take(&fixture, "user=a", 4));
        assert_true(hr_lone_is_in_range(fixture.limiter, everything));
        assert_int_equal(count_lone_arrivals(&fixture), 1);

        assert_true(hr_limiter_range_shed(fixture.limiter, everything, fixture.now));
        assert_int_equal(fixture_remaining(&fixture, "user=a", "cap"), 6);
        assert_int_equal(fixture_remaining(&fixture, "ip=a", "regional"), 10);
        fixture_close(&fixture);
    }
}

static void fail_over(struct fixture *fixture, bool has_copies)
{
    struct hr_estimates *estimates = hr_limiter_estimates(fixture->limiter);
    estimates->wall = fixture->now.wall;
    hr_estimates_set_unsettled(estimates, true, fixture->now.steady);
    for (uint32_t p = 0; p < HR_ESTIMATE_PARTITIONS; p++) {
        if (!has_copies) {
            hr_lone_mark_uncopied(fixture->limiter, p);
        }
        hr_estimates_open_failover(estimates, p, 1);
    }
}

static void a_cap_refuses_while_what_was_not_copied_may_count(void **state)
{
    (void)state;
    for (size_t i = 0; i < COUNT(caps); i++) {
        struct fixture fixture;
        struct hr_marks marks;
        void *memory = open_marks(&marks);
        open_with_cap(&fixture, any_rule(caps[i].algorithm, 10));
        hr_limiter_estimates(fixture.limiter)->marks = &marks;
        fail_over(&fixture, false);
        assert_int_equal(fixture_try(&fixture, "user=a", 1), HR_E_FULL);
        assert_true(fixture_take(&fixture, "ip=a", 1));

        fixture_pass(&fixture, SECONDS(caps[i].counts_s - 1));
        assert_int_equal(fixture_try(&fixture, "user=a", 1), HR_E_FULL);
        fixture_pass(&fixture, SECONDS(3));
        assert_true(fixture_take(&fixture, "user=a", 1));
        fixture_close(&fixture);
        free(memory);
    }
}

static void a_cap_admits_again_after_the_merge_and_in_a_later_failover(void **state)
{
    (void)state;
    struct fixture fixture;
    struct hr_marks marks;
    void *memory = open_marks(&marks);
    open_with_cap(&fixture, any_rule(HR_QUOTA, 10));
    hr_limiter_estimates(fixture.limiter)->marks = &marks;
    fail_over(&fixture, false);
    assert_int_equal(fixture_try(&fixture, "user=a", 1), HR_E_FULL);
    for (uint32_t p = 0; p < HR_ESTIMATE_PARTITIONS; p++) {
        hr_estimates_close_failover(hr_limiter_estimates(fixture.limiter), p);
    }
    assert_true(fixture_take(&fixture, "user=a", 1));

    for (int i = 0; i < 2; i++) { /* the second is mixed */
        fail_over(&fixture, true);
        assert_int_equal(fixture_try(&fixture, "user=b", 1), HR_OK);
    }
    fail_over(&fixture, false);
    assert_int_equal(fixture_try(&fixture, "user=c", 1), HR_E_FULL);
    fixture_close(&fixture);
    free(memory);
}

/* A customer's period may have begun just before the failover. */
static void a_cap_with_anchor_days_refuses_for_a_whole_period(void **state)
{
    (void)state;
    static const struct {
        enum hr_calendar_unit unit;
        int64_t days;
        bool ends;
    } rows[] = {{HR_ANCHORED_WEEK, 7, true}, {HR_ANCHORED_MONTH, 31, true}, {HR_LIFETIME, 1000, false}};
    for (size_t i = 0; i < COUNT(rows); i++) {
        struct fixture fixture;
        struct hr_marks marks;
        void *memory = open_marks(&marks);
        open_with_cap(&fixture, quota(10, rows[i].unit, NULL));
        hr_limiter_estimates(fixture.limiter)->marks = &marks;
        fail_over(&fixture, false);
        fixture_pass(&fixture, DAYS(rows[i].days));
        assert_int_equal(fixture_try(&fixture, "user=a", 1), HR_E_FULL);
        fixture_pass(&fixture, DAYS(2));
        assert_int_equal(fixture_try(&fixture, "user=a", 1), rows[i].ends ? HR_OK : HR_E_FULL);
        fixture_close(&fixture);
        free(memory);
    }
}

static void a_charge_is_counted_and_does_not_open_the_cap(void **state)
{
    (void)state;
    static const enum hr_algorithm algorithms[] = {HR_TOKEN_BUCKET, HR_QUOTA};
    for (size_t i = 0; i < COUNT(algorithms); i++) {
        struct fixture fixture;
        struct fixture_request charge;
        struct hr_marks marks;
        void *memory = open_marks(&marks);
        open_with_cap(&fixture, any_rule(algorithms[i], 10));
        hr_limiter_estimates(fixture.limiter)->marks = &marks;
        fail_over(&fixture, false);
        fixture_request("user=a", 3, &charge);
        assert_int_equal(hr_limiter_adjust(fixture.limiter, &charge.request,
                                           (struct hr_adjustment){.kind = HR_ADJUST_CHARGE}, fixture.now),
                         HR_OK);
        assert_int_equal(fixture_remaining(&fixture, "user=a", "cap"), 7);
        assert_int_equal(fixture_try(&fixture, "user=a", 1), HR_E_FULL);
        fixture_close(&fixture);
        free(memory);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(shedding_keeps_only_the_counters_of_strict_caps),
        cmocka_unit_test(a_cap_refuses_while_what_was_not_copied_may_count),
        cmocka_unit_test(a_cap_admits_again_after_the_merge_and_in_a_later_failover),
        cmocka_unit_test(a_cap_with_anchor_days_refuses_for_a_whole_period),
        cmocka_unit_test(a_charge_is_counted_and_does_not_open_the_cap),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
