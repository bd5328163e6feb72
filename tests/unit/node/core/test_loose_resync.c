/* How much work a change of owners causes with many loose counters, and what has to wait for it. */
#include "base/feature_level.h"
#include "gossip/message/protocol_level.h"
#include "limiter/adjust/reading.h"
#include "limiter/loose/report.h"
#include "node/core/core_state.h"
#include "region/global/loose/exchange.h"
#include "region/global/loose/peers.h"
#include "tests/unit/node/core/cap_cluster.h"

#define CUSTOMERS 30000U
#define EU 1
#define US 2
#define EU_1 (EU * NODES_EACH)
#define US_1 (US * NODES_EACH)

static uint64_t received_in(const struct world *world, uint32_t region)
{
    uint64_t sum = 0;
    for (uint32_t i = region * NODES_EACH; i < (region + 1) * NODES_EACH; i++) {
        sum += world->cluster.cores[i] == NULL ? 0 : hr_loose_status(hr_core_loose(world->cluster.cores[i])).received;
    }
    return sum;
}

/* Two regions, with a loose quota of 100. */
static struct world *open_loose(void)
{
    struct setting setting = daily(100);
    setting.weights[0] = ABSENT;
    setting.counters_max = 2 * CUSTOMERS;
    struct world *world = open_world(1, &setting);
    world->cluster.reorders = false;
    world->limits[QUOTA].cap = HR_CAP_LOOSE;
    assert_int_equal(hr_limit_set_build(&world->cluster.set, world->limits, 2, world->cluster.set_memory,
                                        hr_limit_set_bytes(world->limits, 2)),
                     HR_OK);
    for (uint32_t i = EU_1; i < NODES; i++) {
        end_boot(world, i, false);
        cluster_boot(&world->cluster, i);
    }
    idle(world, 9000);
    return world;
}

/* Each customer has spent 50 of 100 in eu, and us knows it. */
static struct world *open_filled(void)
{
    struct world *world = open_loose();
    world->cost = 50;
    for (world->customer = 0; world->customer < CUSTOMERS; world->customer++) {
        ask(world, EU_1, QUOTA);
        idle(world, world->customer % 50 == 0);
    }
    idle(world, 3000);
    assert_int_equal(world->admitted[QUOTA], CUSTOMERS);
    assert_int_equal(received_in(world, US), CUSTOMERS);
    return world;
}

static void a_counter_that_moves_is_reported_once_each_way(void **state)
{
    (void)state;
    struct world *world = open_filled();
    const uint64_t moving = hr_loose_status(hr_core_loose(world->cluster.cores[EU_1 + 1])).sent;
    stop_cleanly(world, EU_1 + 1);
    idle(world, 3000);
    assert_int_equal(received_in(world, US), CUSTOMERS + moving);
    assert_int_equal(received_in(world, EU), moving);
    close_world(world);
}

static void at_most_50_loose_counters_move_in_a_millisecond(void **state)
{
    (void)state;
    struct world *world = open_filled();
    struct hr_core *core = world->cluster.cores[EU_1];
    const uint64_t first = hr_ownership_counts(hr_core_ownership(core), steady_of(world, EU_1)).given;
    uint64_t given = first;
    for (int step = 0; !hr_core_leave(core, cluster_now(&world->cluster, EU_1)); step++) {
        const uint64_t before = given;
        idle(world, 20);
        given = hr_ownership_counts(hr_core_ownership(core), steady_of(world, EU_1)).given;
        assert_in_range((given - before) * CUSTOMERS / HR_PARTITIONS, 0, 20 * 50);
        assert_true(step < 200);
    }
    assert_true(given - first > HR_PARTITIONS / 3);
    close_world(world);
}

static void usage_that_could_not_be_sent_overtakes_a_resync(void **state)
{
    (void)state;
    struct world *world = open_filled();
    end_boot(world, US_1, true);
    end_boot(world, US_1 + 1, true);
    idle(world, 3000);
    for (uint32_t customer = 0; customer < 20; customer++) {
        assert_true(spend(world, EU, QUOTA, customer, 10));
    }
    cluster_boot(&world->cluster, US_1);
    cluster_boot(&world->cluster, US_1 + 1);
    for (int ms = 0; received_in(world, US) < CUSTOMERS / 3; ms++) {
        assert_true(ms < 20000);
        idle(world, 1);
    }
    cut(world, US, true);
    for (uint32_t customer = 0; customer < 20; customer++) {
        assert_true(spend(world, US, QUOTA, customer, 0));
        assert_int_equal(world->row.remaining, 40);
    }
    close_world(world);
}

