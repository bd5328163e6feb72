/* How long a clean stop takes with many loose counters. */
#define REGIONS 2
#define NODES_EACH 3
#include "tests/unit/node/core/cap_cluster.h"

#define CUSTOMERS 60000U

static void a_dead_member_does_not_slow_a_hand_over(void **state)
{
    (void)state;
    struct setting setting = daily(100);
    setting.counters_max = 2 * CUSTOMERS;
    struct world *world = open_world(1, &setting);
    struct cluster *cluster = &world->cluster;
    cluster->reorders = false;
    world->limits[QUOTA].cap = HR_CAP_LOOSE;
    assert_int_equal(
        hr_limit_set_build(&cluster->set, world->limits, 2, cluster->set_memory, hr_limit_set_bytes(world->limits, 2)),
        HR_OK);
    for (uint32_t i = 0; i < NODES; i++) {
        end_boot(world, i, false);
        cluster_boot(cluster, i);
    }
    idle(world, 9000);
    end_boot(world, 2, true);
    idle(world, 6000);
    for (world->customer = 0; world->customer < CUSTOMERS; world->customer++) {
        ask(world, 0, QUOTA);
        idle(world, world->customer % 50 == 0);
    }
    assert_int_equal(world->errors, 0);
    const struct hr_ownership *ownership = hr_core_ownership(cluster->cores[0]);
    const uint32_t held = hr_ownership_counts(ownership, steady_of(world, 0)).held;
    uint32_t ms = 0;
    for (; hr_ownership_counts(ownership, steady_of(world, 0)).held > 0; ms++) {
        assert_true(ms < 20000);
        (void)hr_core_leave(cluster->cores[0], cluster_now(cluster, 0));
        idle(world, 1);
    }
    assert_in_range(held * CUSTOMERS / HR_PARTITIONS / ms, 25, 50); /* counters a millisecond */
    close_world(world);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_dead_member_does_not_slow_a_hand_over),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
