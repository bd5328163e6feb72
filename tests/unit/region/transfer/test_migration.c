/* Copies to standbys, and nodes that leave, in a simulated region. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdio.h>

#include <cmocka.h>

#include "limiter/limiter_state.h"
#include "limiter/memory/accounts.h"
#include "region/ownership/ownership_state.h"
#include "tests/lib/chosen_defect.h"
#include "tests/lib/region_sim.h"

static struct sim *start_region(uint64_t seed, uint32_t count)
{
    struct sim *sim = region_new(seed, count);
    for (uint32_t i = 0; i < count; i++) {
        region_start(sim, i);
    }
    assert_true(region_settle(sim, SECONDS(20)));
    return sim;
}

static void only_the_owner_and_its_standby_have_a_copy(void **state)
{
    (void)state;
    struct sim *sim = start_region(1, 3);
    for (uint32_t i = 0; i < 3; i++) {
        const struct sim_node *node = &sim->nodes[i];
        for (uint32_t p = 0; p < HR_PARTITIONS; p++) {
            uint32_t standby = hr_ownership_standby(node->ownership, p);
            assert_int_equal(hr_ownership_copy_member(node->ownership, p, node->fixture.now.steady), standby);
            assert_int_equal(hr_ownership_has_copy(node->ownership, p), i == standby || i == region_owner(sim, p));
        }
    }
    region_free(sim);
}

#define LARGE_COUNTERS 100
#define LEASES_EACH 30

/* Fills the first partitions of node 0 with counters of about 2 KiB each. */
static void fill(struct sim *sim)
{
    struct fixture *fixture = &sim->nodes[0].fixture;
    char text[64];
    for (uint32_t key = 0, count = 0; count < LARGE_COUNTERS; key++) {
        snprintf(text, sizeof(text), "user=large%u kind=s", key);
        assert_true(fixture_peek(fixture, text, 1));
        uint32_t partition = hr_partition_of(fixture->decision.rows[0].counter);
        if (partition < 400 && region_owner(sim, partition) == 0) {
            count++;
            for (uint32_t i = 0; i < LEASES_EACH; i++) {
                assert_true(fixture_take(fixture, text, 1));
            }
        }
    }
    region_run(sim, MS(500));
}

/* Node 1 restarts with its partition map but no counters, so it needs full copies. */
static void restart_standby_empty(struct sim *sim)
{
    region_crash(sim, 1);
    sim->nodes[1].disk.counter_count = sim->nodes[1].disk.lease_count = 0;
    region_start(sim, 1);
}

static void full_copies_are_paced(void **state)
{
    (void)state;
    struct sim *sim = start_region(1, 2);
    fill(sim);
    restart_standby_empty(sim);
    const struct hr_table *table = &sim->nodes[1].fixture.limiter->table;
    for (uint32_t step = 0; step < 100; step++) {
        uint32_t before = table->count;
        region_run(sim, SIM_STEP_NS);
        assert_in_range(table->count - before, 0, 8);
    }
    assert_int_equal(table->count, LARGE_COUNTERS);
    region_free(sim);
}

static void changes_are_replicated_while_the_full_copy_waits(void **state)
{
    (void)state;
    struct sim *sim = start_region(1, 2);
    uint32_t checked = 0;
    fill(sim);
    restart_standby_empty(sim);
    region_run(sim, 3 * SIM_STEP_NS);
    for (uint32_t step = 0; step < 60; step++) {
        region_run(sim, SIM_STEP_NS);
        for (uint32_t user = SIM_SLOT_USERS; user < SIM_USERS; user++) {
            (void)region_spend(sim, user);
            assert_true(region_spent_at(sim, 1, user) >= sim->nodes[0].safe_spent[user]);
            checked += sim->nodes[0].safe_spent[user] > 0;
        }
    }
    assert_true(checked > 0);
    region_free(sim);
}