#define FEW 20U

static uint64_t left_in_us(struct world *world, uint32_t customer)
{
    assert_true(spend(world, US, QUOTA, customer, 0));
    return world->row.remaining;
}

/* The customer spends 10 in us while it is cut off, so 10 more are presumed. */
static void presume_in_us(struct world *world, uint32_t customer)
{
    cut(world, US, true);
    idle(world, 6000);
    assert_true(spend(world, US, QUOTA, customer, 10));
    idle(world, 1500);
    assert_int_equal(left_in_us(world, customer), 80);
}

/* The nodes of us find each other without eu. */
static void configure_apart(struct cluster *cluster, uint32_t index, struct hr_core_config *config)
{
    configure(cluster, index, config);
    config->seeds[0] = hr_span_of(cluster->nodes[index == US_1 ? US_1 + 1 : US_1].gossip);
}

static void restart_us(struct world *world)
{
    world->cluster.configure = configure_apart;
    for (uint32_t index = US_1; index < NODES; index++) {
        stop_cleanly(world, index);
        cluster_boot(&world->cluster, index);
        idle(world, 2000);
    }
}

static void presumed_usage_is_given_back_during_rolling_restarts(void **state)
{
    (void)state;
    struct world *world = open_loose();
    presume_in_us(world, 0);
    restart_us(world);
    assert_int_equal(left_in_us(world, 0), 80);
    cut(world, US, false);
    restart_us(world);
    assert_int_equal(left_in_us(world, 0), 90);
    close_world(world);
}

/* As the partition heals, eu stops and then the counter moves. So no resync visits the counter. */
static void a_new_owner_gives_back_what_was_presumed_for_a_stopped_region(void **state)
{
    (void)state;
    const uint32_t customer = 8; /* of the second node, and in a partition that moves early */
    struct world *world = open_loose();
    restart_us(world);
    idle(world, 6000);
    presume_in_us(world, customer);
    cut(world, US, false);
    while (hr_loose_status(hr_core_loose(world->cluster.cores[US_1])).in_contact == 0) {
        idle(world, 1);
    }
    idle(world, 100);
    for (uint32_t i = EU_1; i < US_1; i++) {
        hr_core_drain(world->cluster.cores[i], cluster_now(&world->cluster, i));
    }
    while (hr_loose_status(hr_core_loose(world->cluster.cores[US_1])).stopped == 0) {
        idle(world, 1);
    }
    stop_cleanly(world, US_1 + 1);
    idle(world, 5000);
    assert_int_equal(left_in_us(world, customer), 90);
    close_world(world);
}

/* The first node of us hears eu well before its region has owners. */
static void a_restarted_region_has_all_usage_before_it_says_so(void **state)
{
    (void)state;
    struct world *world = open_loose();
    end_boot(world, US_1, true);
    end_boot(world, US_1 + 1, true);
    for (uint32_t customer = 0; customer < FEW; customer++) {
        assert_true(spend(world, EU, QUOTA, customer, 10));
    }
    cluster_boot(&world->cluster, US_1);
    idle(world, 1500);
    cluster_boot(&world->cluster, US_1 + 1);
    const struct hr_usage_pool *pool = hr_usage_pool_of(hr_shard_limiter(hr_core_shard(world->cluster.cores[US_1])));
    for (int ms = 0; !pool->has_all_regions; ms++) {
        assert_true(ms < 3000);
        idle(world, 1);
    }
    assert_true(received_in(world, US) >= FEW);
    close_world(world);
}

static void a_restarted_region_does_not_believe_an_older_one_at_once(void **state)
{
    (void)state;
    struct world *world = open_loose();
    for (uint32_t index = US_1; index < NODES; index++) {
        end_boot(world, index, true);
        cluster_boot(&world->cluster, index);
    }
    struct hr_core *core = world->cluster.cores[US_1];
    const struct hr_usage_pool *pool = hr_usage_pool_of(hr_shard_limiter(hr_core_shard(core)));
    hr_ns waited = 0;
    for (; !pool->has_all_regions; waited += HR_NS_PER_MS) {
        for (struct hr_member *other = core->members->all; other < core->members->all + core->members->count; other++) {
            if (strcmp(other->region, region_names[EU]) == 0) {
                other->incarnation = hr_first_incarnation(hr_generation_of(other->incarnation), HR_LEVEL_CAUGHT_UP - 1);
            }
        }
        assert_true(waited < 2 * HR_LOOSE_OWNERLESS_NS);
        idle(world, 1);
    }
    assert_true(waited >= HR_LOOSE_OWNERLESS_NS);
    close_world(world);
}

