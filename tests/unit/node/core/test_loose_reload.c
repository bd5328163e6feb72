/* How much work a reload of a loose limit with many counters causes, and that their usage survives it. */
#include "node/core/core_state.h"
#include "region/global/loose/exchange.h"
#include "tests/unit/node/core/cap_cluster.h"

#define CUSTOMERS 10000U
#define AMOUNT 100U
#define SPENT 50U
#define EU 1
#define US 2
#define EU_1 (EU * NODES_EACH)
#define SWEPT_MS 12000 /* a pass of the sweep, and the flushes that follow it */

/* The cores refer to the set that they have loaded. */
struct loaded {
    struct hr_limit limits[2];
    struct hr_limit_set set;
    uint64_t memory[4096];
};

/* Loads the world's limits into all nodes, and into their later boots. */
static void reload(struct world *world)
{
    static struct loaded all[8];
    static uint32_t loads;
    struct loaded *next = &all[loads++ % COUNT(all)];
    memcpy(next->limits, world->limits, sizeof(next->limits));
    assert_int_equal(hr_limit_set_build(&next->set, next->limits, 2, next->memory, sizeof(next->memory)), HR_OK);
    for (uint32_t i = EU_1; i < NODES; i++) {
        if (world->cluster.cores[i] != NULL) {
            assert_int_equal(hr_core_load(world->cluster.cores[i], &next->set, cluster_now(&world->cluster, i)), HR_OK);
        }
    }
    world->cluster.set = next->set;
}

static void crash_all(struct world *world)
{
    for (uint32_t i = EU_1; i < NODES; i++) {
        end_boot(world, i, true);
    }
}

static void boot_all(struct world *world)
{
    for (uint32_t i = EU_1; i < NODES; i++) {
        cluster_boot(&world->cluster, i);
    }
    idle(world, 9000);
}

/* Two regions with two loose limits. Each customer has spent half of one of them in eu, and us knows it. */
static struct world *open_filled(int which)
{
    struct setting setting = daily(AMOUNT);
    setting.weights[0] = ABSENT;
    setting.counters_max = 2 * CUSTOMERS;
    struct world *world = open_world(1, &setting);
    world->cluster.reorders = false;
    world->limits[BUCKET].cap = world->limits[QUOTA].cap = HR_CAP_LOOSE;
    crash_all(world);
    reload(world);
    boot_all(world);
    world->cost = SPENT;
    for (world->customer = 0; world->customer < CUSTOMERS; world->customer++) {
        ask(world, EU_1, which);
        idle(world, world->customer % 50 == 0);
    }
    idle(world, 3000);
    assert_int_equal(world->admitted[which], CUSTOMERS);
    return world;
}

static uint64_t saved_by(const struct world *world, uint32_t index)
{
    return hr_shard_counts(hr_core_shard(world->cluster.cores[index])).records;
}

/* The counters that a node has saved and reported. */
static uint64_t work_of(const struct world *world, uint32_t index)
{
    return saved_by(world, index) + hr_loose_status(hr_core_loose(world->cluster.cores[index])).sent;
}

/* Runs until all counters are converted. Returns the most work that one turn of a node has done. */
static uint64_t busiest_turn(struct world *world)
{
    uint64_t most = 0, before[NODES];
    for (int ms = 0; ms < SWEPT_MS; ms++) {
        for (uint32_t i = EU_1; i < NODES; i++) {
            before[i] = work_of(world, i);
        }
        idle(world, 1);
        for (uint32_t i = EU_1; i < NODES; i++) {
            most = hr_max(most, work_of(world, i) - before[i]);
        }
    }
    return most;
}

static void expect_remaining(struct world *world, int which, uint64_t remaining)
{
    for (uint32_t customer = 0; customer < CUSTOMERS; customer += CUSTOMERS / 10) {
        for (uint32_t region = EU; region <= US; region++) {
            assert_true(spend(world, region, which, customer, 0));
            assert_int_equal(world->row.remaining, remaining);
        }
    }
}

