/* Which slot a new peer gets. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "region/view/view.h"

#define MEMBERS 5

struct region {
    struct hr_member all[MEMBERS];
    struct hr_members members;
    struct hr_view view;
};

/* This node is member 0. Members 1 to 3 are its peers, and none is in the map. */
static struct region *region_with_slots(uint32_t slots)
{
    struct region *region = test_calloc(1, sizeof(*region));
    for (uint32_t i = 0; i < MEMBERS; i++) {
        region->all[i] = (struct hr_member){.id = 100 + i, .state = HR_MEMBER_ALIVE, .region = "eu"};
    }
    region->members = (struct hr_members){.all = region->all, .count = MEMBERS, .count_max = MEMBERS};
    region->view.members = &region->members;
    region->view.peers_max = slots;
    for (uint32_t i = 1; i <= 3; i++) {
        assert_non_null(hr_view_add_peer(&region->view, i));
    }
    return region;
}

/* Gossip may be late: a node that has left may have restarted, and a dead one may only be cut off. */
static void an_absent_peer_keeps_its_slot_while_another_is_unused(void **state)
{
    (void)state;
    struct region *region = region_with_slots(4);
    region->all[1].state = HR_MEMBER_LEFT;
    region->all[2].state = HR_MEMBER_DEAD;
    assert_int_equal(hr_view_add_peer(&region->view, 4)->slot, 3);

    for (uint32_t i = 1; i <= 2; i++) {
        region->all[i].state = HR_MEMBER_ALIVE;
        assert_null(hr_view_add_peer(&region->view, i)); /* it is not new, so its stream goes on */
        assert_int_equal(hr_view_find(&region->view, region->all[i].id), i - 1);
    }
    test_free(region);
}

static void the_absent_peer_that_is_silent_longest_gives_up_its_slot(void **state)
{
    (void)state;
    struct region *region = region_with_slots(3);
    assert_null(hr_view_add_peer(&region->view, 4));

    region->all[1].state = region->all[2].state = HR_MEMBER_LEFT;
    region->view.peers[0].heard_at = 30;
    region->view.peers[1].heard_at = 20;
    region->view.peers[2].heard_at = 10;
    assert_int_equal(hr_view_add_peer(&region->view, 4)->slot, 1);
    test_free(region);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(an_absent_peer_keeps_its_slot_while_another_is_unused),
        cmocka_unit_test(the_absent_peer_that_is_silent_longest_gives_up_its_slot),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
