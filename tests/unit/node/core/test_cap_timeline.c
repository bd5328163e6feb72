/* A strict quota through the loss of a region's majority (docs/internals/adr/0057), also during a move (0061). */
#include "tests/unit/node/core/cap_cluster.h"

#define US 5 /* the other region's only node; those before it are of eu */
#define CUSTOMERS 30
#define CAP 100
#define COST 10
#define LEFT_AFTER_CRASH (CUSTOMERS * (CAP / 2 - 2 * COST)) /* preallocated units may cost each a request */
#define APART 2                                             /* a part of the network that reaches no other */

static uint64_t spent[CUSTOMERS];

static void configure_two_regions(struct cluster *cluster, uint32_t index, struct hr_core_config *config)
{
    configure(cluster, index, config);
    config->seed_count = 2;
    config->seeds[0] = hr_span_of(cluster->nodes[index == 0 ? 1 : 0].gossip);
    config->seeds[1] = hr_span_of(cluster->nodes[index == US ? 1 : US].gossip);
    config->shard.region = hr_span_of(index == US ? "us" : "eu");
    (void)snprintf(config->self.region, sizeof(config->self.region), "%s", config->shard.region.at);
}

/* Each customer asks a node so many times. Returns the sum of the admitted units. */
static uint64_t spend_at(struct world *world, uint32_t index, uint32_t times)
{
    uint64_t sum = 0;
    world->cost = COST;
    for (uint32_t i = 0; i < times * CUSTOMERS; i++) {
        const uint64_t answers = world->answers, before = world->admitted[QUOTA];
        world->customer = i % CUSTOMERS;
        ask(world, index, QUOTA);
        for (int ms = 0; world->answers == answers; ms++) {
            assert_true(ms < 5000);
            cluster_step(&world->cluster);
        }
        sum += (world->admitted[QUOTA] - before) * COST;
        spent[i % CUSTOMERS] += (world->admitted[QUOTA] - before) * COST;
        assert_in_range(spent[i % CUSTOMERS], 0, CAP);
    }
    return sum;
}

/* us has spent its share, and eu a fifth of its own. */
static struct world *open_region_of(uint32_t nodes)
{
    struct setting setting = daily(CAP);
    setting.weights[0] = setting.weights[1] = setting.weights[2] = ABSENT;
    struct world *world = open_world(nodes, &setting);
    memset(spent, 0, sizeof(spent));
    world->cluster.configure = configure_two_regions;
    for (uint32_t i = 0; i < NODES; i++) {
        world->weights[i][1] = world->weights[i][2] = 1;
        world->cluster.nodes[i].region = i == US;
        if (i < nodes || i == US) {
            cluster_boot(&world->cluster, i);
        }
    }
    idle(world, 15000);
    cut(world, 1, true); /* nothing is lent */
    assert_int_equal(spend_at(world, US, 5), CUSTOMERS * CAP / 2);
    assert_int_equal(spend_at(world, 0, 1), CUSTOMERS * COST);
    idle(world, 3000);
    cut(world, 1, false);
    cut(world, APART, true);
    idle(world, 5000);
    return world;
}

/* The nodes from `first` on are cut off from all others, spend the region's share, and are lost with their stores. */
static void spend_apart_and_vanish(struct world *world, uint32_t first, uint32_t nodes)
{
    for (uint32_t i = first; i < nodes; i++) {
        world->cluster.nodes[i].region = APART;
    }
    idle(world, 6000);
    assert_true(spend_at(world, first, 4) >= CUSTOMERS * COST);
    for (uint32_t i = first; i < nodes; i++) {
        end_boot(world, i, false);
        world->cluster.nodes[i].region = 0;
    }
}

static void boot(struct world *world, uint32_t first, uint32_t end)
{
    for (uint32_t i = first; i < end; i++) {
        cluster_boot(&world->cluster, i);
    }
}

static void recover(struct world *world, bool keeps_shares)
{
    struct cluster *cluster = &world->cluster;
    for (int s = 0; hr_core_recover(cluster->cores[0], keeps_shares, cluster_now(cluster, 0)).verdict != HR_FORCE_OK;
         s++) {
        assert_true(s < 60);
        idle(world, 1000);
    }
}

/* Asks the first node in each second. */
static uint64_t press(struct world *world, int seconds)
{
    uint64_t sum = 0;
    for (int s = 0; s < seconds; s++) {
        sum += spend_at(world, 0, 1);
        idle(world, 1000);
    }
    return sum;
}

