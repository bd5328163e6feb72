/* A reserved quota that denies when unavailable may lose no unit. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "chaos/check/reserved.h"

#define DAY_NS (86400 * HR_NS_PER_S)
#define COVERED "limits: [{name: q, quota: 10/day, durability: reserved, on_unavailable: deny}]"

static struct hr_limits_file *limits;
static struct hr_key_space *space;
static struct hr_checker *checker;
static struct hr_reserved_checker *reserved;
static struct hr_bounds_query query;

static int set_up(void **state)
{
    struct hr_problem problem;
    limits = hr_limits_file_parse(hr_span_of(*state), "text", &problem);
    assert_non_null(limits);
    space = hr_key_space_of_customers(limits, 1, 1, &problem);
    assert_non_null(space);
    checker = hr_checker_new(&(struct hr_checker_config){.universe = space, .domains = 1});
    reserved = hr_reserved_new(&(struct hr_reserved_config){space, checker, 2, 100 * DAY_NS});
    query = (struct hr_bounds_query){.shape = space->shapes, .sent = DAY_NS / 2, .at = DAY_NS / 2};
    return 0;
}

static int tear_down(void **state)
{
    (void)state;
    hr_reserved_free(reserved);
    hr_checker_free(checker);
    hr_key_space_free(space);
    hr_limits_file_free(limits);
    return 0;
}

static const struct hr_verdict *verdict(void)
{
    return &hr_checker_verdicts(checker)[HR_CHECK_SPENT];
}

static bool admits(uint32_t count)
{
    uint64_t before = verdict()->violated;
    for (uint32_t i = 0; i < count; i++) {
        hr_reserved_admit(reserved, &query, HR_NS_PER_S);
    }
    return verdict()->violated == before;
}

static bool shows(uint64_t used)
{
    uint64_t before = verdict()->violated;
    hr_reserved_judge_usage(reserved, &query, query.shape->touches, used, HR_NS_PER_S);
    return verdict()->violated == before;
}

static void adjust(enum hr_adjust_kind kind)
{
    struct hr_bounds_query adjustment = query;
    adjustment.adjusts = kind;
    hr_reserved_adjust(reserved, &adjustment);
}

static void one_unit_beyond_the_limit_or_missing_from_usage_is_a_violation(void **state)
{
    (void)state;
    assert_true(admits(10));
    assert_true(shows(11));
    assert_true(shows(10));
    assert_false(shows(9));
    assert_false(admits(1));
    assert_int_equal(verdict()->skipped, 0);
}

static void a_repeated_admission_and_a_charge_change_nothing_and_a_refund_frees_its_units(void **state)
{
    (void)state;
    assert_true(admits(10));
    query.was_admitted = true;
    assert_true(admits(1));
    query.was_admitted = false;
    adjust(HR_ADJUST_CHARGE);
    adjust(HR_ADJUST_REFUND);
    assert_true(shows(9));
    assert_false(shows(8));
    assert_true(admits(1));
    assert_false(admits(1));
}

static void each_region_and_period_has_its_own_count(void **state)
{
    (void)state;
    assert_true(admits(10));
    query.region = 1;
    assert_true(admits(10));
    query.sent = query.at = DAY_NS + HR_NS_PER_S / 2; /* may belong to either day */
    assert_true(admits(1));
    assert_int_equal(verdict()->skipped, 1);
    query.sent = query.at = DAY_NS + 2 * HR_NS_PER_S;
    assert_true(admits(10));
    assert_false(admits(1));
}

static void an_excused_region_and_a_counter_that_was_reset_count_as_skipped(void **state)
{
    (void)state;
    hr_reserved_excuse(reserved, 0, HR_EXCUSE_LOST_STORE);
    hr_reserved_excuse(reserved, 0, HR_EXCUSE_NONE);
    assert_true(admits(11));
    query.region = 1;
    assert_false(admits(11));
    adjust(HR_ADJUST_RESET);
    assert_true(shows(0));
    assert_int_equal(verdict()->skipped, 12);
    assert_int_equal(hr_checker_excused(checker)[HR_EXCUSE_LOST_STORE].skipped, 11);
    assert_int_equal(hr_checker_excused(checker)[HR_EXCUSE_CREDIT].skipped, 1);
}

static void another_limit_is_not_checked(void **state)
{
    (void)state;
    assert_true(admits(11));
    assert_int_equal(verdict()->checked + verdict()->skipped, 0);
}

#define TEST(test, text) cmocka_unit_test_prestate_setup_teardown(test, set_up, tear_down, (char[]){text})

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(one_unit_beyond_the_limit_or_missing_from_usage_is_a_violation, COVERED),
        TEST(a_repeated_admission_and_a_charge_change_nothing_and_a_refund_frees_its_units, COVERED),
        TEST(each_region_and_period_has_its_own_count, COVERED),
        TEST(an_excused_region_and_a_counter_that_was_reset_count_as_skipped, COVERED),
        TEST(another_limit_is_not_checked, "limits: [{name: q, quota: 10/day, durability: reserved}]"),
        TEST(another_limit_is_not_checked, "limits: [{name: q, quota: 10/day, on_unavailable: deny}]"),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
