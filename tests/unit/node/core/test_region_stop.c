/* All three nodes of a region stop, not quite at once. Any two of them then have every count on their disks. */
#define REGIONS 2
#define NODES_EACH 3
#include "tests/unit/node/core/cap_cluster.h"

#define CUSTOMERS 120U
#define QUOTA_UNITS 10U
#define STOP_MS_MAX 2400 /* enough for paced hand-overs, but not for paced copies too, or for a wait in vain */
#define SMALL_POOL 1000U
#define LARGE_POOL 20000000U /* paced copies take seconds, however few counters there are */

/* Each customer has spent a regional quota. */
static struct world *open_spent(uint32_t counters_max)
{
    struct setting setting = daily(QUOTA_UNITS);
    setting.counters_max = counters_max;
    struct world *world = open_world(1, &setting);
    struct cluster *cluster = &world->cluster;
    world->limits[QUOTA].scope = HR_SCOPE_REGION;
    world->limits[QUOTA].reserve_ppm = 0;
    assert_int_equal(
        hr_limit_set_build(&cluster->set, world->limits, 2, cluster->set_memory, hr_limit_set_bytes(world->limits, 2)),
        HR_OK);
    for (uint32_t i = 0; i < NODES; i++) {
        end_boot(world, i, false);
        cluster_boot(cluster, i);
    }
    idle(world, 12000);
    for (uint32_t customer = 0; customer < CUSTOMERS; customer++) {
        assert_true(spend(world, 0, QUOTA, customer, QUOTA_UNITS));
    }
    idle(world, 500);
    return world;
}

/* The partitions that two running nodes have, as owner or as a complete copy. */
static uint32_t count_replicated(const struct cluster *cluster)
{
    uint32_t count = 0;
    for (uint32_t p = 0; p < HR_PARTITIONS; p++) {
        uint32_t copies = 0;
        for (uint32_t i = 0; i < NODES_EACH; i++) {
            copies += cluster->cores[i] != NULL && hr_ownership_has_copy(hr_core_ownership(cluster->cores[i]), p);
        }
        count += copies >= 2;
    }
    return count;
}

/* Returns the longest time that a node took to stop, in milliseconds. */
static uint32_t stop_region(struct world *world, const uint32_t begin_ms[NODES_EACH], uint32_t last)
{
    struct cluster *cluster = &world->cluster;
    uint32_t left_ms[NODES_EACH] = {0}, longest_ms = 0;
    for (uint32_t ms = 1, running = NODES_EACH; running > 0; ms++) {
        for (uint32_t i = 0; i < NODES_EACH; i++) {
            if (cluster->cores[i] != NULL && ms > begin_ms[i] && continue_stop(cluster, i, ms, &left_ms[i])) {
                longest_ms = hr_max(longest_ms, ms - begin_ms[i]);
                running--;
            }
        }
        if (left_ms[last] == ms && running == NODES_EACH) {
            assert_int_equal(count_replicated(cluster), HR_PARTITIONS);
        }
        cluster_step(cluster);
    }
    return longest_ms;
}

static uint32_t held_by(const struct world *world, uint32_t index)
{
    return hr_ownership_counts(hr_core_ownership(world->cluster.cores[index]), steady_of(world, index)).held;
}

/* The node `last` begins to stop last_ms after the first, and the remaining node second_ms after the first. Then
 * `last` stays down, and the other two serve without it. */
static void assert_quotas_stay_spent(uint32_t counters_max, uint32_t last, uint32_t second_ms, uint32_t last_ms)
{
    struct world *world = open_spent(counters_max);
    const uint32_t second = (last + 1) % NODES_EACH, first = (last + 2) % NODES_EACH;
    uint32_t begin_ms[NODES_EACH] = {0};
    begin_ms[second] = second_ms;
    begin_ms[last] = last_ms;
    assert_in_range(stop_region(world, begin_ms, last), 0, STOP_MS_MAX);
    cluster_boot(&world->cluster, first);
    cluster_boot(&world->cluster, second);
    idle(world, 9000);
    assert_int_equal(held_by(world, first) + held_by(world, second), HR_PARTITIONS);
    for (uint32_t customer = 0; customer < CUSTOMERS; customer++) {
        assert_false(spend(world, 0, QUOTA, customer, 1));
    }
    assert_int_equal(world->errors, 0);
    close_world(world);
}

/* The leader has relieved both standbys, because it took the last node for one that stays. */
static void the_last_node_to_leave_gets_a_standby_again(void **state)
{
    (void)state;
    for (uint32_t last = 0; last < NODES_EACH; last++) {
        assert_quotas_stay_spent(SMALL_POOL, last, 0, 50);
        assert_quotas_stay_spent(SMALL_POOL, last, 0, 400);
    }
}

static void leaving_nodes_copy_without_pauses(void **state)
{
    (void)state;
    assert_quotas_stay_spent(LARGE_POOL, 0, 0, 200);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(the_last_node_to_leave_gets_a_standby_again),
        cmocka_unit_test(leaving_nodes_copy_without_pauses),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
