/* A strict quota under load in two regions of three nodes: clean stops and cut links cost no unit. */
#define REGIONS 2
#define NODES_EACH 3
#include "region/global/strict/keeper/cap_backup.h"
#include "tests/unit/node/core/cap_cluster.h"

#define CUSTOMERS 24
#define ALL_NODES 7U /* of a region, as bits */

struct trial {
    struct world *world;
    uint64_t quota, spent[CUSTOMERS];
    bool is_closed[NODES];   /* to clients */
    uint32_t deaf_ms[NODES]; /* a node receives nothing for this long after a stop begins, as on a busy machine */
};

static struct trial trial;

static uint32_t below(uint32_t bound)
{
    return (uint32_t)hr_rng_below(&trial.world->cluster.rng, bound);
}

static void note_load(struct cluster *cluster, const struct hr_call *call, struct hr_span frame)
{
    static struct hr_response_decision decision;
    struct hr_message message;
    (void)cluster;
    assert_int_equal(hr_message_decode(frame, &message), HR_OK);
    if (hr_unpack_decision(&(struct hr_unpacker){message.result}, &decision) == HR_OK) {
        trial.spent[call->msgid] += decision.allowed;
    }
}

/* An admission counts as one unit, so any other cost must be denied. */
static void request(uint32_t index, uint32_t customer, uint64_t cost)
{
    trial.world->customer = customer;
    trial.world->cost = cost;
    ask_as(trial.world, index, QUOTA, customer);
}

/* Each customer asks each region about four times a second. */
static void load(uint32_t ms)
{
    struct cluster *cluster = &trial.world->cluster;
    for (; ms > 0; ms--) {
        cluster_step(cluster);
        const uint32_t index = below(NODES), customer = below(125);
        if (customer < CUSTOMERS && !trial.is_closed[index]) {
            request(index, customer, 1);
        }
    }
}

static void begin(uint64_t seed, uint64_t quota)
{
    struct setting setting = daily(quota);
    setting.hot_max = 2 * CUSTOMERS;
    trial = (struct trial){.world = open_with(seed, &setting), .quota = quota};
    trial.world->cluster.on_answer = note_load;
    load(1000);
}

/* The nodes begin to stop within `spread_ms`. */
static void stop(uint32_t nodes, uint32_t spread_ms)
{
    struct cluster *cluster = &trial.world->cluster;
    uint32_t left_ms[NODES] = {0}, begin_ms[NODES];
    for (uint32_t i = 0; i < NODES; i++) {
        begin_ms[i] = below(spread_ms);
    }
    for (uint32_t ms = 1, running = nodes; running != 0; ms++) {
        for (uint32_t i = 0; i < NODES; i++) {
            if ((running >> i & 1) != 0 && ms > begin_ms[i] && continue_stop(cluster, i, ms, &left_ms[i])) {
                running &= ~(1U << i);
            }
            trial.is_closed[i] |= left_ms[i] != 0 && ms >= left_ms[i] + FAREWELL_MS;
            cluster->is_deaf[i] = running != 0 && ms < trial.deaf_ms[i];
        }
        load(1);
    }
}

/* The nodes return 2 to 6 s apart. */
static void start(uint32_t nodes)
{
    for (uint32_t i = 0; i < NODES; i++) {
        if ((nodes >> i & 1) != 0) {
            load(2000 + below(4000));
            cluster_boot(&trial.world->cluster, i);
            trial.is_closed[i] = false;
        }
    }
    load(5000);
}

static void restart(uint32_t nodes, uint32_t spread_ms)
{
    stop(nodes, spread_ms);
    start(nodes);
}

static uint64_t left_in(uint32_t region, uint32_t customer)
{
    assert_true(spend(trial.world, region, QUOTA, customer, 0));
    return trial.world->row.region_remaining;
}

static void spend_the_rest(void)
{
    struct world *world = trial.world;
    idle(world, 3000);
    world->cluster.on_answer = note_answer;
    for (uint32_t turn = 0; turn < 8 * REGIONS; turn++) {
        for (uint32_t customer = 0; customer < CUSTOMERS; customer++) {
            const uint64_t left = left_in(turn % REGIONS, customer), cost = left + (left == 0);
            trial.spent[customer] += spend(world, turn % REGIONS, QUOTA, customer, cost) ? cost : 0;
        }
        idle(world, 200);
    }
    close_world(world);
    for (uint32_t customer = 0; customer < CUSTOMERS; customer++) {
        assert_int_equal(trial.spent[customer], trial.quota);
    }
}

