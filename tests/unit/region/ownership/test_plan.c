/* The plan's choice of a standby, beside a silent owner, when a move begins, and when all nodes stop. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>

#include <cmocka.h>

#include "region/ownership/plan.h"

enum { OWNER, STANDBY, OTHER, NODES };

static struct hr_partition_map current, next;
static struct hr_plan plan;

static int open_plan(void **state)
{
    (void)state;
    hr_partition_map_found(&current, 1, 1);
    current.count = NODES;
    plan = (struct hr_plan){.current = &current, .layout = HR_LAYOUT_SINGLE_OWNER, .count = NODES};
    for (uint32_t i = 0; i < NODES; i++) {
        current.members[i] = i + 1;
        plan.nodes[i] = (struct hr_plan_node){.candidate = {.id = i + 1, .weight = 1}, .is_eligible = i != STANDBY};
    }
    for (uint32_t p = 0; p < HR_PARTITIONS; p++) {
        current.assignments[p].standby = STANDBY;
    }
    plan.nodes[OWNER].is_silent = true;
    plan.nodes[STANDBY].is_gone = true;
    return 0;
}

static void the_last_copy_stays_and_its_next_standby_is_named_once(void **state)
{
    (void)state;
    bool is_urgent;
    assert_true(hr_plan_next(&plan, &next, &is_urgent));
    assert_int_equal(next.assignments[0].standby, STANDBY);
    assert_int_equal(hr_assignment_next_standby(&next.assignments[0]), OTHER);
    current = next;
    assert_false(hr_plan_next(&plan, &next, &is_urgent));
}

static void a_standby_that_waits_to_merge_is_replaced(void **state)
{
    (void)state;
    bool is_urgent;
    plan.nodes[STANDBY].is_waiting = true;
    assert_true(hr_plan_next(&plan, &next, &is_urgent));
    assert_int_equal(next.members[next.assignments[0].standby], current.members[OTHER]);
}

/* The owner leaves, so all its partitions move to the only eligible node. */
static uint64_t standby_of_move(void)
{
    bool is_urgent;
    plan.layout = HR_LAYOUT_SPREAD;
    plan.nodes[OWNER].is_silent = plan.nodes[OWNER].is_eligible = false;
    plan.nodes[OWNER].is_gone = true;
    assert_true(hr_plan_next(&plan, &next, &is_urgent));
    assert_int_equal(next.members[next.assignments[0].source], current.members[OWNER]);
    assert_int_equal(next.members[next.assignments[0].owner], current.members[OTHER]);
    return next.members[next.assignments[0].standby];
}

static void a_leaving_standby_keeps_its_copy_during_a_move(void **state)
{
    (void)state;
    assert_int_equal(standby_of_move(), current.members[STANDBY]);
}

static void the_source_stands_by_in_place_of_a_node_that_is_merging(void **state)
{
    (void)state;
    plan.nodes[STANDBY].is_gone = false;
    plan.nodes[STANDBY].is_recovering = true;
    assert_int_equal(standby_of_move(), current.members[OWNER]);
}

static void a_standby_that_is_only_newly_in_contact_keeps_its_copy(void **state)
{
    (void)state;
    plan.nodes[STANDBY].is_gone = false;
    assert_int_equal(standby_of_move(), current.members[STANDBY]);
}

/* All nodes are leaving, and no partition has a standby. */
static uint8_t last_standby(void)
{
    bool is_urgent;
    for (uint32_t i = 0; i < NODES; i++) {
        plan.nodes[i].is_gone = true;
        plan.nodes[i].is_eligible = plan.nodes[i].is_silent = false;
    }
    for (uint32_t p = 0; p < HR_PARTITIONS; p++) {
        current.assignments[p].standby = HR_NODE_NONE;
    }
    return hr_plan_next(&plan, &next, &is_urgent) ? next.assignments[0].standby : HR_NODE_NONE;
}

static void a_stopping_region_names_a_standby_that_can_store_the_copy(void **state)
{
    (void)state;
    const struct hr_plan_node healthy = plan.nodes[STANDBY];
    assert_int_equal(last_standby(), STANDBY);
    plan.nodes[STANDBY].is_mute = true;
    assert_int_equal(last_standby(), OTHER);
    plan.nodes[STANDBY] = healthy;
    plan.nodes[STANDBY].is_recovering = true;
    assert_int_equal(last_standby(), OTHER);
    plan.nodes[OTHER].store = HR_STORE_FAILING;
    assert_int_equal(last_standby(), HR_NODE_NONE);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup(the_last_copy_stays_and_its_next_standby_is_named_once, open_plan),
        cmocka_unit_test_setup(a_standby_that_waits_to_merge_is_replaced, open_plan),
        cmocka_unit_test_setup(a_leaving_standby_keeps_its_copy_during_a_move, open_plan),
        cmocka_unit_test_setup(the_source_stands_by_in_place_of_a_node_that_is_merging, open_plan),
        cmocka_unit_test_setup(a_standby_that_is_only_newly_in_contact_keeps_its_copy, open_plan),
        cmocka_unit_test_setup(a_stopping_region_names_a_standby_that_can_store_the_copy, open_plan),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
