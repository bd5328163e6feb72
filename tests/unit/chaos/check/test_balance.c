/* The exact account of quotas accepts what the charges allow, and not one unit more or less. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "chaos/check/balance.h"

#define REGIONAL "limits: [{name: q, quota: 100/day}]"
#define LOOSE "limits: [{name: q, quota: 100/day, scope: global, cap: loose}]"
#define STRICT "limits: [{name: q, quota: 100/day, scope: global}]"
#define BOTH "limits: [{name: q, quota: 100/day, scope: global}, {name: r, quota: 10/day}]"

static struct hr_limits_file *limits;
static struct hr_key_space *space;
static struct hr_checker *checker;
static struct hr_balance *balance;
static struct hr_balance_doubts doubts;
static hr_ns now;

static int set_up(void **state)
{
    struct hr_problem problem;
    limits = hr_limits_file_parse(hr_span_of(*state), "text", &problem);
    assert_non_null(limits);
    space = hr_key_space_of_customers(limits, 1, 1, &problem);
    assert_non_null(space);
    checker = hr_checker_new(&(struct hr_checker_config){.universe = space, .domains = 1});
    balance = hr_balance_new(&(struct hr_balance_config){space, checker, 2, 100, 200});
    doubts = (struct hr_balance_doubts){0};
    now = HR_NS_PER_S;
    return 0;
}

static int tear_down(void **state)
{
    (void)state;
    hr_balance_free(balance);
    hr_checker_free(checker);
    hr_key_space_free(space);
    hr_limits_file_free(limits);
    return 0;
}

static uint64_t violations(void)
{
    uint64_t count = 0;
    for (enum hr_check check = 0; check < HR_CHECK_COUNT; check++) {
        count += hr_checker_verdicts(checker)[check].violated;
    }
    return count;
}

static bool accepts(uint32_t region, bool allowed, uint32_t count)
{
    const struct hr_bounds_query query = {.region = region, .shape = space->shapes, .sent = now, .at = now};
    const struct hr_response_decision decision = {
        .allowed = allowed, .decided_by = HR_SPAN("q"), .retry_after_ms = 3600000};
    uint64_t before = violations();
    for (uint32_t i = 0; i < count; i++) {
        hr_balance_note(balance, HR_LOOSE_SENT, &query, NULL, doubts);
        hr_balance_note(balance, HR_LOOSE_DECIDED, &query, &decision, doubts);
    }
    return violations() == before;
}

static void peek(uint32_t region, uint64_t left, bool is_joint)
{
    const struct hr_bounds_query query = {
        .region = region, .shape = space->shapes, .sent = now, .at = now, .is_joint = is_joint};
    const struct hr_response_decision decision = {.row_count = 1, .rows = {{.name = HR_SPAN("q"), .remaining = left}}};
    hr_balance_note(balance, HR_LOOSE_PEEKED, &query, &decision, doubts);
}

static bool accepts_left(uint64_t first, uint64_t second)
{
    uint64_t before = violations();
    assert_true(hr_balance_expect_peek(balance, space->shapes));
    peek(0, first, true);
    peek(1, second, true);
    assert_int_equal(hr_balance_end_audit(balance, 3, true, now), 1);
    return violations() == before;
}

static void each_region_has_its_own_regional_quota(void **state)
{
    (void)state;
    assert_true(accepts(0, true, 99));
    assert_true(accepts_left(1, 100));
    assert_false(accepts_left(2, 100));
    assert_false(accepts_left(1, 99));
    assert_false(accepts(0, false, 1));
    assert_true(accepts(0, true, 1));
    assert_true(accepts(0, false, 1));
    assert_false(accepts(0, true, 1));
}

static void requests_under_a_file_without_the_quota_may_count_or_not(void **state)
{
    (void)state;
    assert_true(accepts(0, true, 50));
    doubts.lacked_limit = true;
    assert_true(accepts(0, true, 10));
    assert_true(accepts_left(50, 100));
    assert_true(accepts_left(40, 100));
    assert_false(accepts_left(51, 100));
    assert_false(accepts_left(39, 100));
}

static void every_region_counts_all_usage_of_a_loose_quota(void **state)
{
    (void)state;
    assert_true(accepts(0, true, 30));
    assert_true(accepts(1, true, 20));
    assert_true(accepts_left(50, 50));
    assert_false(accepts_left(50, 51));
    assert_false(accepts_left(49, 50));
    assert_false(accepts(1, false, 1));
    doubts.were_apart = true;
    assert_true(accepts(1, false, 1));
}

static void the_shares_of_a_strict_quota_add_up(void **state)
{
    (void)state;
    assert_true(accepts(0, true, 30));
    assert_true(accepts(1, true, 20));
    assert_false(accepts_left(10, 39));
    assert_true(accepts_left(10, 40));
    assert_false(accepts_left(11, 40));
    assert_true(accepts(0, false, 1)); /* a loan may follow */
    now += 2 * HR_NS_PER_S;
    assert_false(accepts(0, false, 1));
    assert_true(accepts(0, true, 50));
    assert_false(accepts(1, true, 1));
}

