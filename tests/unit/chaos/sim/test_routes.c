#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "chaos/sim/state/routes.h"

static const char names[][HR_SIM_PLACE_BYTES_MAX] = {"eu-1", "eu-2", "eu-3", "us-1", "us-2", "us-3"};

static int set_up(void **state)
{
    static struct hr_routes routes;
    *state = &routes;
    return hr_routes_init(&routes, (struct hr_sim_shape){2, 3}, names, 10) == HR_OK ? 0 : -1;
}

static int tear_down(void **state)
{
    hr_routes_deinit(*state);
    return 0;
}

static void nobody_knows_who_decides_before_an_answer(void **state)
{
    assert_int_equal(hr_routes_find(*state, 0, 0), HR_ROUTE_NONE);
    assert_int_equal(hr_routes_find(*state, 1, 9), HR_ROUTE_NONE);
}

static void whoever_was_asked_the_node_that_decided_is_known(void **state)
{
    for (uint32_t asked = 0; asked < 6; asked++) {
        for (uint32_t node = asked / 3 * 3; node < asked / 3 * 3 + 3; node++) {
            hr_routes_learn(*state, asked, 7, hr_span_of(names[node]));
            assert_int_equal(hr_routes_find(*state, asked / 3, 7), node);
        }
    }
}

static void each_region_and_request_has_its_own(void **state)
{
    hr_routes_learn(*state, 4, 0, HR_SPAN("us-1"));
    hr_routes_learn(*state, 0, 0, HR_SPAN("eu-3"));
    hr_routes_learn(*state, 0, 9, HR_SPAN("eu-2"));
    assert_int_equal(hr_routes_find(*state, 0, 0), 2);
    assert_int_equal(hr_routes_find(*state, 0, 9), 1);
    assert_int_equal(hr_routes_find(*state, 1, 0), 3);
    assert_int_equal(hr_routes_find(*state, 1, 9), HR_ROUTE_NONE);
}

static void a_node_that_failed_is_forgotten_and_no_other(void **state)
{
    hr_routes_learn(*state, 0, 1, HR_SPAN("eu-1"));
    hr_routes_forget(*state, 1, 1);
    assert_int_equal(hr_routes_find(*state, 0, 1), 0);
    hr_routes_forget(*state, 0, 1);
    assert_int_equal(hr_routes_find(*state, 0, 1), HR_ROUTE_NONE);
}

static void a_name_of_another_region_teaches_nothing(void **state)
{
    hr_routes_learn(*state, 0, 2, HR_SPAN("eu-2"));
    hr_routes_learn(*state, 0, 2, HR_SPAN("us-1"));
    assert_int_equal(hr_routes_find(*state, 0, 2), 1);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(nobody_knows_who_decides_before_an_answer, set_up, tear_down),
        cmocka_unit_test_setup_teardown(whoever_was_asked_the_node_that_decided_is_known, set_up, tear_down),
        cmocka_unit_test_setup_teardown(each_region_and_request_has_its_own, set_up, tear_down),
        cmocka_unit_test_setup_teardown(a_node_that_failed_is_forgotten_and_no_other, set_up, tear_down),
        cmocka_unit_test_setup_teardown(a_name_of_another_region_teaches_nothing, set_up, tear_down),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
