/* Protocol levels: read from incarnations, and the lowest one of a region or cluster. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>

#include <cmocka.h>

#include "gossip/message/generation.h"
#include "gossip/message/protocol_level.h"

static void refutations_keep_level_and_generation(void **state)
{
    (void)state;
    assert_int_equal(hr_first_incarnation(7, 0), hr_generation_begin(7));
    for (uint32_t level = 0; level <= 2; level++) {
        uint64_t first = hr_first_incarnation(7, level);
        assert_int_equal(hr_incarnation_level(first), level);
        assert_int_equal(hr_incarnation_level(first + 100000), level);
        assert_int_equal(hr_generation_of(first + 100000), 7);
    }
}

static void dead_members_count_and_departed_ones_do_not(void **state)
{
    (void)state;
    struct hr_member all[] = {
        {.incarnation = hr_first_incarnation(3, HR_PROTOCOL_LEVEL), .region = "eu"},
        {.incarnation = hr_first_incarnation(9, 0), .region = "us", .state = HR_MEMBER_DEAD},
    };
    const struct hr_members members = {.all = all, .count = 2};
    assert_int_equal(hr_region_level(&members), HR_PROTOCOL_LEVEL);
    assert_int_equal(hr_cluster_level(&members), 0);
    assert_ptr_equal(hr_member_below_level(&members, 1), &all[1]);
    all[1].state = HR_MEMBER_LEFT;
    assert_int_equal(hr_cluster_level(&members), HR_PROTOCOL_LEVEL);
    assert_int_equal(hr_region_level(NULL), HR_PROTOCOL_LEVEL);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(refutations_keep_level_and_generation),
        cmocka_unit_test(dead_members_count_and_departed_ones_do_not),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
