/* When a former owner waits for one that was evicted after it. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdlib.h>

#include <cmocka.h>

#include "region/transfer/return_order.h"
#include "tests/lib/marks_table.h"

#define NOW_NS (100 * HR_NS_PER_S)

/* Indices in the map. A member's id is its index plus 1. */
enum { FIRST, LATER, HOLDER, NODES };

static struct hr_marks marks;
static struct hr_estimates estimates;
static struct hr_view view;

/* The view of FIRST. It was evicted before LATER, both are back, and HOLDER has all partitions. */
static int set_up(void **state)
{
    *state = open_marks(&marks);
    estimates = (struct hr_estimates){.marks = &marks, .region = UINT64_C(0x1234567800), .wall = {NOW_NS}};
    hr_estimates_open_absence(&estimates, FIRST + 1, 10);
    hr_estimates_open_absence(&estimates, LATER + 1, 13);
    view = (struct hr_view){.self = FIRST, .self_id = FIRST + 1, .owners = hr_node_bit(HOLDER), .map.count = NODES};
    view.peers[view.peer_count++] =
        (struct hr_peer){.id = LATER + 1, .node = LATER, .contact_at = NOW_NS, .is_recovering = true};
    view.peers[view.peer_count++] = (struct hr_peer){.id = HOLDER + 1, .node = HOLDER, .contact_at = NOW_NS};
    for (uint32_t p = 0; p < HR_PARTITIONS; p++) {
        view.map.assignments[p] = (struct hr_assignment){.owner = HOLDER, .source = HR_NODE_NONE, .standby = FIRST};
    }
    return 0;
}

static int tear_down(void **state)
{
    free(*state);
    return 0;
}

static void move_partition_to(uint8_t node)
{
    view.map.assignments[7] = (struct hr_assignment){.owner = node, .source = HOLDER, .standby = HOLDER};
    view.is_any_moving = true;
}

static struct hr_return_order order(void)
{
    return hr_return_order_of(&view, &estimates, NOW_NS);
}

static void a_first_owner_waits_for_a_later_one(void **state)
{
    (void)state;
    assert_true(order().has_later);
    assert_true(order().may_wait);
    assert_false(order().may_block_later);
    move_partition_to(LATER);
    assert_false(order().may_block_later);
    view.peers[0].is_recovering = false; /* its merge has stalled, or lacks room */
    assert_true(order().may_block_later);
}

static void a_move_to_the_first_owner_may_block_a_later_one_that_is_back(void **state)
{
    (void)state;
    move_partition_to(FIRST);
    assert_true(order().may_block_later);
    view.peers[0].contact_at = -1;
    assert_false(order().may_block_later);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(a_first_owner_waits_for_a_later_one, set_up, tear_down),
        cmocka_unit_test_setup_teardown(a_move_to_the_first_owner_may_block_a_later_one_that_is_back, set_up,
                                        tear_down),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
