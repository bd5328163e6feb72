#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "chaos/check/spending.h"

#define S HR_NS_PER_S

static const struct hr_id128 no_lease;

/* 10 per 10 s. */
static struct hr_rule rule_of(enum hr_algorithm algorithm)
{
    return (struct hr_rule){.algorithm = algorithm, .capacity = 10, .rate = 10, .period_ns = 10 * S, .ttl_ns = 10 * S};
}

static void add(struct hr_spending *spending, const struct hr_rule *rule, hr_ns at, uint64_t units)
{
    assert_true(hr_spending_add(spending, rule, at, units, no_lease));
}

/* 4 units at 102 s and 2 at 104 s, in either order. */
static void each_algorithm_forgets_in_its_own_way(void **state)
{
    static const hr_ns times[] = {104 * S, 110 * S - 1, 110 * S, 112 * S, 115 * S, 120 * S};
    static const struct {
        enum hr_algorithm algorithm;
        uint64_t spent[6];
    } cases[] = {
        {HR_FIXED_WINDOW, {6, 6, 0, 0, 0, 0}},
        {HR_SLIDING_WINDOW, {6, 6, 6, 5, 3, 0}},
        {HR_SLIDING_LOG, {6, 6, 6, 2, 0, 0}},
    };
    (void)state;
    for (size_t i = 0; i < 2 * sizeof(cases) / sizeof(cases[0]); i++) {
        const struct hr_rule rule = rule_of(cases[i / 2].algorithm);
        struct hr_spending spending = {0};
        add(&spending, &rule, i % 2 == 0 ? 102 * S : 104 * S, i % 2 == 0 ? 4 : 2);
        add(&spending, &rule, i % 2 == 0 ? 104 * S : 102 * S, i % 2 == 0 ? 2 : 4);
        for (size_t k = 0; k < 6; k++) {
            assert_int_equal(hr_spending_spent(&spending, &rule, times[k]), cases[i / 2].spent[k]);
        }
        hr_spending_clear(&spending);
    }
}

static void a_bucket_drains_and_is_rounded_up(void **state)
{
    const struct hr_rule rule = rule_of(HR_TOKEN_BUCKET);
    struct hr_spending spending = {0};
    (void)state;
    add(&spending, &rule, 100 * S, 5);
    assert_int_equal(hr_spending_spent(&spending, &rule, 101 * S - 1), 5);
    assert_int_equal(hr_spending_spent(&spending, &rule, 101 * S), 4);
    hr_spending_delay(&spending, &rule, 101 * S, 2 * S);
    assert_int_equal(hr_spending_spent(&spending, &rule, 103 * S), 4);
    hr_spending_owe_at_most(&spending, &rule, 103 * S, 2);
    assert_int_equal(hr_spending_spent(&spending, &rule, 104 * S), 1);
    hr_spending_owe_at_least(&spending, &rule, 104 * S, 7);
    assert_int_equal(hr_spending_spent(&spending, &rule, 104 * S), 7);
    assert_int_equal(hr_spending_spent(&spending, &rule, 111 * S), 0);
}

static void a_refund_takes_the_newest_units(void **state)
{
    const struct hr_rule rule = rule_of(HR_SLIDING_LOG);
    struct hr_spending spending = {0};
    (void)state;
    add(&spending, &rule, 100 * S, 4);
    add(&spending, &rule, 105 * S, 2);
    hr_spending_take(&spending, &rule, 106 * S, 3);
    assert_int_equal(hr_spending_spent(&spending, &rule, 106 * S), 3);
    assert_int_equal(hr_spending_spent(&spending, &rule, 110 * S), 0);
    hr_spending_clear(&spending);
}

static void a_lease_is_released_once(void **state)
{
    const struct hr_rule rule = rule_of(HR_CONCURRENCY);
    const struct hr_id128 lease = {1, 2};
    struct hr_spending spending = {0};
    (void)state;
    assert_true(hr_spending_add(&spending, &rule, 100 * S, 3, lease));
    assert_true(hr_spending_add(&spending, &rule, 100 * S, 1, (struct hr_id128){3, 4}));
    assert_int_equal(hr_spending_release(&spending, lease), 3);
    assert_int_equal(hr_spending_release(&spending, lease), 0);
    assert_int_equal(hr_spending_spent(&spending, &rule, 101 * S), 1);
    hr_spending_clear(&spending);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(each_algorithm_forgets_in_its_own_way),
        cmocka_unit_test(a_bucket_drains_and_is_rounded_up),
        cmocka_unit_test(a_refund_takes_the_newest_units),
        cmocka_unit_test(a_lease_is_released_once),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
