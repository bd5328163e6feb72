#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <string.h>

#include <cmocka.h>

#include "gossip/transport/inbound.h"

/* Guests 1 to HR_INBOUND_MAX, who came in that order. */
static struct hr_inbound guests;

static int set_up(void **state)
{
    (void)state;
    memset(&guests, 0, sizeof(guests));
    for (uint32_t id = 1; id <= HR_INBOUND_MAX; id++) {
        assert_int_equal(hr_inbound_enter(&guests, id), 0);
    }
    return 0;
}

static void who_was_silent_longest_gives_way(void **state)
{
    (void)state;
    hr_inbound_hear(&guests, 1);
    hr_inbound_hear(&guests, 3);
    assert_int_equal(hr_inbound_enter(&guests, 5000), 2);
    assert_int_equal(hr_inbound_enter(&guests, 5001), 4);
    assert_int_equal(hr_inbound_enter(&guests, 5002), 5);
}

static void a_newcomer_stays_until_all_others_have_been_replaced(void **state)
{
    (void)state;
    (void)hr_inbound_enter(&guests, 5000);
    for (uint32_t id = 5001; id < 5000 + HR_INBOUND_MAX; id++) {
        assert_int_not_equal(hr_inbound_enter(&guests, id), 5000);
    }
    assert_int_equal(hr_inbound_enter(&guests, 9000), 5000);
}

static void who_leaves_makes_room_for_one(void **state)
{
    (void)state;
    hr_inbound_leave(&guests, 7);
    hr_inbound_leave(&guests, 7);
    hr_inbound_hear(&guests, 7);
    assert_int_equal(hr_inbound_enter(&guests, 5000), 0);
    assert_int_equal(hr_inbound_enter(&guests, 5001), 1);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup(who_was_silent_longest_gives_way, set_up),
        cmocka_unit_test_setup(a_newcomer_stays_until_all_others_have_been_replaced, set_up),
        cmocka_unit_test_setup(who_leaves_makes_room_for_one, set_up),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