static void the_wait_of_a_spent_quota_is_not_taken_for_that_of_a_strict_one(void **state)
{
    (void)state;
    assert_true(accepts(0, true, 10));
    assert_true(accepts(1, true, 9));
    assert_true(accepts(0, false, 1));
    assert_true(accepts(1, false, 1));
    now += 7 * HR_NS_PER_S; /* what the denials held is given back */
    assert_true(accepts(0, false, 1));
    assert_false(accepts(1, false, 1));
}

static void a_loan_during_an_audit_counts_once(void **state)
{
    (void)state;
    assert_true(accepts(0, true, 50));
    assert_true(hr_balance_expect_peek(balance, space->shapes));
    peek(0, 0, true);
    peek(1, 50, true);
    now += HR_NS_PER_S / 2;
    peek(0, 10, false);
    assert_int_equal(hr_balance_end_audit(balance, 3, true, now), 1);
    assert_int_equal(violations(), 0);
}

/* Region 1 had a base share of 50, and has spent 4 of the 10 units that it borrowed. */
static void a_loan_in_use_may_be_lost_with_its_region(void **state)
{
    (void)state;
    assert_true(accepts(1, true, 54));
    hr_balance_lose_region(balance, 1, HR_PPM / 2 - 1, now + 6 * HR_NS_PER_S);
    assert_false(accepts_left(40, 0));
    hr_balance_note_loan(balance, 0, 0, 1, 9);
    assert_false(accepts_left(40, 0));
    hr_balance_note_loan(balance, 0, 0, 1, 10);
    assert_true(accepts_left(40, 0));
}

static void an_idle_loan_must_have_been_repaid(void **state)
{
    (void)state;
    assert_true(accepts(1, false, 1));
    hr_balance_lose_region(balance, 1, HR_PPM / 2 - 1, now + 8 * HR_NS_PER_S);
    hr_balance_note_loan(balance, 0, 0, 1, 40);
    assert_false(accepts_left(99, 0));
    assert_true(accepts_left(100, 0));
}

static void an_idle_region_may_keep_as_much_as_it_has_spent(void **state)
{
    (void)state;
    assert_true(accepts(1, true, 20));
    hr_balance_lose_region(balance, 1, HR_PPM / 2 - 1, now + 8 * HR_NS_PER_S);
    hr_balance_note_loan(balance, 0, 0, 1, 40);
    assert_false(accepts_left(59, 0));
    assert_true(accepts_left(60, 0));
}

int main(void)
{
    static char regional[] = REGIONAL, loose[] = LOOSE, strict[] = STRICT, both[] = BOTH;
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_prestate_setup_teardown(each_region_has_its_own_regional_quota, set_up, tear_down, regional),
        cmocka_unit_test_prestate_setup_teardown(requests_under_a_file_without_the_quota_may_count_or_not, set_up,
                                                 tear_down, regional),
        cmocka_unit_test_prestate_setup_teardown(every_region_counts_all_usage_of_a_loose_quota, set_up, tear_down,
                                                 loose),
        cmocka_unit_test_prestate_setup_teardown(the_shares_of_a_strict_quota_add_up, set_up, tear_down, strict),
        cmocka_unit_test_prestate_setup_teardown(the_wait_of_a_spent_quota_is_not_taken_for_that_of_a_strict_one,
                                                 set_up, tear_down, both),
        cmocka_unit_test_prestate_setup_teardown(a_loan_during_an_audit_counts_once, set_up, tear_down, strict),
        cmocka_unit_test_prestate_setup_teardown(a_loan_in_use_may_be_lost_with_its_region, set_up, tear_down, strict),
        cmocka_unit_test_prestate_setup_teardown(an_idle_loan_must_have_been_repaid, set_up, tear_down, strict),
        cmocka_unit_test_prestate_setup_teardown(an_idle_region_may_keep_as_much_as_it_has_spent, set_up, tear_down,
                                                 strict),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