static void restart(struct sim *sim, uint32_t node)
{
    region_leave(sim, node);
    for (hr_ns end = sim->now + SECONDS(2); sim->now < end && sim->nodes[node].is_up;) {
        region_run(sim, SIM_STEP_NS);
    }
    region_crash(sim, node);
    region_start(sim, node);
}

/* A change of members resets what the leader knows of who is dead. By id the nodes are 1 < 0 < 2, so without node 1 the
 * dead node 0 would be needed for a majority. */
static void a_leave_right_after_a_restart_keeps_the_majority(void **state)
{
    (void)state;
    for (hr_ns delay = MS(100); delay <= MS(700); delay += MS(200)) {
        struct sim *sim = start_region(1, 3);
        region_crash(sim, 0);
        region_run(sim, SECONDS(2));
        restart(sim, 2);
        region_run(sim, delay);
        restart(sim, 1);
        assert_true(region_settle(sim, SECONDS(10)));
        region_free(sim);
    }
}

/* A node of the simulation has room for 256 counters. */
#define CUSTOMERS 270

static uint32_t partition_of_customer(struct fixture *fixture, uint32_t customer, char text[64])
{
    snprintf(text, 64, "user=c%u kind=q", customer);
    assert_true(fixture_peek(fixture, text, 1));
    return hr_partition_of(fixture->decision.rows[0].counter);
}

static void serve_customers(struct sim *sim, uint32_t first, uint32_t end)
{
    char text[64];
    for (uint32_t customer = first; customer < end; customer++) {
        uint32_t owner = region_owner(sim, partition_of_customer(&sim->nodes[0].fixture, customer, text));
        assert_true(fixture_take(&sim->nodes[owner].fixture, text, 1));
        region_run(sim, MS(50));
    }
    region_run(sim, SECONDS(2));
}

/* Requires that each node that claims a customer's partition has the count. Returns how many do. */
static uint32_t count_copies(struct sim *sim, uint32_t customers)
{
    char text[64];
    uint32_t copies = 0;
    for (struct sim_node *node = sim->nodes; node < sim->nodes + sim->node_count; node++) {
        for (uint32_t customer = 0; node->is_up && customer < customers; customer++) {
            if (hr_ownership_has_copy(node->ownership, partition_of_customer(&node->fixture, customer, text))) {
                assert_int_equal(fixture_remaining(&node->fixture, text, "units"), 1000000 - 1);
                copies++;
            }
        }
    }
    return copies;
}

static void copies_give_way_to_customers_and_come_back(void **state)
{
    (void)state;
    struct sim *sim = start_region(1, 3);
    serve_customers(sim, 0, CUSTOMERS - 20);
    assert_int_equal(count_copies(sim, CUSTOMERS - 20), 2 * (CUSTOMERS - 20));
    region_leave(sim, 2);
    region_run(sim, SECONDS(10));
    assert_true(!sim->nodes[2].is_up && region_settle(sim, SECONDS(20)));
    serve_customers(sim, CUSTOMERS - 20, CUSTOMERS);
    assert_in_range(count_copies(sim, CUSTOMERS), CUSTOMERS + 100, 2 * CUSTOMERS - 1);
    assert_true(sim->nodes[0].ownership->handover.hand.shed.missing > 0);

    sim->nodes[2].disk.counter_count = 0;
    region_start(sim, 2);
    region_run(sim, SECONDS(30));
    assert_true(region_settle(sim, SECONDS(20)));
    assert_int_equal(count_copies(sim, CUSTOMERS), 2 * CUSTOMERS);
    for (uint32_t i = 0; i < 3; i++) {
        assert_int_equal(sim->nodes[i].ownership->handover.hand.shed.missing, 0);
    }
    region_free(sim);
}

static uint32_t copies_missing_at(const struct sim *sim, uint32_t node)
{
    return sim->nodes[node].ownership->handover.hand.shed.missing;
}