static uint32_t forfeited(const struct world *world)
{
    uint32_t count = 0;
    for (uint32_t i = 0; i < US; i++) {
        const struct hr_core *core = world->cluster.cores[i];
        count += core == NULL ? 0 : hr_cap_keeper_forfeited(hr_core_caps(core), cluster_now(&world->cluster, i));
    }
    return count;
}

static void end_with_all_forfeited(struct world *world)
{
    (void)press(world, 25);
    assert_true(hr_ownership_has_majority(hr_core_ownership(world->cluster.cores[0]), steady_of(world, 0)));
    assert_int_equal(forfeited(world), HR_PARTITIONS);
    close_world(world);
}

static void every_survivor_forfeits(void **state)
{
    (void)state;
    struct world *world = open_region_of(5);
    spend_apart_and_vanish(world, 2, 5);
    recover(world, false);
    end_with_all_forfeited(world);
}

static void a_forfeit_outlasts_a_crash_after_any_write(void **state)
{
    (void)state;
    for (int64_t writes = 0; writes < 3; writes++) {
        struct world *world = open_region_of(5);
        spend_apart_and_vanish(world, 2, 5);
        recover(world, false);
        idle(world, 2 + writes * STORE_NS / MS(1));
        end_boot(world, 0, true);
        boot(world, 0, 1);
        end_with_all_forfeited(world);
    }
}

static void an_outdated_owner_that_returns_ends_no_forfeit(void **state)
{
    (void)state;
    struct world *world = open_region_of(5);
    end_boot(world, 1, true);
    spend_apart_and_vanish(world, 2, 5);
    recover(world, false);
    boot(world, 1, 2);
    end_with_all_forfeited(world);
}

static void a_majority_that_returns_empty_revives_no_outdated_share(void **state)
{
    (void)state;
    for (int restarts = 0; restarts < 2; restarts++) {
        struct world *world = open_region_of(3);
        spend_apart_and_vanish(world, 1, 3);
        boot(world, 1, 3);
        for (int ms = 0; restarts && hr_ownership_cluster_id(hr_core_ownership(world->cluster.cores[1])) == 0; ms++) {
            assert_true(ms < 20000);
            idle(world, 1);
        }
        if (restarts) { /* with the outdated map in its new store */
            idle(world, 300);
            end_boot(world, 1, true);
            boot(world, 1, 2);
        }
        end_with_all_forfeited(world);
    }
}

static void a_second_outdated_survivor_returns_after_three_empty_nodes_have_evicted_it(void **state)
{
    (void)state;
    struct world *world = open_region_of(5);
    end_boot(world, 1, true);
    spend_apart_and_vanish(world, 2, 5);
    boot(world, 2, 5);
    (void)press(world, 25);
    assert_int_equal(forfeited(world), HR_PARTITIONS); /* so it holds nothing any more */
    boot(world, 1, 2);
    end_with_all_forfeited(world);
}

static void one_empty_node_does_not_wait_for_ever(void **state)
{
    (void)state;
    struct world *world = open_region_of(3);
    spend_apart_and_vanish(world, 1, 3);
    boot(world, 1, 2);
    (void)press(world, 55);
    end_with_all_forfeited(world);
}

static uint32_t held_by(const struct world *world, uint32_t index)
{
    return hr_ownership_counts(hr_core_ownership(world->cluster.cores[index]), 0).held;
}

static void a_forfeit_shows_as_soon_as_it_denies(void **state)
{
    (void)state;
    struct world *world = open_region_of(3);
    spend_apart_and_vanish(world, 1, 3);
    recover(world, false);
    for (int ms = 0; held_by(world, 0) < HR_PARTITIONS; ms++) {
        assert_true(ms < 20000);
        idle(world, 1);
    }
    assert_int_equal(spend_at(world, 0, 1), 0);
    assert_true(forfeited(world) >= CUSTOMERS);
    idle(world, 10); /* partitions without a request are taken over at the keeper's next tick */
    assert_int_equal(forfeited(world), HR_PARTITIONS);
    close_world(world);
}