static void new_amounts_need_no_record_and_no_report(void **state)
{
    (void)state;
    for (int which = BUCKET; which <= QUOTA; which++) {
        struct world *world = open_filled(which);
        world->limits[which].rule.capacity = 3 * AMOUNT;
        reload(world);
        world->limits[which].rule.capacity = 2 * AMOUNT;
        reload(world);
        assert_int_equal(busiest_turn(world), 0);
        expect_remaining(world, which, 2 * AMOUNT - SPENT);
        crash_all(world);
        boot_all(world);
        expect_remaining(world, which, 2 * AMOUNT - SPENT);
        close_world(world);
    }
}

static void a_quota_that_is_lowered_to_its_usage_stays_spent_after_a_crash(void **state)
{
    (void)state;
    struct world *world = open_filled(QUOTA);
    world->limits[QUOTA].rule.capacity = SPENT;
    reload(world);
    assert_int_equal(busiest_turn(world), 0);
    crash_all(world);
    boot_all(world);
    expect_remaining(world, QUOTA, 0);
    assert_false(spend(world, US, QUOTA, 0, 1));
    close_world(world);
}

static void usage_that_was_too_small_to_hurry_is_reported_when_the_amount_falls(void **state)
{
    (void)state;
    struct world *world = open_filled(QUOTA);
    for (uint32_t customer = 0; customer < CUSTOMERS; customer += CUSTOMERS / 10) {
        assert_true(spend(world, EU, QUOTA, customer, 1));
    }
    world->limits[QUOTA].rule.capacity = SPENT + 1;
    reload(world);
    idle(world, 250);
    expect_remaining(world, QUOTA, 0);
    close_world(world);
}

/* Until a counter is converted, its customer could spend it again. So the keeper keeps its short tick for that. */
static void a_strict_quota_that_becomes_loose_is_converted_at_the_short_tick(void **state)
{
    (void)state;
    struct setting setting = daily(AMOUNT);
    setting.weights[0] = ABSENT;
    struct world *world = open_with(1, &setting);
    for (uint32_t customer = 0; customer < 20; customer++) {
        assert_true(spend(world, EU, QUOTA, customer, 1));
    }
    idle(world, 1000);
    world->limits[BUCKET].cap = world->limits[QUOTA].cap = HR_CAP_LOOSE;
    reload(world);
    idle(world, 2);
    const hr_ns wait_ns = hr_cap_keeper_deadline(world->cluster.cores[EU_1]->caps) - steady_of(world, EU_1);
    assert_true(wait_ns <= 10 * HR_NS_PER_MS);
    close_world(world);
}

/* Under the new rate, an old record would have refilled too much. A flush has what the sweep has converted since the
 * last one, and the copies of that: 1.5 % of the counters, and four times that in a compaction. */
static void a_new_rate_is_saved_at_the_pace_of_the_sweep(void **state)
{
    (void)state;
    struct world *world = open_filled(BUCKET);
    const uint64_t before = saved_by(world, EU_1);
    world->limits[BUCKET].rule.rate *= 2;
    reload(world);
    assert_in_range(busiest_turn(world), 1, CUSTOMERS / 10);
    assert_in_range(saved_by(world, EU_1) - before, CUSTOMERS, 2 * CUSTOMERS);
    expect_remaining(world, BUCKET, AMOUNT - SPENT);
    close_world(world);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(new_amounts_need_no_record_and_no_report),
        cmocka_unit_test(a_quota_that_is_lowered_to_its_usage_stays_spent_after_a_crash),
        cmocka_unit_test(usage_that_was_too_small_to_hurry_is_reported_when_the_amount_falls),
        cmocka_unit_test(a_strict_quota_that_becomes_loose_is_converted_at_the_short_tick),
        cmocka_unit_test(a_new_rate_is_saved_at_the_pace_of_the_sweep),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
