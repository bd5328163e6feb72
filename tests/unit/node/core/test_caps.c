/* Cores of three regions on a virtual network, with stores in memory: what they admit together never passes a global
 * cap, while links are cut, nodes die, clocks differ and disks are lost. Schedules follow from a seed, which is printed
 * where one fails. */
#include "tests/unit/node/core/cap_cluster.h"

static struct world *open_settled(uint64_t seed)
{
    static const struct setting setting = {
        .rules = {{.algorithm = HR_TOKEN_BUCKET, .capacity = RATE, .rate = RATE, .period_ns = HR_NS_PER_S},
                  {.algorithm = HR_QUOTA, .unit = HR_HOUR, .capacity = UNITS}},
        .weights = {1, 2, 3},
        .counters_max = 64,
    };
    return open_with(seed, &setting);
}

static void check_rate(const struct world *world)
{
    if (world->highest > RATE + SLACK) {
        fail_msg("seed %llu: %.1f above a stream of the rate", (unsigned long long)world->seed, world->highest);
    }
}

static void one_region_may_use_nearly_all_of_a_cap_and_no_more(void **state)
{
    (void)state;
    struct world *world = open_settled(1);
    static const uint32_t one[REGIONS] = {0, 600, 0};
    run(world, MS(2000), one, BUCKET);
    uint64_t before = world->admitted[BUCKET];
    run(world, MS(5000), one, BUCKET);
    assert_in_range(world->admitted[BUCKET] - before, 950 * RATE / 200, 5 * RATE + 10);
    assert_true(world->wants_share > 0);
    check_rate(world);
    close_world(world);
}

static void a_region_that_is_cut_off_keeps_its_part_and_the_rest_theirs(void **state)
{
    (void)state;
    struct world *world = open_settled(2);
    static const uint32_t all[REGIONS] = {300, 300, 300};
    run(world, MS(3000), all, BUCKET);
    cut(world, 0, true);
    run(world, MS(8000), all, BUCKET);
    uint64_t before = world->admitted[BUCKET];
    run(world, MS(4000), all, BUCKET);
    assert_in_range(world->admitted[BUCKET] - before, 4 * RATE * 95 / 100, 4 * RATE + 10);
    cut(world, 0, false);
    run(world, MS(6000), all, BUCKET);
    check_rate(world);
    close_world(world);
}

/* Where it is the one that goes on for its region (0), the other, which has not the lease any more, is all that is
 * heard. Which of them was there first, and gave the other its part, follows from the seed. */
static void a_node_that_is_cut_off_from_all_and_takes_over_mints_nothing_twice(void **state)
{
    (void)state;
    for (uint64_t seed = 26; seed < 32; seed++) {
        struct world *world = open_settled(seed);
        static const uint32_t others[REGIONS] = {0, 300, 300}, all[REGIONS] = {300, 300, 300};
        run(world, MS(3000), others, BUCKET);
        uint32_t lonely = (uint32_t)(seed % NODES_EACH);
        world->cluster.is_mute[lonely] = world->cluster.is_deaf[lonely] = true;
        run(world, MS(12000), all, BUCKET);
        world->cluster.is_mute[lonely] = world->cluster.is_deaf[lonely] = false;
        run(world, MS(3000), all, BUCKET);
        check_rate(world);
        close_world(world);
    }
}

static void whatever_happens_a_rate_is_held(void **state)
{
    (void)state;
    for (uint64_t seed = 100; seed < 103; seed++) {
        struct world *world = open_settled(seed);
        for (int i = 0; i < 12; i++) {
            uint32_t offered[REGIONS], victim = (uint32_t)hr_rng_below(&world->cluster.rng, NODES);
            for (uint32_t k = 0; k < REGIONS; k++) {
                offered[k] = (uint32_t)hr_rng_below(&world->cluster.rng, 700);
            }
            cut(world, victim / NODES_EACH, hr_rng_chance(&world->cluster.rng, 1, 3));
            if (hr_rng_chance(&world->cluster.rng, 1, 3)) {
                crash_briefly(world, victim, hr_rng_chance(&world->cluster.rng, 2, 3));
            }
            run(world, MS(1500), offered, BUCKET);
            cut(world, victim / NODES_EACH, false);
        }
        check_rate(world);
        close_world(world);
    }
}