/* The nodes of us have started since eu stopped, so they have never heard its owners. */
static void usage_stays_exact_while_a_stopped_region_starts(void **state)
{
    (void)state;
    struct world *world = open_loose();
    for (uint32_t i = EU_1; i < US_1; i++) {
        hr_core_drain(world->cluster.cores[i], cluster_now(&world->cluster, i));
    }
    idle(world, 1500);
    for (uint32_t i = EU_1; i < US_1; i++) {
        end_boot(world, i, true);
    }
    restart_us(world);
    idle(world, 6000);
    const struct hr_usage_pool *pool =
        hr_usage_pool_of(hr_shard_limiter(hr_core_shard(world->cluster.cores[US_1 + 1])));
    world->cluster.configure = configure;
    for (uint32_t i = EU_1; i < US_1; i++) {
        cluster_boot(&world->cluster, i);
        for (int ms = 0; ms < 2000; ms++) {
            assert_true(pool->has_all_regions);
            idle(world, 1);
        }
    }
    assert_int_equal(pool->side.regions, 3);
    close_world(world);
}

static void load_in_us(struct world *world, const struct hr_limit_set *set)
{
    for (uint32_t i = US_1; i < NODES; i++) {
        assert_int_equal(hr_core_load(world->cluster.cores[i], set, cluster_now(&world->cluster, i)), HR_OK);
    }
}

static bool is_pending_at(const struct world *world, uint32_t index)
{
    static struct hr_decision reading;
    const struct hr_attribute attributes[] = {{HR_SPAN("route"), hr_span_of(routes[QUOTA])},
                                              {HR_SPAN("customer"), HR_SPAN("0")}};
    const struct hr_request request = {.attributes = attributes, .attribute_count = COUNT(attributes)};
    assert_int_equal(hr_limiter_read(hr_shard_limiter(hr_core_shard(world->cluster.cores[index])), &request,
                                     cluster_now(&world->cluster, index), &reading),
                     HR_OK);
    return reading.rows[0].accuracy.used == HR_ACCURACY_PENDING;
}

/* The request for the dropped reports is lost at first, in a cut that is too short to count as a split. */
static void usage_is_pending_until_dropped_reports_have_been_repeated(void **state)
{
    (void)state;
    static struct hr_limit_set without_quota;
    static uint64_t memory[4096];
    struct world *world = open_loose();
    assert_int_equal(hr_limit_set_build(&without_quota, world->limits, 1, memory, sizeof(memory)), HR_OK);
    load_in_us(world, &without_quota);
    for (uint32_t customer = 0; customer < FEW; customer++) {
        assert_true(spend(world, EU, QUOTA, customer, 50));
    }
    idle(world, 12000);
    const uint64_t dropped = received_in(world, US);

    load_in_us(world, &world->cluster.set);
    for (int ms = 0; is_pending_at(world, US_1) || is_pending_at(world, US_1 + 1); ms++) {
        assert_true(ms < 3000);
        world->cluster.is_cut[US][EU] = ms < 1000;
        idle(world, 1);
    }
    assert_true(received_in(world, US) >= dropped + FEW);
    close_world(world);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_counter_that_moves_is_reported_once_each_way),
        cmocka_unit_test(at_most_50_loose_counters_move_in_a_millisecond),
        cmocka_unit_test(usage_that_could_not_be_sent_overtakes_a_resync),
        cmocka_unit_test(presumed_usage_is_given_back_during_rolling_restarts),
        cmocka_unit_test(a_new_owner_gives_back_what_was_presumed_for_a_stopped_region),
        cmocka_unit_test(a_restarted_region_has_all_usage_before_it_says_so),
        cmocka_unit_test(a_restarted_region_does_not_believe_an_older_one_at_once),
        cmocka_unit_test(usage_stays_exact_while_a_stopped_region_starts),
        cmocka_unit_test(usage_is_pending_until_dropped_reports_have_been_repeated),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