static void a_copy_stays_while_its_owners_store_fails(void **state)
{
    (void)state;
    struct sim *sim = start_region(1, 2);
    struct hr_ownership *owner = sim->nodes[0].ownership;
    struct fixture *standby = &sim->nodes[1].fixture;
    serve_customers(sim, 0, 100);
    owner->changes.counters_saved = owner->changes.counters_due;
    hr_ownership_note_store(owner, 1, false, sim->nodes[0].fixture.now.steady);
    region_run(sim, MS(300));

    char text[64];
    for (uint32_t customer = 100; hr_limiter_memory_level(standby->limiter) < HR_MEMORY_SHORT; customer++) {
        if (region_owner(sim, partition_of_customer(standby, customer, text)) == 1) {
            assert_true(fixture_take(standby, text, 1));
        }
    }
    region_run(sim, SECONDS(2));
    assert_int_equal(copies_missing_at(sim, 1), 0);

    hr_ownership_counters_saved(owner, INT64_MAX);
    region_run(sim, SECONDS(2));
    assert_true(copies_missing_at(sim, 1) > 0);
    region_free(sim);
}

#define BUCKETS 100

/* The node that answers for a customer's bucket. Its fixture then has the decision of a peek. */
static struct fixture *owner_of_bucket(struct sim *sim, const char *customer)
{
    (void)fixture_peek(&sim->nodes[0].fixture, customer, 1);
    uint32_t owner = region_owner(sim, hr_partition_of(sim->nodes[0].fixture.decision.rows[0].counter));
    assert_true(owner < sim->node_count);
    return &sim->nodes[owner].fixture;
}

/* Node 2 leaves, and its link to another node is cut while partitions are on their way. */
static void a_bucket_refills_while_its_hand_over_is_held_up(void **state)
{
    (void)state;
    struct fixture_limit limit = {.name = "b", .key = "user", .rule = any_rule(HR_TOKEN_BUCKET, 1000)};
    limit.rule.rate = 1;
    limit.rule.period_ns = MS(100);
    char customers[BUCKETS][16];
    for (uint32_t round = 0; round < 4; round++) {
        struct sim *sim = start_region(1 + round, 3);
        for (uint32_t i = 0; i < 3; i++) {
            fixture_load(&sim->nodes[i].fixture, &limit, 1);
        }
        for (uint32_t key = 0, count = 0; count < BUCKETS; key++) {
            snprintf(customers[count], sizeof(customers[count]), "user=%u", key);
            struct fixture *owner = owner_of_bucket(sim, customers[count]);
            count += owner == &sim->nodes[2].fixture && fixture_take(owner, customers[count], 1000);
        }
        const hr_ns spent_at = sim->now;
        const struct hr_migration_peer *peers = sim->nodes[2].ownership->handover.migration.peers;
        region_run(sim, MS(500));
        region_leave(sim, 2);
        while (peers[0].give_at + peers[1].give_at == 0 && sim->nodes[2].is_up) {
            region_run(sim, SIM_STEP_NS);
        }
        region_cut(sim, 2, round % 2, true);
        region_run(sim, round < 2 ? MS(900) : SECONDS(10));
        region_heal(sim);
        region_run(sim, SECONDS(5));
        assert_true(region_settle(sim, SECONDS(20)));
        const uint64_t gained = (uint64_t)((sim->now - spent_at) / MS(100));
        for (uint32_t i = 0; i < BUCKETS; i++) {
            uint64_t remaining = fixture_remaining(owner_of_bucket(sim, customers[i]), customers[i], "b");
            assert_in_range(remaining, gained - 1, gained + 1);
        }
        region_free(sim);
    }
}

static struct hr_ownership_counts counts_of(const struct sim *sim, uint32_t node)
{
    return hr_ownership_counts(sim->nodes[node].ownership, sim->nodes[node].fixture.now.steady);
}