static void a_reboot_with_a_wiped_and_a_late_node_forfeits_only_what_was_wiped(void **state)
{
    (void)state;
    static const int64_t late_ms[] = {500, 4500, 5000, 5500, 12000, 45000};
    for (size_t k = 0; k < COUNT(late_ms); k++) {
        struct world *world = open_region_of(3);
        const uint32_t wiped = held_by(world, 1);
        for (uint32_t i = 0; i < 3; i++) {
            end_boot(world, i, i != 1);
        }
        boot(world, 0, 2);
        idle(world, late_ms[k]);
        boot(world, 2, 3);
        assert_true(press(world, 25) >= CUSTOMERS * COST);
        assert_int_equal(forfeited(world), wiped);
        close_world(world);
    }
}

/* The intact node abstains while it shuts down. It can still confirm the map after its next start. */
static void a_stop_during_the_wait_for_a_late_node_forfeits_only_what_was_wiped(void **state)
{
    (void)state;
    struct world *world = open_region_of(3);
    struct cluster *cluster = &world->cluster;
    const uint32_t wiped = held_by(world, 1);
    for (uint32_t i = 0; i < 3; i++) {
        end_boot(world, i, i != 1);
    }
    boot(world, 0, 2);
    idle(world, 20000);
    bool has_left[2] = {false, false};
    for (int ms = 0; !has_left[0] || !has_left[1]; ms++) {
        assert_true(ms < 10000);
        for (uint32_t i = 0; i < 2; i++) {
            has_left[i] = has_left[i] || hr_core_leave(cluster->cores[i], cluster_now(cluster, i));
        }
        idle(world, 1);
    }
    idle(world, HR_FAREWELL_NS / HR_NS_PER_MS);
    end_boot(world, 0, true);
    end_boot(world, 1, true);
    boot(world, 0, 3);
    assert_true(press(world, 25) >= CUSTOMERS * COST);
    assert_int_equal(forfeited(world), wiped);
    close_world(world);
}

static void the_operator_may_keep_the_shares_that_the_survivor_has(void **state)
{
    (void)state;
    struct world *world = open_region_of(3);
    uint32_t missing = 0;
    for (uint32_t p = 0; p < HR_PARTITIONS; p++) {
        missing += !hr_ownership_has_copy(hr_core_ownership(world->cluster.cores[0]), p);
    }
    end_boot(world, 1, false);
    end_boot(world, 2, false);
    recover(world, true);
    boot(world, 1, 3);
    assert_true(press(world, 20) >= CUSTOMERS * COST);
    assert_int_equal(forfeited(world), missing);
    close_world(world);
}

static void the_next_period_is_whole_and_outlasts_a_restart_and_a_failover(void **state)
{
    (void)state;
    struct world *world = open_region_of(5);
    spend_apart_and_vanish(world, 2, 5);
    recover(world, false);
    boot(world, 2, 3);
    idle(world, 15000);
    cluster_set_time(&world->cluster, world->cluster.now.steady + 86400 * HR_NS_PER_S);
    memset(spent, 0, sizeof(spent));
    idle(world, 15000);
    end_boot(world, 0, true);
    boot(world, 0, 1);
    idle(world, 15000);
    end_boot(world, 1, true);
    idle(world, 5000);
    assert_int_equal(forfeited(world), 0);
    assert_int_equal(spend_at(world, 0, 5), CUSTOMERS * CAP / 2);
    close_world(world);
}

/* Of two nodes, the one that is a majority alone. */
static uint32_t decider_of(const struct world *world)
{
    const struct hr_members *members[] = {hr_core_members(world->cluster.cores[0]),
                                          hr_core_members(world->cluster.cores[1])};
    return members[1]->all[members[1]->self].id < members[0]->all[members[0]->self].id;
}

static void of_two_nodes_one_spends_alone_and_loses_its_store(void **state)
{
    (void)state;
    for (int is_down = 0; is_down < 2; is_down++) {
        struct world *world = open_region_of(2);
        const uint32_t decider = decider_of(world), other = 1 - decider;
        if (is_down) {
            end_boot(world, other, true);
        }
        spend_apart_and_vanish(world, decider, decider + 1);
        boot(world, is_down ? 0 : decider, is_down ? 2 : decider + 1);
        end_with_all_forfeited(world);
    }
}

static void of_two_nodes_the_other_loses_its_store_and_no_share(void **state)
{
    (void)state;
    struct world *world = open_region_of(2);
    const uint32_t other = 1 - decider_of(world);
    end_boot(world, other, false);
    boot(world, other, other + 1);
    idle(world, 10000);
    assert_true(press(world, 5) >= LEFT_AFTER_CRASH);
    assert_int_equal(forfeited(world), 0);
    close_world(world);
}

