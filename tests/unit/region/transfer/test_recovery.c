/* What a replaced owner still has is merged into the new owner's counters when it returns. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>

#include <cmocka.h>

#include "region/ownership/ownership_state.h"
#include "tests/lib/region_sim.h"

#define USER SIM_SLOT_USERS /* has a quota */

struct scene {
    struct sim *sim;
    uint32_t owner, standby;
};

static void spend(struct sim *sim, uint32_t units)
{
    for (uint32_t i = 0; i < units; i++) {
        assert_true(region_spend(sim, USER));
    }
    region_run(sim, MS(150)); /* until it is stored */
}

static uint64_t settled_count(struct sim *sim)
{
    assert_true(region_settle(sim, SECONDS(20)));
    assert_null(sim->violation);
    return region_spent_at(sim, region_owner(sim, hr_partition_of(sim->counters[USER])), USER);
}

/* A region in which 100 units are spent and replicated. */
static struct scene open_scene(uint32_t nodes)
{
    struct sim *sim = region_new(nodes, nodes);
    uint32_t partition = hr_partition_of(sim->counters[USER]);
    region_heal(sim);
    assert_int_equal(settled_count(sim), 0);
    spend(sim, 100);
    return (struct scene){sim, region_owner(sim, partition), hr_ownership_standby(sim->nodes[0].ownership, partition)};
}

/* The owner spends 30 more without its standby, and is paused. The standby takes over and spends 7. */
static struct scene lose_standby_then_owner(void)
{
    struct scene scene = open_scene(3);
    region_crash(scene.sim, scene.standby);
    region_run(scene.sim, MS(600));
    spend(scene.sim, 30);
    region_set_pause(scene.sim, scene.owner, true);
    region_start(scene.sim, scene.standby);
    region_run(scene.sim, SECONDS(4));
    spend(scene.sim, 7);
    return scene;
}

static void restart_until_recovering(struct sim *sim, uint32_t node)
{
    region_crash(sim, node);
    assert_int_equal(settled_count(sim), 107);
    region_start(sim, node);
    region_run(sim, MS(100));
}

static void spending_on_the_old_owners_disk_is_merged(void **state)
{
    (void)state;
    struct scene scene = lose_standby_then_owner();
    restart_until_recovering(scene.sim, scene.owner);
    assert_int_equal(settled_count(scene.sim), 137);
    region_free(scene.sim);
}

static void a_paused_owner_is_merged_over_a_lossy_network(void **state)
{
    (void)state;
    struct scene scene = lose_standby_then_owner();
    region_heal(scene.sim);
    scene.sim->faults =
        (struct sim_faults){.loss_percent = 10, .double_percent = 10, .delay_max = MS(20), .reorders = true};
    assert_int_equal(settled_count(scene.sim), 137);
    region_free(scene.sim);
}

/* The sender gets its receipt soon, however long the holder's flush interval is. */
static void a_merge_does_not_wait_for_the_flush_interval(void **state)
{
    (void)state;
    struct scene scene = lose_standby_then_owner();
    struct hr_ownership *heir =
        scene.sim->nodes[region_owner(scene.sim, hr_partition_of(scene.sim->counters[USER]))].ownership;
    heir->changes.counters_saved = heir->changes.counters_due;
    region_heal(scene.sim);
    region_run(scene.sim, MS(500));
    assert_true(hr_ownership_awaits_counters(heir));
    region_free(scene.sim);
}

static void a_repeated_merge_charges_once(void **state)
{
    (void)state;
    struct scene scene = lose_standby_then_owner();
    restart_until_recovering(scene.sim, scene.owner);
    region_run(scene.sim, MS(300));
    region_crash(scene.sim, scene.owner);
    region_start(scene.sim, scene.owner);
    assert_int_equal(settled_count(scene.sim), 137);
    region_free(scene.sim);
}

