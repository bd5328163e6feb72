/* A node that takes counters from another also has that node's marks. The simulated region has no gossip. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdlib.h>

#include <cmocka.h>

#include "limiter/memory/estimates.h"
#include "tests/lib/marks_table.h"
#include "tests/lib/region_sim.h"

#define NODES 3
#define MARKED SIM_SLOT_USERS /* this user has a quota */
#define OTHER_MARKS 20000     /* more than a stream holds */

static struct sim *sim;
static struct hr_marks tables[NODES];
static void *memory[NODES];

static struct hr_estimates *estimates_of(uint32_t node)
{
    return hr_limiter_estimates(sim->nodes[node].fixture.limiter);
}

static void start_with_empty_table(uint32_t node)
{
    free(memory[node]);
    memory[node] = open_marks(&tables[node]);
    region_start(sim, node);
    estimates_of(node)->marks = &tables[node];
    estimates_of(node)->wall.ns = SECONDS(FIXTURE_START_S);
}

static int set_up(void **state)
{
    (void)state;
    sim = region_new(1, NODES);
    for (uint32_t i = 0; i < NODES; i++) {
        start_with_empty_table(i);
    }
    return region_settle(sim, SECONDS(20)) ? 0 : -1;
}

static int tear_down(void **state)
{
    (void)state;
    region_free(sim);
    for (uint32_t i = 0; i < NODES; i++) {
        free(memory[i]);
        memory[i] = NULL;
    }
    return 0;
}

static uint32_t owner_of(uint32_t user)
{
    return region_owner(sim, hr_partition_of(sim->counters[user]));
}

static bool is_marked(uint32_t node, uint32_t user)
{
    return accuracy_since(estimates_of(node), sim->counters[user], 0) == HR_ACCURACY_LOSS;
}

/* From the step in which a node answers for the counter, it has the mark. */
static void run_marked(hr_ns ns)
{
    for (hr_ns end = sim->now + ns; sim->now < end;) {
        region_run(sim, SIM_STEP_NS);
        assert_true(owner_of(MARKED) == UINT32_MAX || is_marked(owner_of(MARKED), MARKED));
    }
}

static void leave_marked(uint32_t node)
{
    region_leave(sim, node);
    run_marked(SECONDS(5));
    assert_false(sim->nodes[node].is_up);
    assert_true(region_is_settled(sim));
    for (uint32_t user = 0; user < SIM_USERS; user++) {
        assert_int_equal(is_marked(owner_of(user), user), user == MARKED);
    }
}

static void a_hand_over_brings_the_table_also_after_a_restart(void **state)
{
    (void)state;
    const uint32_t owner = owner_of(MARKED);
    hr_estimates_mark_counter(estimates_of(owner), sim->counters[MARKED], HR_CAUSE_FULL_MEMORY);
    hr_estimates_commit(estimates_of(owner));
    for (uint64_t i = 0; i < OTHER_MARKS; i++) {
        hr_marks_raise(&tables[owner], (struct hr_id128){0x100, i}, 1);
    }
    const uint32_t count = tables[owner].table.count;
    for (int turn = 0; turn < 2; turn++) {
        leave_marked(owner);
        start_with_empty_table(owner);
        run_marked(SECONDS(8));
        assert_int_equal(tables[owner].table.count, count);
    }
}

static void a_hand_over_brings_the_mark_of_a_partition(void **state)
{
    (void)state;
    hr_estimates_mark_partition(estimates_of(owner_of(MARKED)), hr_partition_of(sim->counters[MARKED]),
                                HR_CAUSE_UNMERGED);
    hr_estimates_commit(estimates_of(owner_of(MARKED)));
    leave_marked(owner_of(MARKED));
}

static void a_merge_brings_the_table(void **state)
{
    (void)state;
    const uint32_t owner = owner_of(MARKED);
    hr_estimates_mark_counter(estimates_of(owner), sim->counters[MARKED], HR_CAUSE_FULL_MEMORY);
    hr_estimates_commit(estimates_of(owner));
    region_set_pause(sim, owner, true);
    region_run(sim, SECONDS(4));
    const uint32_t heir = owner_of(MARKED);
    assert_true(hr_estimates_awaits_merge(estimates_of(heir), sim->counters[MARKED]));
    region_set_pause(sim, owner, false);
    for (hr_ns end = sim->now + SECONDS(5); hr_estimates_awaits_merge(estimates_of(heir), sim->counters[MARKED]);) {
        assert_true(sim->now < end);
        region_run(sim, SIM_STEP_NS);
    }
    assert_true(is_marked(heir, MARKED));
    run_marked(SECONDS(5));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(a_hand_over_brings_the_table_also_after_a_restart, set_up, tear_down),
        cmocka_unit_test_setup_teardown(a_hand_over_brings_the_mark_of_a_partition, set_up, tear_down),
        cmocka_unit_test_setup_teardown(a_merge_brings_the_table, set_up, tear_down),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