/* Both regions ask for loans, at such times that the cut catches some on their way. */
static void loans_in_transit_arrive_after_a_reboot(void **state)
{
    (void)state;
    begin(2, 4000);
    for (uint32_t customer = 0; customer < CUSTOMERS; customer++) {
        request(customer % REGIONS * NODES_EACH, customer, 3000);
        load(5);
    }
    load(40);
    cut(trial.world, 0, true);
    restart(ALL_NODES, 1);
    cut(trial.world, 0, false);
    load(10000);
    spend_the_rest();
}

/* The borrower restarts too, and so does not ask again. */
static void an_interrupted_loan_arrives_unasked(void **state)
{
    (void)state;
    const struct setting setting = daily(4000);
    struct world *world = open_with(2, &setting);
    trial = (struct trial){.world = world};
    world->cluster.on_answer = note_load;
    for (uint32_t customer = 0; customer < CUSTOMERS; customer++) {
        request(0, customer, 2100);
        idle(world, 15);
    }
    cut(world, 0, true);
    idle(world, 500);
    for (uint32_t i = 0; i < NODES; i++) {
        hr_core_drain(world->cluster.cores[i], cluster_now(&world->cluster, i));
    }
    idle(world, SAVE_MS);
    for (uint32_t i = 0; i < NODES; i++) {
        cluster_crash(&world->cluster, i);
        cluster_boot(&world->cluster, i);
    }
    cut(world, 0, false);
    idle(world, 10000);
    world->cluster.on_answer = note_answer;
    for (uint32_t customer = 0; customer < CUSTOMERS; customer++) {
        const uint64_t borrower = left_in(0, customer);
        assert_int_equal(borrower + left_in(1, customer), 4000);
    }
    close_world(world);
}

static void a_stopping_node_preallocates_nothing(void **state)
{
    (void)state;
    begin(5, 4000);
    struct cluster *cluster = &trial.world->cluster;
    for (uint32_t i = 0; i < NODES_EACH; i++) {
        hr_core_drain(cluster->cores[i], cluster_now(cluster, i));
    }
    for (uint32_t customer = 0; customer < CUSTOMERS; customer += 2) {
        request(NODES_EACH, customer, 3000); /* the other region asks for a loan */
        request(0, customer + 1, 1);
    }
    idle(trial.world, 500);
    for (uint32_t i = 0; i < NODES_EACH; i++) {
        cluster_crash(cluster, i);
        cluster_boot(cluster, i);
    }
    load(5000);
    spend_the_rest();
}

static uint64_t given_by(uint32_t index)
{
    const struct cluster *cluster = &trial.world->cluster;
    return hr_ownership_counts(hr_core_ownership(cluster->cores[index]), cluster_now(cluster, index).steady).given;
}

/* The first region gets no more requests, because a deaf node would lose the answers to some that were charged. */
static void begin_idle_with_slow_disks(void)
{
    begin(6, 4000);
    trial.world->cluster.store_ns = MS(20);
    for (uint32_t i = 0; i < NODES_EACH; i++) {
        trial.is_closed[i] = true;
    }
    load(500);
}

/* The last node of the region is evicted before it returns. */
static void assert_reboot_costs_nothing(void)
{
    const struct cluster *cluster = &trial.world->cluster;
    restart(ALL_NODES, 1);
    for (uint32_t i = 0; i < NODES_EACH; i++) {
        assert_int_equal(hr_cap_keeper_forfeited(hr_core_caps(cluster->cores[i]), cluster_now(cluster, i)), 0);
    }
    spend_the_rest();
}

/* The region stops while a restarted node gets its partitions back, and one node loses contact for 2.5 s. */
static void a_stop_finishes_a_move_despite_a_short_silence(void **state)
{
    (void)state;
    const uint32_t last = NODES_EACH - 1;
    for (uint32_t deaf = 0; deaf < NODES_EACH; deaf++) {
        begin_idle_with_slow_disks();
        stop(1U << last, 1);
        cluster_boot(&trial.world->cluster, last);
        for (uint64_t ms = 0, before = given_by(0); given_by(0) == before; ms++) {
            assert_true(ms < 10000);
            load(1);
        }
        trial.deaf_ms[deaf] = 2500;
        assert_reboot_costs_nothing();
    }
}

/* The leader hears late that the others are leaving too, and plans to hand its partitions to them. */
static void no_move_begins_to_a_node_that_is_shutting_down(void **state)
{
    (void)state;
    for (uint32_t deaf = 0; deaf < NODES_EACH; deaf++) {
        begin_idle_with_slow_disks();
        trial.deaf_ms[deaf] = 340;
        assert_reboot_costs_nothing();
    }
}

