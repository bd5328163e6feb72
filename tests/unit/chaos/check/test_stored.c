/* What raises and lowers the floor of `stored-counts-kept`. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "chaos/check/stored.h"

#define DAY_NS (86400 * HR_NS_PER_S)

static struct hr_limits_file *limits;
static struct hr_key_space *space;
static struct hr_checker *checker;
static struct hr_stored_checker *stored;
static struct hr_bounds_query query;

static int set_up(void **state)
{
    struct hr_problem problem;
    limits = hr_limits_file_parse(hr_span_of(*state), "text", &problem);
    assert_non_null(limits);
    space = hr_key_space_of_customers(limits, 1, 1, &problem);
    assert_non_null(space);
    checker = hr_checker_new(&(struct hr_checker_config){.universe = space, .domains = 1});
    stored = hr_stored_new(&(struct hr_stored_config){space, checker, 2, 0, true, 100 * DAY_NS, HR_NS_PER_S, 0, false});
    query = (struct hr_bounds_query){.shape = space->shapes, .sent = DAY_NS / 2, .at = DAY_NS / 2};
    return 0;
}

static int tear_down(void **state)
{
    (void)state;
    hr_stored_free(stored);
    hr_checker_free(checker);
    hr_key_space_free(space);
    hr_limits_file_free(limits);
    return 0;
}

static const struct hr_verdict *verdict(void)
{
    return &hr_checker_verdicts(checker)[HR_CHECK_STORED];
}

static void spend(uint32_t units, bool stays_calm)
{
    for (uint32_t i = 0; i < units; i++) {
        hr_stored_admit(stored, &query);
    }
    hr_stored_end_round(stored, true);
    hr_stored_end_round(stored, stays_calm);
}

/* The floor, as the number of figures from 0 on that violate the invariant. */
static uint64_t least_usage(void)
{
    const uint64_t before = verdict()->violated;
    for (uint64_t used = 0; used <= 10; used++) {
        hr_stored_judge_usage(stored, &query, query.shape->touches, used);
    }
    return verdict()->violated - before;
}

static void peek(uint32_t region, struct hr_response_row row)
{
    static struct hr_response_decision decision = {.row_count = 1};
    row.name = HR_SPAN("q");
    decision.rows[0] = row;
    query.region = region;
    hr_stored_judge_peek(stored, &query, &decision);
}

static void each_calm_stretch_raises_the_floor_of_its_region(void **state)
{
    (void)state;
    spend(3, true);
    spend(4, false);
    spend(2, true);
    assert_int_equal(least_usage(), 5);
    query.region = 1;
    assert_int_equal(least_usage(), 0);
}

static void credits_lower_the_floor(void **state)
{
    (void)state;
    spend(3, true);
    query.adjusts = HR_ADJUST_REFUND;
    hr_stored_credit(stored, &query);
    assert_int_equal(least_usage(), 2);
    query.adjusts = HR_ADJUST_RESET;
    hr_stored_credit(stored, &query);
    assert_int_equal(least_usage(), 0);
}

static void a_period_that_has_ended_is_skipped(void **state)
{
    (void)state;
    spend(3, true);
    query.sent = query.at += DAY_NS;
    assert_int_equal(least_usage(), 0);
    assert_true(verdict()->skipped > 0);
    spend(2, true);
    assert_int_equal(least_usage(), 2);
}

static void every_region_must_know_all_of_a_loose_cap(void **state)
{
    (void)state;
    spend(3, true);
    peek(0, (struct hr_response_row){.remaining = 7});
    assert_int_equal(verdict()->violated, 0);
    peek(1, (struct hr_response_row){.remaining = 8});
    assert_int_equal(verdict()->violated, 1);
}

static void the_shares_of_a_strict_cap_are_added(void **state)
{
    (void)state;
    spend(3, true);
    peek(0, (struct hr_response_row){.region_remaining = 3});
    assert_int_equal(verdict()->checked, 0);
    peek(1, (struct hr_response_row){.region_remaining = 5});
    assert_int_equal(verdict()->violated, 1);
}

static void a_quota_in_memory_has_no_floor(void **state)
{
    (void)state;
    spend(3, true);
    assert_int_equal(least_usage(), 0);
}

#define TEST(test, fields)                                            \
    cmocka_unit_test_prestate_setup_teardown(test, set_up, tear_down, \
                                             (char[]){"limits: [{name: q, quota: 10/day" fields "}]"})

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(each_calm_stretch_raises_the_floor_of_its_region, ""),
        TEST(credits_lower_the_floor, ""),
        TEST(a_period_that_has_ended_is_skipped, ""),
        TEST(every_region_must_know_all_of_a_loose_cap, ", scope: global, cap: loose"),
        TEST(the_shares_of_a_strict_cap_are_added, ", scope: global"),
        TEST(a_quota_in_memory_has_no_floor, ", durability: memory"),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