/* Of an hour's quota, no hour ends in the run. */
static void whatever_happens_a_quota_is_not_exceeded_by_one_unit(void **state)
{
    (void)state;
    for (uint64_t seed = 200; seed < 203; seed++) {
        struct world *world = open_settled(seed);
        static const uint32_t all[REGIONS] = {250, 250, 250};
        for (int i = 0; i < 8; i++) {
            uint32_t victim = (uint32_t)hr_rng_below(&world->cluster.rng, NODES);
            run(world, MS(700), all, QUOTA);
            cut(world, victim / NODES_EACH, hr_rng_chance(&world->cluster.rng, 1, 3));
            if (hr_rng_chance(&world->cluster.rng, 1, 2)) {
                crash_briefly(world, victim, hr_rng_chance(&world->cluster.rng, 2, 3));
            }
            run(world, MS(800), all, QUOTA);
            cut(world, victim / NODES_EACH, false);
        }
        run(world, MS(8000), all, QUOTA);
        if (world->admitted[QUOTA] > UNITS || world->admitted[QUOTA] < UNITS / 4) {
            fail_msg("seed %llu: %llu of %d", (unsigned long long)seed, (unsigned long long)world->admitted[QUOTA],
                     UNITS);
        }
        close_world(world);
    }
}

static void a_quota_can_be_spent_to_its_end(void **state)
{
    (void)state;
    struct world *world = open_settled(3);
    static const uint32_t one[REGIONS] = {0, 900, 0}, all[REGIONS] = {300, 300, 300};
    run(world, MS(6000), one, QUOTA);
    run(world, MS(6000), all, QUOTA);
    assert_in_range(world->admitted[QUOTA], UNITS * 99 / 100, UNITS);
    close_world(world);
}

/* All of a region loses its disks: what it spent and gave away is not spent again. */
static void a_region_that_forgot_everything_forfeits_the_window(void **state)
{
    (void)state;
    struct world *world = open_settled(4);
    static const uint32_t one[REGIONS] = {0, 900, 0}, all[REGIONS] = {300, 300, 300};
    run(world, MS(3000), one, QUOTA);
    crash_briefly(world, 2, false);
    crash_briefly(world, 3, false);
    run(world, MS(12000), all, QUOTA);
    assert_in_range(world->admitted[QUOTA], UNITS / 4, UNITS);
    close_world(world);
}

/* The limits with another rate for the bucket. */
struct change {
    struct hr_limit limits[2];
    struct hr_limit_set set;
    void *memory;
};

static void make_change(const struct world *world, uint64_t rate, struct change *ret_change)
{
    memcpy(ret_change->limits, world->limits, sizeof(ret_change->limits));
    ret_change->limits[BUCKET].rule.rate = rate;
    size_t bytes = hr_limit_set_bytes(ret_change->limits, 2);
    ret_change->memory = malloc(bytes);
    assert_non_null(ret_change->memory);
    assert_int_equal(hr_limit_set_build(&ret_change->set, ret_change->limits, 2, ret_change->memory, bytes), HR_OK);
}

static void read_change(struct world *world, uint32_t index, const struct change *change)
{
    world->cluster.nodes[index].set = &change->set;
    if (world->cluster.cores[index] != NULL) {
        assert_int_equal(hr_core_load(world->cluster.cores[index], &change->set, cluster_now(&world->cluster, index)),
                         HR_OK);
    }
}

static void check_uses(struct world *world, uint64_t rate)
{
    static const uint32_t all[REGIONS] = {300, 300, 300};
    uint64_t before = world->admitted[BUCKET];
    run(world, MS(4000), all, BUCKET);
    assert_in_range(world->admitted[BUCKET] - before, 4 * rate * 9 / 10, 4 * rate + 10);
}