/* The second start no longer knows under which epoch it held the partition, so the greater count holds. */
static void a_crash_before_the_merge_does_not_cancel_it(void **state)
{
    (void)state;
    struct scene scene = lose_standby_then_owner();
    uint32_t heir = region_owner(scene.sim, hr_partition_of(scene.sim->counters[USER]));
    region_cut(scene.sim, scene.owner, heir, true);
    restart_until_recovering(scene.sim, scene.owner);
    region_run(scene.sim, SECONDS(2));
    region_crash(scene.sim, scene.owner);
    region_heal(scene.sim);
    assert_int_equal(settled_count(scene.sim), 130);
    region_free(scene.sim);
}

static void owner_and_standby_that_die_together_are_merged(void **state)
{
    (void)state;
    struct scene scene = open_scene(5);
    region_crash(scene.sim, scene.owner);
    region_crash(scene.sim, scene.standby);
    assert_int_equal(settled_count(scene.sim), 0);
    spend(scene.sim, 7);
    region_start(scene.sim, scene.standby); /* its copy is merged by maximum */
    assert_int_equal(settled_count(scene.sim), 100);
    region_start(scene.sim, scene.owner);
    assert_int_equal(settled_count(scene.sim), 107);
    region_free(scene.sim);
}

/* Runs until the node has just taken the quota of some user, and returns that user. */
static uint32_t run_until_taken(struct sim *sim, uint32_t node)
{
    for (uint32_t step = 0; step < 1000; step++) {
        region_run(sim, SIM_STEP_NS);
        for (uint32_t user = SIM_SLOT_USERS; user < SIM_USERS; user++) {
            if (region_owner(sim, hr_partition_of(sim->counters[user])) == node) {
                return user;
            }
        }
    }
    fail_msg("no quota has moved");
    return 0;
}

/* A new owner stores counters before it stores that their partition has arrived, so after a crash it is sent again. */
static void a_repeated_hand_over_keeps_what_the_new_owner_stored(void **state)
{
    (void)state;
    struct sim *sim = region_new(1, 3);
    sim->is_first_joined = true;
    region_start(sim, 0);
    region_run(sim, SECONDS(1));
    for (uint32_t user = SIM_SLOT_USERS; user < SIM_USERS; user++) {
        assert_true(region_spend(sim, user));
    }
    region_heal(sim);
    uint32_t user = run_until_taken(sim, 1);
    region_crash(sim, 0);
    region_crash(sim, 2);
    assert_true(region_spend(sim, user));
    region_run(sim, MS(700)); /* until the store goes on without the standby */
    region_crash(sim, 1);
    region_heal(sim);
    assert_true(region_settle(sim, SECONDS(20)));
    assert_null(sim->violation);
    assert_int_equal(region_spent_at(sim, 1, user), 2);
    region_free(sim);
}

static void an_ordinary_failover_charges_nothing_more(void **state)
{
    (void)state;
    struct scene scene = open_scene(3);
    region_crash(scene.sim, scene.owner);
    assert_int_equal(settled_count(scene.sim), 100);
    spend(scene.sim, 7);
    region_start(scene.sim, scene.owner);
    assert_int_equal(settled_count(scene.sim), 107);
    region_free(scene.sim);
}

/* The backup says that the node holds the partition, but the node handed it over in good order later. */
static void a_restored_backup_is_not_counted_twice(void **state)
{
    (void)state;
    static struct sim_disk backup;
    struct scene scene = open_scene(3);
    backup = scene.sim->nodes[scene.owner].disk;
    spend(scene.sim, 7);
    region_leave(scene.sim, scene.owner);
    assert_int_equal(settled_count(scene.sim), 107);
    scene.sim->nodes[scene.owner].disk = backup;
    region_start(scene.sim, scene.owner);
    assert_int_equal(settled_count(scene.sim), 107);
    region_free(scene.sim);
}