/* Node 0 crashes when it has begun to hand partitions to a new node. */
static void a_failover_during_a_move_is_counted(void **state)
{
    (void)state;
    for (uint64_t seed = 1; seed <= 3; seed++) {
        struct sim *sim = region_new(seed, 4);
        for (uint32_t i = 0; i < 3; i++) {
            region_start(sim, i);
        }
        assert_true(region_settle(sim, SECONDS(20)));
        const struct hr_ownership_counts before = counts_of(sim, 0);
        region_start(sim, 3);
        for (hr_ns end = sim->now + SECONDS(20); counts_of(sim, 0).given == before.given;) {
            assert_true(sim->now < end);
            region_run(sim, SIM_STEP_NS);
        }
        const uint32_t lost = counts_of(sim, 0).held;
        region_crash(sim, 0);
        region_run(sim, SECONDS(5));
        assert_true(region_settle(sim, SECONDS(20)));
        assert_in_range(counts_of(sim, 1).inherited + counts_of(sim, 2).inherited + counts_of(sim, 3).inherited, lost,
                        before.held);
        region_free(sim);
    }
}

/* Node 0 has sent it, but node 3 has not got it. */
static bool is_in_transit(const struct sim *sim, uint32_t p)
{
    const struct hr_ownership *source = sim->nodes[0].ownership;
    return source->handover.recovery.partitions[p].state == HR_CUSTODY_KEPT &&
           hr_assignment_is_moving(&source->view.map.assignments[p]) &&
           hr_ownership_holding(sim->nodes[3].ownership, p) == HR_HOLDING_NOT;
}

/* Nobody hears node 0 from the middle of a hand-over on, so it is evicted. The move goes on from a copy, or ends. */
static void a_replaced_source_offers_its_strict_entries(void **state)
{
    (void)state;
    struct sim *sim = region_new(1, 4);
    for (uint32_t i = 0; i < 3; i++) {
        region_start(sim, i);
    }
    assert_true(region_settle(sim, SECONDS(20)));
    const uint64_t given = counts_of(sim, 0).given;
    region_start(sim, 3);
    for (hr_ns end = sim->now + SECONDS(20); counts_of(sim, 0).given == given;) {
        assert_true(sim->now < end);
        region_run(sim, SIM_STEP_NS);
    }
    for (uint32_t i = 1; i < 4; i++) {
        region_cut(sim, 0, i, true);
    }
    region_run(sim, 20 * SIM_STEP_NS);
    bool is_lost[HR_PARTITIONS];
    uint32_t lost = 0, offered = 0;
    for (uint32_t p = 0; p < HR_PARTITIONS; p++) {
        is_lost[p] = is_in_transit(sim, p);
        lost += is_lost[p];
    }
    region_run(sim, SECONDS(5));
    region_heal(sim);
    for (hr_ns end = sim->now + SECONDS(5); sim->now < end; region_run(sim, SIM_STEP_NS)) {
        for (uint32_t p = 0; p < HR_PARTITIONS; p++) {
            if (is_lost[p] && hr_ownership_is_merging(sim->nodes[0].ownership, p)) {
                is_lost[p] = false;
                offered++;
            }
        }
    }
    assert_true(lost > 0);
    assert_int_equal(offered, lost);
    region_free(sim);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(only_the_owner_and_its_standby_have_a_copy),
        cmocka_unit_test(full_copies_are_paced),
        cmocka_unit_test(a_copy_stays_while_its_owners_store_fails),
        cmocka_unit_test(copies_give_way_to_customers_and_come_back),
        cmocka_unit_test(changes_are_replicated_while_the_full_copy_waits),
        cmocka_unit_test(a_leave_right_after_a_restart_keeps_the_majority),
        cmocka_unit_test(a_bucket_refills_while_its_hand_over_is_held_up),
        cmocka_unit_test(a_failover_during_a_move_is_counted),
        cmocka_unit_test(a_replaced_source_offers_its_strict_entries),
    };
    choose_defect();
    return cmocka_run_group_tests(tests, NULL, NULL);
}
