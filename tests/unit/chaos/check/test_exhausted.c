/* In an overload, a counter that is spent may admit nothing. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "chaos/check/exhausted.h"

#define DAY_NS (86400 * HR_NS_PER_S)
#define QUOTA "limits: [{name: q, quota: 10/day}]"

static struct hr_limits_file *limits;
static struct hr_key_space *space;
static struct hr_checker *checker;
static struct hr_exhausted_checker *exhausted;
static struct hr_bounds_query query;

static int set_up(void **state)
{
    struct hr_problem problem;
    limits = hr_limits_file_parse(hr_span_of(*state), "text", &problem);
    assert_non_null(limits);
    space = hr_key_space_of_customers(limits, 1, 1, &problem);
    assert_non_null(space);
    checker = hr_checker_new(&(struct hr_checker_config){.universe = space, .domains = 1});
    exhausted = hr_exhausted_new(&(struct hr_exhausted_config){space, checker, 1, 100 * DAY_NS, HR_NS_PER_S});
    query = (struct hr_bounds_query){.shape = space->shapes};
    return 0;
}

static int tear_down(void **state)
{
    (void)state;
    hr_exhausted_free(exhausted);
    hr_checker_free(checker);
    hr_key_space_free(space);
    hr_limits_file_free(limits);
    return 0;
}

static const struct hr_verdict *verdict(void)
{
    return &hr_checker_verdicts(checker)[HR_CHECK_SPENT];
}

static void answer(hr_ns at_s, bool allowed, bool degraded)
{
    static struct hr_response_decision told;
    told.allowed = allowed;
    told.degraded = degraded;
    query.sent = query.at = at_s * HR_NS_PER_S;
    hr_exhausted_answer(exhausted, &query, &told, HR_NS_PER_S);
}

/* Admits ten units at 10 s, and denies one at 12 s. */
static void spend(bool degraded)
{
    for (uint32_t i = 0; i < 10; i++) {
        answer(10, true, degraded);
    }
    answer(12, false, false);
}

static void an_admission_by_a_spent_quota_is_a_violation_until_its_period_ends(void **state)
{
    (void)state;
    spend(false);
    answer(12, true, true); /* the copy may not show it yet */
    answer(14, false, true);
    assert_int_equal(verdict()->checked, 1);
    assert_int_equal(verdict()->violated, 0);
    answer(15, true, true);
    assert_int_equal(verdict()->violated, 1);
    answer(86400, true, false);
    answer(86410, true, false);
    assert_int_equal(verdict()->violated, 1);
    assert_int_equal(verdict()->skipped, 1);
}

static void a_bucket_may_admit_what_it_has_refilled(void **state)
{
    (void)state;
    spend(false);
    answer(300, true, true);
    answer(400, true, true);
    assert_int_equal(verdict()->violated, 1);
}

static void degraded_admissions_spend_nothing(void **state)
{
    (void)state;
    spend(true);
    answer(20, true, false);
    assert_int_equal(verdict()->violated, 0);
}

static void a_refunded_counter_is_skipped(void **state)
{
    (void)state;
    spend(false);
    hr_exhausted_adjust(exhausted, &(struct hr_bounds_query){.shape = query.shape, .adjusts = HR_ADJUST_REFUND});
    answer(20, true, false);
    assert_int_equal(verdict()->violated, 0);
    assert_int_equal(verdict()->skipped, 1);
}

#define TEST(name, text) cmocka_unit_test_prestate_setup_teardown(name, set_up, tear_down, (char[]){text})

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(an_admission_by_a_spent_quota_is_a_violation_until_its_period_ends, QUOTA),
        TEST(a_bucket_may_admit_what_it_has_refilled, "limits: [{name: r, rate: 10/h}]"),
        TEST(degraded_admissions_spend_nothing, QUOTA),
        TEST(a_refunded_counter_is_skipped, QUOTA),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