static void a_node_that_founded_its_own_region_brings_its_spending(void **state)
{
    (void)state;
    struct sim *sim = region_new(1, 3);
    region_start(sim, 2);
    hr_ownership_note_seeds(sim->nodes[2].ownership, (struct hr_swim_seeds){.is_first_self = true}, 0, 0);
    assert_int_equal(settled_count(sim), 0);
    spend(sim, 100);
    region_crash(sim, 2);
    region_start(sim, 0);
    region_start(sim, 1);
    assert_int_equal(settled_count(sim), 0);
    region_start(sim, 2);
    region_run(sim, MS(100));
    sim->violation = NULL; /* two regions that do not know each other both answer */
    assert_int_equal(settled_count(sim), 100);
    region_free(sim);
}

static uint32_t offered_by(const struct sim *sim, uint32_t node)
{
    return hr_ownership_counts(sim->nodes[node].ownership, 0).offered;
}

static void a_standby_that_stops_just_after_its_owners_crash_loses_no_count(void **state)
{
    (void)state;
    struct scene scene = open_scene(4); /* the owner is not the leader, so the standby is replaced at once */
    region_run(scene.sim, SECONDS(1));
    region_crash(scene.sim, scene.owner);
    region_leave(scene.sim, scene.standby);
    region_run(scene.sim, SECONDS(4));
    assert_int_equal(settled_count(scene.sim), 100);
    region_start(scene.sim, scene.standby);
    assert_int_equal(settled_count(scene.sim), 100);
    assert_int_equal(offered_by(scene.sim, scene.standby), 0);
    region_free(scene.sim);
}

/* All of its partitions are moving, so its stored map alone does not show that it lacks them. */
static void a_wiped_source_that_restarts_before_its_eviction_overwrites_no_copy(void **state)
{
    (void)state;
    struct scene scene = open_scene(2);
    struct sim *sim = scene.sim;
    region_leave(sim, scene.owner);
    for (int step = 0; !hr_partition_map_has_source(hr_ownership_map(sim->nodes[scene.standby].ownership)); step++) {
        assert_true(step < 1000);
        region_run(sim, SIM_STEP_NS);
    }
    region_crash(sim, scene.owner);
    region_wipe(sim, scene.owner);

    region_start(sim, scene.owner);
    for (int step = 0; !sim->nodes[scene.owner].ownership->view.has_lost_store; step++) {
        assert_true(step < 1000);
        region_run(sim, SIM_STEP_NS);
    }
    region_run(sim, MS(150)); /* until it is stored */
    region_crash(sim, scene.owner);
    region_start(sim, scene.owner);
    assert_int_equal(settled_count(sim), 100);
    region_free(sim);
}

/* Clears the counter at its owner, as a reset and the sweep would. */
static void clear_counter(struct sim *sim)
{
    struct fixture *fixture = &sim->nodes[region_owner(sim, hr_partition_of(sim->counters[USER]))].fixture;
    hr_limiter_apply_forgotten(fixture->limiter, sim->counters[USER], fixture->now);
}

static void an_outdated_copy_is_not_merged_after_clean_moves(void **state)
{
    (void)state;
    struct scene scene = open_scene(5);
    region_run(scene.sim, SECONDS(1));
    region_crash(scene.sim, scene.standby);
    assert_int_equal(settled_count(scene.sim), 100);
    clear_counter(scene.sim);
    region_leave(scene.sim, scene.owner);
    assert_int_equal(settled_count(scene.sim), 0);
    region_start(scene.sim, scene.standby);
    assert_int_equal(region_spent_at(scene.sim, scene.standby, USER), 100);
    assert_int_equal(settled_count(scene.sim), 0);
    assert_int_equal(offered_by(scene.sim, scene.standby), 0);
    region_free(scene.sim);
}