/* Two nodes hear late of the third one's stop, and agree on moves to it. It ignores them, so they need not wait. */
static void a_stop_does_not_wait_for_a_node_that_has_stopped(void **state)
{
    (void)state;
    for (uint32_t early = 0; early < NODES_EACH; early++) {
        begin_idle_with_slow_disks();
        struct cluster *cluster = &trial.world->cluster;
        const hr_ns began = cluster->now.steady;
        cluster->is_mute[early] = true;
        for (uint32_t ms = 0; ms < 400; ms++) {
            for (uint32_t i = 0; i < NODES_EACH; i++) {
                if (i == early || ms == 0) {
                    (void)hr_core_leave(cluster->cores[i], cluster_now(cluster, i));
                }
            }
            load(1);
        }
        cluster->is_mute[early] = false;
        stop(ALL_NODES, 1);
        assert_in_range(cluster->now.steady - began, 0, MS(5000));
        start(ALL_NODES);
        spend_the_rest();
    }
}

/* Otherwise the new owner would stop in the middle of a move that takes more than 10 s. */
static void receiving_partitions_restarts_the_timeout_of_a_stop(void **state)
{
    (void)state;
    begin(6, 4000);
    struct cluster *cluster = &trial.world->cluster;
    stop(1U, 1);
    cluster_boot(cluster, 0);
    assert_false(hr_core_is_leave_stalled(cluster->cores[0], cluster_now(cluster, 0).steady));
    load(11000);
    assert_int_equal(given_by(0), 0);
    assert_false(hr_core_is_leave_stalled(cluster->cores[0], cluster_now(cluster, 0).steady));
    load(11000);
    assert_true(hr_core_is_leave_stalled(cluster->cores[0], cluster_now(cluster, 0).steady));
    close_world(trial.world);
}

/* The lender reports all that it ever sent, and the borrower no longer knows that it has spent it. */
static void a_reclaimed_share_does_not_get_its_loans_again(void **state)
{
    (void)state;
    const struct setting setting = daily(4000);
    struct world *world = trial.world = open_with(3, &setting);
    assert_false(spend(world, 1, QUOTA, 0, 3000));
    idle(world, 2000);
    assert_true(spend(world, 1, QUOTA, 0, 3000));
    idle(world, 2000);
    const uint64_t kept = left_in(0, 0);
    for (uint32_t i = NODES_EACH; i < NODES; i++) {
        crash_briefly(world, i, false);
    }
    idle(world, 15000);
    for (uint32_t i = NODES_EACH; i < NODES; i++) {
        for (uint32_t p = 0; p < HR_PARTITIONS; p++) {
            hr_cap_backup_reclaim(hr_core_caps(world->cluster.cores[i]), p, cluster_now(&world->cluster, i));
        }
    }
    assert_false(spend(world, 1, QUOTA, 0, 4000));
    idle(world, 3000);
    assert_int_equal(left_in(0, 0) + left_in(1, 0), kept + 2000);
    close_world(world);
}

/* One region is low, and both spend at the same pace. */
static void busy_regions_do_not_lend_back_and_forth(void **state)
{
    (void)state;
    const struct setting setting = daily(40000);
    struct world *world = trial.world = open_with(4, &setting);
    assert_true(spend(world, 0, QUOTA, 0, 5000));
    assert_true(spend(world, 1, QUOTA, 0, 19000));
    idle(world, 40000); /* those costs no longer count as demand */
    for (uint32_t turn = 0; turn < 300; turn++) {
        assert_true(spend(world, turn % REGIONS, QUOTA, 0, 1));
        assert_true(turn < 50 || world->row.region_remaining > 2000);
        idle(world, 100);
    }
    close_world(world);
}

static void random_faults_cost_nothing(void **state)
{
    (void)state;
    begin(1, 2000);
    for (int fault = 0; fault < 10; fault++) {
        const uint32_t kind = below(4);
        if (kind == 0) {
            cut(trial.world, 0, true);
            load(2000 + below(6000));
        } else if (kind == 1) {
            restart(1U << below(NODES), 1);
        } else {
            restart(ALL_NODES << NODES_EACH * below(REGIONS), 40);
        }
        if (kind != 0 || below(2) == 0) {
            cut(trial.world, 0, false);
        }
    }
    cut(trial.world, 0, false);
    load(10000);
    spend_the_rest();
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(loans_in_transit_arrive_after_a_reboot),
        cmocka_unit_test(an_interrupted_loan_arrives_unasked),
        cmocka_unit_test(a_stopping_node_preallocates_nothing),
        cmocka_unit_test(a_stop_finishes_a_move_despite_a_short_silence),
        cmocka_unit_test(no_move_begins_to_a_node_that_is_shutting_down),
        cmocka_unit_test(a_stop_does_not_wait_for_a_node_that_has_stopped),
        cmocka_unit_test(receiving_partitions_restarts_the_timeout_of_a_stop),
        cmocka_unit_test(a_reclaimed_share_does_not_get_its_loans_again),
        cmocka_unit_test(busy_regions_do_not_lend_back_and_forth),
        cmocka_unit_test(random_faults_cost_nothing),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
