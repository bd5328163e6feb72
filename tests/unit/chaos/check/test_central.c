#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "chaos/check/central.h"

static const struct hr_rule bucket = {
    .algorithm = HR_TOKEN_BUCKET, .capacity = 100, .rate = 1, .period_ns = HR_NS_PER_S};

static int set_up(void **state)
{
    *state = hr_central_new(2);
    return *state == NULL;
}

static int tear_down(void **state)
{
    hr_central_free(*state);
    return 0;
}

/* The cluster decides `count` requests of a customer at one instant. */
static void decide(void **state, uint32_t customer, uint32_t count, bool was_admitted, struct hr_comparison *comparison)
{
    const struct hr_central_touch touch = {.counter = customer, .rule = &bucket, .cost = 1};
    const struct hr_central_request request = {.touches = &touch, .touch_count = 1, .was_admitted = was_admitted};
    for (uint32_t i = 0; i < count; i++) {
        assert_int_equal(hr_central_compare(*state, &request, comparison), HR_OK);
        assert_int_equal(comparison->admitted + comparison->wrongly_denied,
                         comparison->central_admitted + comparison->wrongly_admitted);
    }
}

static void an_abuser_does_not_hide_another_customers_denials(void **state)
{
    struct hr_comparison comparison = {0};
    decide(state, 0, 33, true, &comparison);
    decide(state, 0, 47, false, &comparison);
    decide(state, 1, 300, true, &comparison);
    assert_int_equal(comparison.central_admitted, 180);
    assert_int_equal(comparison.wrongly_denied, 47);
    assert_int_equal(comparison.wrongly_admitted, 200);
}

static void differences_cancel_within_a_phase_only(void **state)
{
    struct hr_comparison first = {0}, second = {0};
    decide(state, 0, 10, false, &first);
    decide(state, 0, 97, true, &first);
    decide(state, 0, 3, true, &second);
    assert_int_equal(first.wrongly_denied, 3);
    assert_int_equal(first.wrongly_admitted, 0);
    assert_int_equal(first.denied_under_85, 10);
    assert_int_equal(second.wrongly_admitted, 3);
}

static void denials_are_wrong_up_to_the_limit(void **state)
{
    struct hr_comparison comparison = {0};
    decide(state, 0, 150, false, &comparison);
    assert_int_equal(comparison.wrongly_denied, 100);
    assert_int_equal(comparison.denied_under_85, 85);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(an_abuser_does_not_hide_another_customers_denials, set_up, tear_down),
        cmocka_unit_test_setup_teardown(differences_cancel_within_a_phase_only, set_up, tear_down),
        cmocka_unit_test_setup_teardown(denials_are_wrong_up_to_the_limit, set_up, tear_down),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