static void no_timer_ends_custody(void **state)
{
    (void)state;
    struct scene scene = lose_standby_then_owner();
    const uint32_t partition = hr_partition_of(scene.sim->counters[USER]);
    const uint32_t heir = region_owner(scene.sim, partition);
    region_cut(scene.sim, scene.owner, heir, true);
    region_set_pause(scene.sim, scene.owner, false);
    region_run(scene.sim, SECONDS(20));
    assert_true(hr_recovery_keeps(hr_ownership_recovery(scene.sim->nodes[scene.owner].ownership), partition));
    assert_int_equal(region_spent_at(scene.sim, scene.owner, USER), 130);
    region_heal(scene.sim);
    region_run(scene.sim, SECONDS(10));
    assert_in_range(settled_count(scene.sim), 130, 137);
    assert_int_equal(offered_by(scene.sim, scene.owner), 0);
    region_free(scene.sim);
}

static void the_receipt_waits_for_the_holders_store(void **state)
{
    (void)state;
    struct scene scene = lose_standby_then_owner();
    const uint32_t partition = hr_partition_of(scene.sim->counters[USER]);
    struct hr_ownership *heir = scene.sim->nodes[region_owner(scene.sim, partition)].ownership;
    const struct hr_recovery *recovery = hr_ownership_recovery(scene.sim->nodes[scene.owner].ownership);
    heir->changes.counters_saved = heir->changes.counters_due;
    region_heal(scene.sim);
    region_run(scene.sim, SECONDS(3));
    assert_int_equal(recovery->partitions[partition].state, HR_CUSTODY_ACCEPTED);
    hr_ownership_counters_saved(heir, INT64_MAX);
    region_run(scene.sim, MS(100));
    assert_false(hr_recovery_keeps(recovery, partition));
    region_free(scene.sim);
}

static void only_redundant_counters_are_covered_across_a_crash_or_an_older_node(void **state)
{
    (void)state;
    for (uint32_t kind = 0; kind < HR_CUSTODY_KINDS; kind++) {
        const struct hr_custody custody = {.kind = (uint8_t)kind, .id = {10, 2}}, unknown = {.kind = (uint8_t)kind};
        const bool is_redundant = kind == HR_CUSTODY_REDUNDANT;
        assert_true(hr_custody_is_covered(&custody, custody.id));
        assert_false(hr_custody_is_covered(&custody, (struct hr_replication_id){12, 2}));
        assert_false(hr_custody_is_covered(&unknown, HR_REPLICATION_ID_NONE));
        assert_int_equal(hr_custody_is_covered(&custody, (struct hr_replication_id){10, 4}), is_redundant);
        assert_int_equal(hr_custody_is_covered(&custody, HR_REPLICATION_ID_LEGACY), is_redundant);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(spending_on_the_old_owners_disk_is_merged),
        cmocka_unit_test(a_paused_owner_is_merged_over_a_lossy_network),
        cmocka_unit_test(a_merge_does_not_wait_for_the_flush_interval),
        cmocka_unit_test(a_repeated_merge_charges_once),
        cmocka_unit_test(a_crash_before_the_merge_does_not_cancel_it),
        cmocka_unit_test(owner_and_standby_that_die_together_are_merged),
        cmocka_unit_test(a_repeated_hand_over_keeps_what_the_new_owner_stored),
        cmocka_unit_test(an_ordinary_failover_charges_nothing_more),
        cmocka_unit_test(a_restored_backup_is_not_counted_twice),
        cmocka_unit_test(a_node_that_founded_its_own_region_brings_its_spending),
        cmocka_unit_test(a_standby_that_stops_just_after_its_owners_crash_loses_no_count),
        cmocka_unit_test(a_wiped_source_that_restarts_before_its_eviction_overwrites_no_copy),
        cmocka_unit_test(an_outdated_copy_is_not_merged_after_clean_moves),
        cmocka_unit_test(no_timer_ends_custody),
        cmocka_unit_test(the_receipt_waits_for_the_holders_store),
        cmocka_unit_test(only_redundant_counters_are_covered_across_a_crash_or_an_older_node),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