/* A new rate is in force when all regions have read it, and not before. */
static void a_change_waits_for_the_last_region(void **state)
{
    (void)state;
    struct world *world = open_settled(5);
    struct change twice;
    static const uint32_t all[REGIONS] = {300, 300, 300};
    make_change(world, 2 * RATE, &twice);
    for (uint32_t i = 0; i < NODES - 1; i++) {
        read_change(world, i, &twice);
    }
    run(world, MS(6000), all, BUCKET);
    check_rate(world); /* the last node has not read it: the smaller of both holds everywhere */
    read_change(world, NODES - 1, &twice);
    run(world, MS(4000), all, BUCKET);
    check_uses(world, 2 * RATE);
    close_world(world);
    free(twice.memory);
}

/* A node that starts again amid a change must not take for adopted what it only knows of. */
static void a_change_that_not_all_have_read_stays_so_over_restarts(void **state)
{
    (void)state;
    struct world *world = open_settled(6);
    struct change twice;
    static const uint32_t all[REGIONS] = {300, 300, 300};
    make_change(world, 2 * RATE, &twice);
    for (uint32_t i = 0; i < NODES - 1; i++) {
        read_change(world, i, &twice);
    }
    run(world, MS(3000), all, BUCKET);
    for (uint32_t i = 0; i < NODES - 2; i++) { /* two of each region: all that it knew is from the store */
        crash_briefly(world, i, true);
        if (i % NODES_EACH == NODES_EACH - 1) {
            run(world, MS(9000), all, BUCKET);
        }
    }
    check_rate(world);
    read_change(world, NODES - 1, &twice);
    run(world, MS(5000), all, BUCKET);
    check_uses(world, 2 * RATE);
    close_world(world);
    free(twice.memory);
}

/* One step at a time, but none is forgotten. */
static void a_change_amid_another_comes_after_it(void **state)
{
    (void)state;
    struct world *world = open_settled(7);
    struct change changes[2];
    static const uint32_t all[REGIONS] = {300, 300, 300};
    make_change(world, 2 * RATE, &changes[0]);
    make_change(world, RATE / 2, &changes[1]);
    for (uint32_t i = 0; i < NODES - 1; i++) {
        read_change(world, i, &changes[0]);
    }
    run(world, MS(2000), all, BUCKET);
    for (uint32_t i = 0; i < NODES - 1; i++) {
        read_change(world, i, &changes[1]);
    }
    run(world, MS(2000), all, BUCKET);
    check_rate(world);
    read_change(world, NODES - 1, &changes[0]);
    run(world, MS(4000), all, BUCKET);
    read_change(world, NODES - 1, &changes[1]);
    run(world, MS(6000), all, BUCKET);
    check_uses(world, RATE / 2);
    for (uint32_t i = 0; i < NODES; i++) {
        assert_true(is_settled(world, i));
    }
    close_world(world);
    free(changes[0].memory);
    free(changes[1].memory);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(one_region_may_use_nearly_all_of_a_cap_and_no_more),
        cmocka_unit_test(a_region_that_is_cut_off_keeps_its_part_and_the_rest_theirs),
        cmocka_unit_test(a_node_that_is_cut_off_from_all_and_takes_over_mints_nothing_twice),
        cmocka_unit_test(whatever_happens_a_rate_is_held),
        cmocka_unit_test(whatever_happens_a_quota_is_not_exceeded_by_one_unit),
        cmocka_unit_test(a_quota_can_be_spent_to_its_end),
        cmocka_unit_test(a_region_that_forgot_everything_forfeits_the_window),
        cmocka_unit_test(a_change_waits_for_the_last_region),
        cmocka_unit_test(a_change_that_not_all_have_read_stays_so_over_restarts),
        cmocka_unit_test(a_change_amid_another_comes_after_it),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