/* A node leaves, and all crash when it has handed over so many partitions. One returns after its eviction. */
static uint32_t forfeited_in_move(uint32_t nodes, uint32_t source, uint32_t given, uint32_t late)
{
    struct world *world = open_region_of(nodes);
    struct cluster *cluster = &world->cluster;
    const struct hr_partition_map *map = hr_ownership_map(hr_core_ownership(cluster->cores[source]));
    const uint32_t held = held_by(world, source);
    for (int ms = 0; !hr_partition_map_has_source(map) || held - held_by(world, source) < given; ms++) {
        assert_true(ms < 5000);
        (void)hr_core_leave(cluster->cores[source], cluster_now(cluster, source));
        cluster_step(cluster);
    }
    for (uint32_t i = 0; i < nodes; i++) {
        end_boot(world, i, true);
    }
    boot(world, 0, late);
    boot(world, late + 1, nodes);
    idle(world, 8000);
    boot(world, late, late + 1);
    idle(world, 8000);
    const uint64_t admitted = press(world, 5);
    const uint32_t count = forfeited(world);
    assert_true(count > 0 || admitted >= LEFT_AFTER_CRASH);
    close_world(world);
    return count;
}

static void a_move_that_has_not_begun_forfeits_nothing(void **state)
{
    (void)state;
    assert_int_equal(forfeited_in_move(2, 0, 0, 1), 0);
    assert_int_equal(forfeited_in_move(3, 0, 0, 0), 0);
    assert_int_equal(forfeited_in_move(3, 0, 0, 1), 0);
}

static void a_source_that_returns_late_has_what_did_not_arrive(void **state)
{
    (void)state;
    assert_int_equal(forfeited_in_move(2, 1, 600, 1), 0);
    assert_int_equal(forfeited_in_move(3, 0, 600, 0), 0);
}

static void a_hand_over_that_was_not_stored_is_repeated(void **state)
{
    (void)state;
    assert_int_equal(forfeited_in_move(2, 1, 600, 0), 0); /* the source is no majority, and waits */
}

/* Node 2 returns while the node that replaced it is away, so its entries must wait. It crashes again meanwhile. */
static void a_former_owner_keeps_its_turn_over_a_crash(void **state)
{
    (void)state;
    struct world *world = open_region_of(3);
    for (uint32_t running = 3; running > 1; running--) {
        for (uint32_t i = 0; i < running; i++) {
            end_boot(world, i, true);
        }
        boot(world, 0, running - 1);
        idle(world, 10000);
    }
    boot(world, 2, 3);
    idle(world, 3000);
    end_boot(world, 2, true);
    boot(world, 2, 3);
    idle(world, 3000);
    assert_true(forfeited(world) > 0);
    boot(world, 1, 2);
    idle(world, 10000);
    assert_int_equal(forfeited(world), 0);
    assert_true(press(world, 5) >= LEFT_AFTER_CRASH);
    close_world(world);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_move_that_has_not_begun_forfeits_nothing),
        cmocka_unit_test(a_source_that_returns_late_has_what_did_not_arrive),
        cmocka_unit_test(a_hand_over_that_was_not_stored_is_repeated),
        cmocka_unit_test(a_former_owner_keeps_its_turn_over_a_crash),
        cmocka_unit_test(of_two_nodes_one_spends_alone_and_loses_its_store),
        cmocka_unit_test(of_two_nodes_the_other_loses_its_store_and_no_share),
        cmocka_unit_test(every_survivor_forfeits),
        cmocka_unit_test(a_forfeit_shows_as_soon_as_it_denies),
        cmocka_unit_test(a_forfeit_outlasts_a_crash_after_any_write),
        cmocka_unit_test(an_outdated_owner_that_returns_ends_no_forfeit),
        cmocka_unit_test(a_majority_that_returns_empty_revives_no_outdated_share),
        cmocka_unit_test(a_second_outdated_survivor_returns_after_three_empty_nodes_have_evicted_it),
        cmocka_unit_test(one_empty_node_does_not_wait_for_ever),
        cmocka_unit_test(a_reboot_with_a_wiped_and_a_late_node_forfeits_only_what_was_wiped),
        cmocka_unit_test(a_stop_during_the_wait_for_a_late_node_forfeits_only_what_was_wiped),
        cmocka_unit_test(the_operator_may_keep_the_shares_that_the_survivor_has),
        cmocka_unit_test(the_next_period_is_whole_and_outlasts_a_restart_and_a_failover),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
