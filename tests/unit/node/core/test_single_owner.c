/* The single-owner layout, in two regions of four nodes. The first region is the one that changes. */
#define REGIONS 2
#define NODES_EACH 4
#include "tests/unit/node/core/cap_cluster.h"

#define CUSTOMERS 50U

static struct file {
    bool is_spread;
    uint32_t more_weight;
    char host;
} files[NODES];

struct roles {
    uint32_t owner, standby, other;
};

static void configure_file(struct cluster *cluster, uint32_t index, struct hr_core_config *config)
{
    configure(cluster, index, config);
    config->layout = files[index].is_spread ? HR_LAYOUT_SPREAD : HR_LAYOUT_SINGLE_OWNER;
    config->self.weight += files[index].more_weight;
    config->self.host[0] = files[index].host;
}

static struct world *open_single(void)
{
    const struct setting setting = daily(100);
    struct world *world = open_world(1, &setting);
    memset(files, 0, sizeof(files));
    world->cluster.configure = configure_file;
    world->cluster.reorders = false;
    for (uint32_t i = 0; i < NODES; i++) {
        end_boot(world, i, false);
        cluster_boot(&world->cluster, i);
    }
    idle(world, 9000);
    for (uint32_t customer = 0; customer < CUSTOMERS; customer++) {
        assert_true(spend(world, 0, QUOTA, customer, 7));
    }
    idle(world, 1000);
    return world;
}

static struct hr_core *any_core(const struct world *world)
{
    return world->cluster.cores[world->cluster.cores[0] == NULL];
}

static uint32_t held_by(const struct world *world, uint32_t index)
{
    return hr_ownership_counts(hr_core_ownership(world->cluster.cores[index]), steady_of(world, index)).held;
}

/* Asserts that one node holds all partitions, one has all copies, and the others have no counter. */
static struct roles roles_of(const struct world *world)
{
    struct roles roles = {NODES, NODES, NODES};
    for (uint32_t i = 0; i < NODES_EACH; i++) {
        struct hr_core *core = world->cluster.cores[i];
        uint32_t copies = 0;
        if (core == NULL) {
            continue;
        }
        for (uint32_t p = 0; p < HR_PARTITIONS; p++) {
            copies += hr_ownership_has_copy(hr_core_ownership(core), p);
        }
        assert_true(hr_ownership_has_joined(hr_core_ownership(core), steady_of(world, i)));
        assert_int_equal(copies % HR_PARTITIONS, 0);
        assert_true(copies > 0 || hr_limiter_usage(hr_shard_limiter(hr_core_shard(core))).counters == 0);
        uint32_t *role = held_by(world, i) == HR_PARTITIONS ? &roles.owner : copies > 0 ? &roles.standby : &roles.other;
        assert_true(*role == NODES || role == &roles.other);
        *role = i;
    }
    assert_true(roles.owner < NODES && roles.standby < NODES);
    return roles;
}

static void restart(struct world *world, uint32_t index, struct file file)
{
    stop_cleanly(world, index);
    files[index] = file;
    cluster_boot(&world->cluster, index);
    idle(world, 4000);
}

/* More than the region's own half, so the other region must know whom to lend to. */
static void check_borrows(struct world *world, uint32_t customer)
{
    uint32_t units = 7;
    for (uint32_t i = 0; i < 120; i++) {
        units += spend(world, 0, QUOTA, customer, 1);
        idle(world, 30);
    }
    assert_in_range(units, 75, 100);
}

static void the_standby_takes_over_and_a_returning_node_gets_nothing(void **state)
{
    (void)state;
    struct world *world = open_single();
    for (uint32_t round = 0; round < 4; round++) {
        const struct roles before = roles_of(world);
        if (round < 2) {
            stop_cleanly(world, before.owner);
        } else {
            end_boot(world, before.owner, true);
        }
        idle(world, 1800);
        assert_int_equal(held_by(world, before.standby), HR_PARTITIONS);
        idle(world, 2000);
        const uint32_t standby = roles_of(world).standby;
        cluster_boot(&world->cluster, before.owner);
        idle(world, 8000);
        assert_int_equal(roles_of(world).owner, before.standby);
        assert_int_equal(roles_of(world).standby, standby);
        check_borrows(world, round);
    }
    close_world(world);
}

static void weights_and_hosts_choose_the_roles(void **state)
{
    (void)state;
    struct world *world = open_single();
    const uint32_t heavy = roles_of(world).other;
    restart(world, heavy, (struct file){.more_weight = 3, .host = 'a'});
    assert_int_equal(roles_of(world).owner, heavy);
    restart(world, (heavy + 1) % NODES_EACH, (struct file){.more_weight = 2, .host = 'a'});
    restart(world, (heavy + 2) % NODES_EACH, (struct file){.more_weight = 1, .host = 'b'});
    idle(world, 8000);
    assert_int_equal(roles_of(world).owner, heavy);
    assert_int_equal(roles_of(world).standby, (heavy + 2) % NODES_EACH);
    close_world(world);
}

static void the_layout_changes_only_when_all_agree(void **state)
{
    (void)state;
    struct world *world = open_single();
    for (uint32_t i = 0; i < NODES_EACH; i++) {
        (void)roles_of(world);
        restart(world, i, (struct file){.is_spread = true});
    }
    check_borrows(world, 0);
    for (uint32_t i = 0; i < NODES_EACH; i++) {
        assert_in_range(held_by(world, i), 900, 1150);
        restart(world, i, (struct file){.is_spread = false});
    }
    idle(world, 8000);
    (void)roles_of(world);
    check_borrows(world, 1);
    close_world(world);
}

static void the_journal_of_a_node_without_partitions_is_missed(void **state)
{
    (void)state;
    struct world *world = open_single();
    const uint32_t other = roles_of(world).other;
    end_boot(world, other, true);
    const struct hr_partition_map *map = hr_ownership_map(hr_core_ownership(any_core(world)));
    const uint64_t version = map->version;
    idle(world, 5000);
    assert_int_equal(hr_core_journals(any_core(world), 0).away, 1);
    assert_int_equal(map->version, version + 1);
    cluster_boot(&world->cluster, other);
    idle(world, 5000);
    assert_int_equal(hr_core_journals(any_core(world), 0).away, 0);
    close_world(world);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(the_standby_takes_over_and_a_returning_node_gets_nothing),
        cmocka_unit_test(weights_and_hosts_choose_the_roles),
        cmocka_unit_test(the_layout_changes_only_when_all_agree),
        cmocka_unit_test(the_journal_of_a_node_without_partitions_is_missed),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
