/* The region's part of several nodes, under virtual time and faults of every kind: no two ever answer for one
 * partition, everything is answered for again soon after it has healed, and what was spent goes where the partition
 * goes. Seeds: HEADROOM_SEEDS=FIRST:COUNT runs others than the few of every day. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>

#include "base/minmax.h"
#include "limiter/memory/estimates.h"
#include "region/ownership/ownership_state.h"
#include "tests/lib/region_sim.h"

struct seeds {
    uint64_t first, count;
};

static struct seeds seeds_of(uint64_t first, uint64_t count)
{
    char *text = getenv("HEADROOM_SEEDS"), *end;
    if (text == NULL) {
        return (struct seeds){first, count};
    }
    struct seeds seeds = {.first = strtoull(text, &end, 10)};
    seeds.count = *end == ':' ? strtoull(end + 1, NULL, 10) : 1;
    return seeds;
}

static void start_all(struct sim *sim)
{
    for (uint32_t i = 0; i < sim->node_count; i++) {
        region_start(sim, i);
    }
}

static void must_settle(struct sim *sim, const char *when)
{
    if (!region_settle(sim, SECONDS(20))) {
        fail_msg("seed %lu: %s, the region did not settle in 20 s", (unsigned long)sim->seed, when);
    }
    if (sim->violation != NULL) {
        fail_msg("seed %lu: %s: %s", (unsigned long)sim->seed, when, sim->violation);
    }
}

static void nodes_that_start_together_share_all_partitions(void **state)
{
    (void)state;
    for (uint32_t count = 1; count <= SIM_NODES_MAX; count++) {
        struct sim *sim = region_new(count, count);
        start_all(sim);
        must_settle(sim, "at the start");
        for (uint32_t i = 0; i < count; i++) {
            uint32_t held = hr_ownership_counts(sim->nodes[i].ownership, 0).held;
            assert_in_range(held, HR_PARTITIONS / count * 90 / 100, HR_PARTITIONS / count * 110 / 100 + 1);
        }
        region_free(sim);
    }
}

static void must_know_ages(struct sim *sim)
{
    for (uint32_t i = 0; i < 300; i++) {
        region_run(sim, MS(10));
        for (uint32_t pair = 0; pair < 16; pair++) {
            hr_ns age = pair / 4 == pair % 4 ? 0 : region_age(sim, pair / 4, pair % 4);
            if (age < 0 || age > 2 * SIM_STEP_NS + MS(1)) {
                fail_msg("seed %lu, from %u to %u: %ld ns", (unsigned long)sim->seed, pair / 4, pair % 4, (long)age);
            }
        }
    }
}

/* Clocks differ, run at different speeds, and jump: that of a virtual machine may stand still while it is moved. */
static void every_node_knows_how_old_messages_to_the_others_are(void **state)
{
    const hr_ns jumps[] = {MS(30), -MS(30), MS(300), -MS(300), MS(5000)};
    (void)state;
    for (uint64_t seed = 1; seed <= 5; seed++) {
        struct sim *sim = region_new(seed, 4);
        start_all(sim);
        must_settle(sim, "at the start");
        must_know_ages(sim);
        sim->nodes[seed % 4].offset_ns += jumps[seed - 1];
        region_run(sim, MS(2500));
        must_know_ages(sim);
        region_free(sim);
    }
}

static uint32_t owned_by(struct sim *sim, uint32_t node)
{
    uint32_t count = 0;
    for (uint32_t p = 0; p < HR_PARTITIONS; p++) {
        count += region_owner(sim, p) == node;
    }
    return count;
}

/* Neither can tell which of the two is cut off. The other half of all cuts, and its crash, the region does not survive
 * as an owner. */
static void of_two_nodes_the_one_of_the_lesser_id_goes_on(void **state)
{
    (void)state;
    for (uint64_t seed = 1; seed <= 3; seed++) {
        struct sim *sim = region_new(seed, 2);
        start_all(sim);
        must_settle(sim, "at the start");
        uint32_t lesser = sim->nodes[0].all[0].id < sim->nodes[0].all[1].id ? 0 : 1, other = 1 - lesser;
        region_cut(sim, lesser, other, true);
        region_cut(sim, other, lesser, true);
        region_run(sim, SECONDS(4));
        assert_int_equal(owned_by(sim, lesser), HR_PARTITIONS);
        region_heal(sim);
        must_settle(sim, "after the cut");
        assert_in_range(owned_by(sim, other), HR_PARTITIONS * 45 / 100, HR_PARTITIONS * 55 / 100);
        region_crash(sim, lesser);
        region_run(sim, SECONDS(10));
        assert_int_equal(owned_by(sim, other), 0);
        region_start(sim, lesser);
        must_settle(sim, "after the crash");
        region_free(sim);
    }
}

static void spend_some(struct sim *sim, uint32_t count)
{
    for (uint32_t i = 0; i < count; i++) {
        (void)region_spend(sim, (uint32_t)hr_rng_below(&sim->rng, SIM_USERS));
    }
}

static void run_spending(struct sim *sim, hr_ns ns)
{
    for (hr_ns end = sim->now + ns; sim->now < end;) {
        region_run(sim, SIM_STEP_NS);
        spend_some(sim, 2);
    }
}

/* Where nobody crashed, what stands at the owners is all that was spent, to the unit. */
static void all_must_be_there(struct sim *sim, const char *when)
{
    for (uint32_t user = 0; user < SIM_USERS; user++) {
        uint32_t owner = region_owner(sim, hr_partition_of(sim->counters[user]));
        if (owner == UINT32_MAX || region_spent_at(sim, owner, user) != sim->spent[user]) {
            fail_msg("seed %lu: %s, user %u: %lu stand at node %u, %lu were spent", (unsigned long)sim->seed, when,
                     user, owner == UINT32_MAX ? 0UL : (unsigned long)region_spent_at(sim, owner, user), owner,
                     (unsigned long)sim->spent[user]);
        }
    }
}

/* Nodes come and go in good order, over a network that loses, doubles and reorders. */
static void planned_moves_neither_lose_nor_double_a_unit(void **state)
{
    (void)state;
    struct seeds seeds = seeds_of(1, 12);
    for (uint64_t seed = seeds.first; seed < seeds.first + seeds.count; seed++) {
        struct sim *sim = region_new(seed, 2 + (uint32_t)(seed % (SIM_NODES_MAX - 1)));
        struct hr_rng rng = {seed ^ 77};
        uint32_t first = 1 + (uint32_t)hr_rng_below(&rng, sim->node_count);
        for (uint32_t i = 0; i < first; i++) {
            region_start(sim, i);
        }
        must_settle(sim, "at the start");
        sim->faults = (struct sim_faults){.loss_percent = (uint32_t)hr_rng_below(&rng, 15),
                                          .double_percent = (uint32_t)hr_rng_below(&rng, 10),
                                          .delay_max = (hr_ns)hr_rng_below(&rng, MS(20)),
                                          .reorders = hr_rng_chance(&rng, 1, 2)};
        run_spending(sim, SECONDS(1));
        for (uint32_t round = 0; round < 4; round++) {
            uint32_t node = (uint32_t)hr_rng_below(&rng, sim->node_count);
            if (sim->nodes[node].is_up && !sim->nodes[node].has_left) {
                region_leave(sim, node);
            } else {
                region_start(sim, node);
            }
            run_spending(sim, SECONDS(1) + (hr_ns)hr_rng_below(&rng, SECONDS(2)));
            bool any_up = false;
            for (uint32_t i = 0; i < sim->node_count; i++) {
                any_up |= sim->nodes[i].is_up && !sim->nodes[i].has_left;
            }
            if (!any_up) {
                break;
            }
            must_settle(sim, "after a move");
            all_must_be_there(sim, "after a move");
        }
        assert_true(sim->answered > 100);
        region_free(sim);
    }
}

/* The longest time for which nobody answered for the partition of some user. */
struct pauses {
    hr_ns since[SIM_USERS]; /* 0: somebody answers */
    hr_ns longest;
};

static void note_pauses(struct sim *sim, struct pauses *pauses)
{
    for (uint32_t user = 0; user < SIM_USERS; user++) {
        if (region_owner(sim, hr_partition_of(sim->counters[user])) != UINT32_MAX) {
            pauses->since[user] = 0;
            continue;
        }
        if (pauses->since[user] == 0) {
            pauses->since[user] = sim->now - SIM_STEP_NS;
        }
        hr_ns pause = sim->now - pauses->since[user];
        pauses->longest = hr_max(pauses->longest, pause);
    }
}

/* A message that had to wait until it was sent again would make a pause of 50 ms by itself. */
static void planned_moves_pause_no_partition_for_long(void **state)
{
    (void)state;
    struct seeds seeds = seeds_of(1, 16);
    for (uint64_t seed = seeds.first; seed < seeds.first + seeds.count; seed++) {
        struct sim *sim = region_new(seed, 4);
        struct pauses pauses = {.longest = 0};
        sim->faults.delay_max = MS(8);
        for (uint32_t i = 0; i < 3; i++) {
            region_start(sim, i);
        }
        must_settle(sim, "at the start");
        for (uint32_t move = 0; move < 6; move++) {
            uint32_t node = move % 2 == 0 ? 3 : (uint32_t)hr_rng_below(&sim->rng, 3);
            if (sim->nodes[node].is_up) {
                region_leave(sim, node);
            } else {
                region_start(sim, node);
            }
            for (hr_ns end = sim->now + SECONDS(4); sim->now < end;) {
                region_run(sim, SIM_STEP_NS);
                spend_some(sim, (uint32_t)hr_rng_below(&sim->rng, 2));
                note_pauses(sim, &pauses);
            }
        }
        if (pauses.longest > MS(20)) {
            fail_msg("seed %lu: a pause of %ld ms", (unsigned long)seed, (long)(pauses.longest / HR_NS_PER_MS));
        }
        region_free(sim);
    }
}

/* More go to one node than there is room for on the way to it at a time. Each is looked at. */
static void half_of_all_partitions_move_with_no_long_pause(void **state)
{
    (void)state;
    static uint32_t steps[HR_PARTITIONS];
    for (uint64_t seed = 1; seed <= 4; seed++) {
        struct sim *sim = region_new(seed, 2);
        memset(steps, 0, sizeof(steps));
        sim->faults.delay_max = MS(8);
        region_start(sim, 0);
        must_settle(sim, "at the start");
        spend_some(sim, 2 * SIM_USERS); /* some partitions are more than a beginning and an end */
        region_start(sim, 1);
        for (uint32_t step = 0; step < 600; step++) {
            region_run(sim, SIM_STEP_NS);
            for (uint32_t p = 0; p < HR_PARTITIONS; p++) {
                steps[p] = region_owner(sim, p) == UINT32_MAX ? steps[p] + 1 : 0;
                if (steps[p] * SIM_STEP_NS > MS(20)) {
                    fail_msg("seed %lu: a pause of more than 20 ms of partition %u", (unsigned long)seed, p);
                }
            }
        }
        assert_in_range(owned_by(sim, 1), HR_PARTITIONS * 45 / 100, HR_PARTITIONS * 55 / 100);
        region_free(sim);
    }
}

/* Nobody is there to hand anything over to; what was spent is in their stores. */
/* For how many steps on end has a node gone wrong about a partition: it would ask one that neither answers nor waits.
 */
static uint32_t wrong[SIM_NODES_MAX][HR_PARTITIONS];

static void note_wrong(const struct sim *sim, uint32_t index, uint32_t partition)
{
    const struct sim_node *node = &sim->nodes[index];
    uint32_t asked, other;
    bool is_wrong = false;
    if (hr_ownership_standing(node->ownership, partition, node->fixture.now.steady, &asked) == HR_STANDING_AT) {
        const struct sim_node *at = &sim->nodes[asked];
        is_wrong = at->is_up &&
                   hr_ownership_standing(at->ownership, partition, at->fixture.now.steady, &other) >= HR_STANDING_AT;
    }
    wrong[index][partition] = is_wrong ? wrong[index][partition] + 1 : 0;
}

/* A request over several owners is not passed on from one that has given a partition away. */
static void all_know_soon_who_has_taken_a_partition_over(void **state)
{
    (void)state;
    for (uint64_t seed = 1; seed <= 8; seed++) {
        struct sim *sim = region_new(seed, 4);
        for (uint32_t i = 0; i < 3; i++) {
            region_start(sim, i);
        }
        must_settle(sim, "at the start");
        memset(wrong, 0, sizeof(wrong));
        region_start(sim, 3);
        for (uint32_t step = 0; step < 400; step++) {
            region_run(sim, SIM_STEP_NS);
            for (uint32_t pair = 0; pair < 4 * HR_PARTITIONS; pair++) {
                note_wrong(sim, pair % 4, pair / 4);
                if (wrong[pair % 4][pair / 4] > 3) {
                    fail_msg("seed %lu: node %u about partition %u", (unsigned long)seed, pair % 4, pair / 4);
                }
            }
        }
        assert_in_range(owned_by(sim, 3), HR_PARTITIONS / 4 * 90 / 100, HR_PARTITIONS / 4 * 110 / 100);
        region_free(sim);
    }
}

static void nodes_that_all_leave_together_are_down_at_once(void **state)
{
    (void)state;
    struct seeds seeds = seeds_of(1, 12);
    for (uint64_t seed = seeds.first; seed < seeds.first + seeds.count; seed++) {
        struct sim *sim = region_new(seed, 2 + (uint32_t)(seed % 4));
        start_all(sim);
        must_settle(sim, "at the start");
        run_spending(sim, SECONDS(1));
        region_run(sim, MS(500));
        for (uint32_t i = 0; i < sim->node_count; i++) {
            region_leave(sim, i);
            region_run(sim, SIM_STEP_NS * (hr_ns)hr_rng_below(&sim->rng, 4));
        }
        region_run(sim, MS(300));
        for (uint32_t i = 0; i < sim->node_count; i++) {
            if (sim->nodes[i].is_up) {
                fail_msg("seed %lu: node %u is still there", (unsigned long)seed, i);
            }
            region_start(sim, i);
        }
        must_settle(sim, "after all came back");
        all_must_be_there(sim, "after all came back");
        region_free(sim);
    }
}

static void restart(struct sim *sim, uint32_t index)
{
    region_leave(sim, index);
    region_run(sim, SECONDS(10));
    region_crash(sim, index); /* unless it has left by then */
    region_start(sim, index);
}

/* The others are restarted in turn, as for an upgrade, and each before the one before it was taken in again. */
static void a_region_with_a_dead_node_outlives_the_restart_of_the_others(void **state)
{
    (void)state;
    for (uint32_t row = 0; row < 16; row++) {
        uint32_t count = 3 + row / 8, dead = row % 4 % count;
        bool is_forgotten = row / 4 % 2 == 1;
        struct sim *sim = region_new(row + 1, count);
        start_all(sim);
        must_settle(sim, "at the start");
        region_crash(sim, dead);
        region_run(sim, SECONDS(3));
        if (is_forgotten) {
            region_forget(sim, dead);
            region_run(sim, SECONDS(1));
        }
        for (uint32_t i = 0; i < count; i++) {
            if (i == dead) {
                continue;
            }
            restart(sim, i);
            if (is_forgotten) {
                region_forget(sim, dead); /* as the others tell it */
            }
        }
        must_settle(sim, is_forgotten ? "without the forgotten node" : "without the dead node");
        region_free(sim);
    }
}

/* Partitions of which a node has the counters, as owner or as standby. */
static uint32_t kept_by(const struct sim *sim, uint32_t node)
{
    const struct hr_ownership *ownership = sim->nodes[0].ownership;
    uint32_t count = 0;
    for (uint32_t p = 0; p < HR_PARTITIONS; p++) {
        count += hr_ownership_owner(ownership, p) == node || hr_ownership_standby(ownership, p) == node;
    }
    return count;
}

static void restart_in_turn(struct sim *sim)
{
    for (uint32_t i = 0; i < sim->node_count; i++) {
        region_leave(sim, i);
        region_run(sim, SECONDS(3));
        assert_false(sim->nodes[i].is_up);
        region_start(sim, i);
        region_run(sim, SECONDS(3));
    }
}

static void nodes_keep_equally_many_copies_after_each_was_restarted(void **state)
{
    (void)state;
    for (uint32_t count = 3; count <= 5; count++) {
        struct sim *sim = region_new(count, count);
        start_all(sim);
        must_settle(sim, "at the start");
        restart_in_turn(sim);
        must_settle(sim, "after the restarts");
        for (uint32_t i = 0; i < count; i++) {
            uint32_t kept = kept_by(sim, i), fair = 2 * HR_PARTITIONS / count;
            if (kept < fair * 90 / 100 || kept > fair * 110 / 100) {
                fail_msg("node %u of %u has the counters of %u partitions, not of %u", i, count, kept, fair);
            }
        }
        region_free(sim);
    }
}

static void a_forgotten_node_is_not_missed_in_a_majority(void **state)
{
    (void)state;
    for (uint32_t dead = 0; dead < 3; dead++) {
        struct sim *sim = region_new(dead + 1, 3);
        uint32_t left = (dead + 1) % 3, other = (dead + 2) % 3;
        start_all(sim);
        must_settle(sim, "at the start");
        region_crash(sim, dead);
        region_run(sim, SECONDS(3));
        region_forget(sim, dead);
        region_run(sim, SECONDS(2));
        region_leave(sim, left);
        region_run(sim, SECONDS(2));
        assert_false(sim->nodes[left].is_up);
        assert_int_equal(owned_by(sim, other), HR_PARTITIONS);
        region_free(sim);
    }
}

static uint64_t sent_in_a_second(struct sim *sim, uint32_t to)
{
    const uint64_t before = sim->nodes[to].addressed;
    region_run(sim, SECONDS(1));
    return sim->nodes[to].addressed - before;
}

/* Its address may belong to another machine by now. */
static void nothing_is_sent_to_a_node_that_left_long_ago(void **state)
{
    (void)state;
    struct sim *sim = region_new(1, 4);
    start_all(sim);
    must_settle(sim, "at the start");
    run_spending(sim, SECONDS(1));
    region_leave(sim, 3);
    run_spending(sim, SECONDS(3));
    assert_false(sim->nodes[3].is_up);
    region_forget(sim, 3); /* as gossip reports its farewell */
    region_run(sim, SECONDS(60));
    assert_int_equal(sent_in_a_second(sim, 3), 0);

    region_start(sim, 3);
    must_settle(sim, "after its return");
    assert_true(owned_by(sim, 3) > 0);
    all_must_be_there(sim, "after its return");
    region_free(sim);
}

/* What gossip tells the other nodes about this one. */
static void report_as(struct sim *sim, uint32_t node, enum hr_member_state state)
{
    for (uint32_t i = 0; i < sim->node_count; i++) {
        if (i != node) {
            sim->nodes[i].all[node].state = state;
            hr_ownership_members_changed(sim->nodes[i].ownership, sim->nodes[i].fixture.now.steady);
        }
    }
}

/* If each side of a cut has forgotten the other, nothing but heartbeats joins them again. */
static void a_node_that_was_forgotten_long_ago_is_still_sent_heartbeats(void **state)
{
    (void)state;
    struct sim *sim = region_new(2, 4);
    start_all(sim);
    must_settle(sim, "at the start");
    run_spending(sim, SECONDS(1));
    region_run(sim, SECONDS(1));
    for (uint32_t i = 0; i < 3; i++) {
        region_cut(sim, i, 3, true);
        region_cut(sim, 3, i, true);
    }
    region_run(sim, SECONDS(3));
    report_as(sim, 3, HR_MEMBER_LEFT);
    region_run(sim, SECONDS(60));
    assert_true(sent_in_a_second(sim, 3) > 0);

    region_heal(sim);
    report_as(sim, 3, HR_MEMBER_ALIVE);
    must_settle(sim, "after its return");
    assert_true(owned_by(sim, 3) > 0);
    all_must_be_there(sim, "after its return");
    region_free(sim);
}

/* True if, in this node's own view, no member can answer for the partition. */
static bool knows_nobody(const struct sim *sim, uint32_t index, uint32_t partition)
{
    const struct sim_node *node = &sim->nodes[index];
    uint32_t member;
    return hr_ownership_standing(node->ownership, partition, node->fixture.now.steady, &member) == HR_STANDING_NOBODY;
}

static void a_node_that_has_just_started_gives_nobody_up(void **state)
{
    (void)state;
    for (uint64_t seed = 1; seed <= 20; seed++) {
        struct sim *sim = region_new(seed, 4);
        for (uint32_t i = 0; i < 3; i++) {
            region_start(sim, i);
        }
        must_settle(sim, "at the start");
        uint32_t node = (uint32_t)(seed % 4);
        region_crash(sim, node);
        region_start(sim, node);
        for (uint32_t i = 0; i < 20; i++) {
            region_run(sim, SIM_STEP_NS);
            for (uint32_t p = 0; p < HR_PARTITIONS; p++) {
                if (knows_nobody(sim, node, p)) {
                    fail_msg("seed %lu: %u steps after its start", (unsigned long)seed, i);
                }
            }
        }
        region_free(sim);
    }
}

/* Sooner than its last boot is forgotten, and than the others' next heartbeats are due. */
static void a_node_that_returns_is_answered_at_once(void **state)
{
    (void)state;
    for (uint64_t seed = 1; seed <= 20; seed++) {
        struct sim *sim = region_new(seed, 3);
        start_all(sim);
        must_settle(sim, "at the start");
        region_run(sim, (hr_ns)hr_rng_below(&sim->rng, MS(100)));
        uint32_t node = (uint32_t)(seed % 3);
        region_crash(sim, node);
        region_start(sim, node);
        region_run(sim, 6 * SIM_STEP_NS);
        for (uint32_t i = 0; i < 3; i++) {
            if (i != node && hr_ownership_heard(sim->nodes[node].ownership, sim->nodes[i].all[i].id).stamp < 0) {
                fail_msg("seed %lu: node %u has not heard node %u", (unsigned long)seed, node, i);
            }
        }
        region_free(sim);
    }
}

static void a_silent_newcomer_does_not_shorten_the_deadline_for_the_owners(void **state)
{
    (void)state;
    struct sim *sim = region_new(1, 3);
    const struct sim_node *node = &sim->nodes[0];
    region_start(sim, 0);
    region_start(sim, 1);
    must_settle(sim, "at the start");
    region_start(sim, 2);
    region_set_pause(sim, 2, true);
    region_run(sim, MS(300));
    assert_true(hr_member_is_live(&node->all[2]));
    assert_true(hr_ownership_hears_all(node->ownership, NULL, node->fixture.now.steady));
    region_set_pause(sim, 1, true);
    region_run(sim, MS(300));
    assert_false(hr_ownership_hears_all(node->ownership, NULL, node->fixture.now.steady));
    region_free(sim);
}

static void a_node_that_finds_nobody_says_so_before_long(void **state)
{
    (void)state;
    struct sim *sim = region_new(1, 3);
    region_start(sim, 0);
    region_run(sim, MS(50));
    const struct sim_node *node = &sim->nodes[0];
    assert_int_equal(hr_ownership_refusal(node->ownership, node->fixture.now.steady), HR_WAIT_NONE);
    region_run(sim, MS(450));
    assert_int_equal(hr_ownership_refusal(node->ownership, node->fixture.now.steady), HR_WAIT_DISCOVERY);
    assert_false(knows_nobody(sim, 0, 5));
    region_free(sim);
}

/* Kills a node for good: what it had stored and copied must be known to whoever takes over, and soon. Returns how many
 * users had something to lose. */
static uint64_t kill_safely(struct sim *sim, uint32_t dead)
{
    uint64_t safe[SIM_USERS], lost_users = 0;
    for (uint32_t user = 0; user < SIM_USERS; user++) {
        bool is_lost = region_owner(sim, hr_partition_of(sim->counters[user])) == dead;
        safe[user] = is_lost ? sim->nodes[dead].safe_spent[user] : 0;
        lost_users += is_lost && safe[user] > 0;
    }
    region_crash(sim, dead);
    hr_ns died_at = sim->now;
    while (!region_is_settled(sim) && sim->now - died_at < SECONDS(5)) {
        region_run(sim, SIM_STEP_NS);
    }
    if (sim->now - died_at > SECONDS(2)) {
        fail_msg("seed %lu: the dead node's partitions were not answered for within 2 s", (unsigned long)sim->seed);
    }
    for (uint32_t user = 0; user < SIM_USERS; user++) {
        uint32_t owner = region_owner(sim, hr_partition_of(sim->counters[user]));
        uint64_t there = region_spent_at(sim, owner, user);
        if (there < safe[user] || there > sim->spent[user]) {
            fail_msg("seed %lu user %u: %lu stand at the heir, %lu were safe, %lu spent", (unsigned long)sim->seed,
                     user, (unsigned long)there, (unsigned long)safe[user], (unsigned long)sim->spent[user]);
        }
    }
    assert_null(sim->violation);
    return lost_users;
}

static void an_acknowledged_copy_outlives_its_owner(void **state)
{
    (void)state;
    struct seeds seeds = seeds_of(1, 16);
    uint64_t lost_users = 0;
    for (uint64_t seed = seeds.first; seed < seeds.first + seeds.count; seed++) {
        struct sim *sim = region_new(seed, 3 + (uint32_t)(seed % (SIM_NODES_MAX - 2)));
        sim->hosts = (uint32_t)(seed % 3); /* so that the standby is not the next one by rank, either */
        start_all(sim);
        must_settle(sim, "at the start");
        sim->faults.loss_percent = (uint32_t)(seed % 10);
        run_spending(sim, SECONDS(2) + (hr_ns)hr_rng_below(&sim->rng, SECONDS(1)));
        lost_users += kill_safely(sim, (uint32_t)hr_rng_below(&sim->rng, sim->node_count));
        region_free(sim);
    }
    assert_true(lost_users > seeds.count);
}

/* Its partitions are to go to others, and none has gone yet: it dies at once, or spends of them for a while. */
static void an_acknowledged_copy_outlives_an_owner_that_dies_while_it_leaves(void **state)
{
    (void)state;
    struct seeds seeds = seeds_of(1, 16);
    uint64_t lost_users = 0;
    for (uint64_t seed = seeds.first; seed < seeds.first + seeds.count; seed++) {
        struct sim *sim = region_new(seed, 3 + (uint32_t)(seed % (SIM_NODES_MAX - 2)));
        sim->hosts = (uint32_t)(seed % 3);
        start_all(sim);
        must_settle(sim, "at the start");
        sim->faults.delay_max = MS(20);
        run_spending(sim, SECONDS(2));
        uint32_t dead = (uint32_t)hr_rng_below(&sim->rng, sim->node_count), other = (dead + 1) % sim->node_count;
        uint64_t version = hr_ownership_counts(sim->nodes[other].ownership, 0).version;
        sim->is_busy = true;
        region_leave(sim, dead);
        while (hr_ownership_counts(sim->nodes[other].ownership, 0).version == version) {
            region_run(sim, SIM_STEP_NS);
        }
        run_spending(sim, seed % 2 == 0 ? 0 : MS(300));
        sim->is_busy = false;
        lost_users += kill_safely(sim, dead);
        region_free(sim);
    }
    assert_true(lost_users > seeds.count);
}

/* The owner is silent, but not yet evicted. With an odd seed it returns in time. */
static void a_standby_that_leaves_before_the_failover_hands_its_copy_on(void **state)
{
    (void)state;
    struct seeds seeds = seeds_of(1, 12);
    for (uint64_t seed = seeds.first; seed < seeds.first + seeds.count; seed++) {
        struct sim *sim = region_new(seed, 3 + (uint32_t)(seed % 3));
        start_all(sim);
        must_settle(sim, "at the start");
        run_spending(sim, SECONDS(2));
        region_run(sim, MS(400));
        const uint32_t silent = (uint32_t)hr_rng_below(&sim->rng, sim->node_count);
        const uint32_t leaving = (silent + 1) % sim->node_count;
        const bool returns = seed % 2 == 1;
        region_set_pause(sim, silent, true);
        region_run(sim, HR_HEARD_NS + MS(50));
        region_leave(sim, leaving);
        region_run(sim, MS(300));
        if (returns) {
            region_set_pause(sim, silent, false);
        } else {
            region_crash(sim, silent);
        }
        region_run(sim, SECONDS(4));
        if (returns || sim->node_count > 3) { /* else the last node may need its vote */
            assert_false(sim->nodes[leaving].is_up);
        }
        assert_null(sim->violation);
        assert_int_equal(owned_by(sim, leaving) + owned_by(sim, UINT32_MAX), 0);
        for (uint32_t user = 0; user < SIM_USERS; user++) {
            const uint32_t owner = region_owner(sim, hr_partition_of(sim->counters[user]));
            assert_int_equal(region_spent_at(sim, owner, user), sim->spent[user]);
        }
        region_free(sim);
    }
}

static bool has_next_standbys(const struct sim *sim, uint32_t node)
{
    const struct hr_partition_map *map = &sim->nodes[node].ownership->view.map;
    for (uint32_t p = 0; p < HR_PARTITIONS; p++) {
        if (hr_assignment_next_standby(&map->assignments[p]) != HR_NODE_NONE) {
            return true;
        }
    }
    return false;
}

/* Copies are in flight to a node that came back, or have just replaced those of others. */
static void an_acknowledged_copy_outlives_its_owner_while_standbys_change(void **state)
{
    (void)state;
    struct seeds seeds = seeds_of(1, 16);
    uint64_t lost_users = 0;
    for (uint64_t seed = seeds.first; seed < seeds.first + seeds.count; seed++) {
        struct sim *sim = region_new(seed, 3 + (uint32_t)(seed % (SIM_NODES_MAX - 2)));
        sim->hosts = (uint32_t)(seed % 3);
        start_all(sim);
        must_settle(sim, "at the start");
        region_leave(sim, 0);
        run_spending(sim, SECONDS(3));
        region_start(sim, 0);
        sim->faults.loss_percent = (uint32_t)(seed % 10);
        for (uint32_t i = 0; i < 1000 && !has_next_standbys(sim, 1); i++) {
            run_spending(sim, SIM_STEP_NS);
        }
        assert_true(has_next_standbys(sim, 1));
        run_spending(sim, (hr_ns)hr_rng_below(&sim->rng, SECONDS(2)));
        lost_users += kill_safely(sim, (uint32_t)hr_rng_below(&sim->rng, sim->node_count));
        region_free(sim);
    }
    assert_true(lost_users > seeds.count);
}

/* What was safe with the standby is there, and no more than was spent. Returns how many users had something to lose. */
static uint64_t safe_must_be_there(struct sim *sim, const uint64_t safe[SIM_USERS])
{
    uint64_t had = 0;
    for (uint32_t user = 0; user < SIM_USERS; user++) {
        uint32_t owner = region_owner(sim, hr_partition_of(sim->counters[user]));
        uint64_t there = region_spent_at(sim, owner, user);
        if (there < safe[user] || there > sim->spent[user]) {
            fail_msg("seed %lu user %u: %lu stand at node %u, %lu were safe, %lu spent", (unsigned long)sim->seed, user,
                     (unsigned long)there, owner, (unsigned long)safe[user], (unsigned long)sim->spent[user]);
        }
        had += safe[user] > 0;
    }
    return had;
}

/* So soon that the others have not missed it: by their partition map it owns all that it did. */
static void an_owner_that_comes_back_without_its_store_has_the_copies(void **state)
{
    (void)state;
    struct seeds seeds = seeds_of(1, 16);
    uint64_t lost_users = 0;
    for (uint64_t seed = seeds.first; seed < seeds.first + seeds.count; seed++) {
        struct sim *sim = region_new(seed, 3 + (uint32_t)(seed % (SIM_NODES_MAX - 2)));
        sim->is_first_joined = seed % 2 == 0;
        start_all(sim);
        must_settle(sim, "at the start");
        sim->faults.loss_percent = (uint32_t)(seed % 10);
        run_spending(sim, SECONDS(2));
        uint32_t lost = seed % 4 == 0 ? 0 : (uint32_t)hr_rng_below(&sim->rng, sim->node_count);
        uint64_t safe[SIM_USERS];
        memcpy(safe, sim->nodes[lost].safe_spent, sizeof(safe));
        region_crash(sim, lost);
        region_wipe(sim, lost);
        region_run(sim, (hr_ns)hr_rng_below(&sim->rng, MS(500)));
        region_start(sim, lost);
        region_run(sim, MS(100));
        if (sim->is_first_joined && lost == 0) {
            sim->violation = NULL; /* who has nobody to look for takes itself for the first, until it is spoken to */
        }
        must_settle(sim, "after the loss");
        lost_users += safe_must_be_there(sim, safe);
        region_free(sim);
    }
    assert_true(lost_users > seeds.count);
}

/* True if the node has stored and copied spending in a partition that the map still shows as moving to it. */
static bool has_served_during_move(const struct sim *sim, uint32_t node)
{
    const struct hr_view *view = &sim->nodes[node].ownership->view;
    bool has = false;
    for (uint32_t user = SIM_SLOT_USERS; user < SIM_USERS; user++) {
        const struct hr_assignment *assignment = &view->map.assignments[hr_partition_of(sim->counters[user])];
        has |= sim->nodes[node].safe_spent[user] > 0 && assignment->owner == view->self &&
               hr_assignment_is_moving(assignment) && assignment->standby != assignment->source;
    }
    return has;
}

/* The source still has the counters as they were before the move. It must not hand those over again. */
static void a_new_owner_that_loses_its_store_before_the_move_ends_has_the_copies(void **state)
{
    (void)state;
    struct seeds seeds = seeds_of(1, 8);
    uint64_t cases = 0;
    for (uint64_t seed = seeds.first; seed < seeds.first + seeds.count; seed++) {
        const uint32_t joiner = 2 + (uint32_t)(seed % 2);
        struct sim *sim = region_new(seed, joiner + 1);
        for (uint32_t i = 0; i < joiner; i++) {
            region_start(sim, i);
        }
        must_settle(sim, "at the start");
        region_start(sim, joiner);
        for (uint32_t step = 0; step < 1000 && !has_served_during_move(sim, joiner); step++) {
            for (uint32_t user = SIM_SLOT_USERS; user < SIM_USERS; user++) {
                (void)region_spend(sim, user);
            }
            region_run(sim, SIM_STEP_NS);
        }
        cases += has_served_during_move(sim, joiner);
        uint64_t safe[SIM_USERS];
        memcpy(safe, sim->nodes[joiner].safe_spent, sizeof(safe));
        region_crash(sim, joiner);
        region_wipe(sim, joiner);
        region_start(sim, joiner);
        region_run(sim, MS(100));
        must_settle(sim, "after the loss");
        (void)safe_must_be_there(sim, safe);
        region_free(sim);
    }
    assert_true(cases > seeds.count / 2);
}

static void run_until_it_has_the_map(struct sim *sim, uint32_t node)
{
    for (uint32_t step = 0; hr_ownership_cluster_id(sim->nodes[node].ownership) == 0; step++) {
        assert_true(step < SECONDS(10) / SIM_STEP_NS);
        region_run(sim, SIM_STEP_NS);
    }
}

/* The others are no majority without it: they are one of two, or one of three whose third is dead. */
static void a_node_that_is_needed_for_a_majority_evicts_itself_without_its_store(void **state)
{
    (void)state;
    struct seeds seeds = seeds_of(1, 8);
    uint64_t lost_users = 0;
    for (uint64_t seed = seeds.first; seed < seeds.first + seeds.count; seed++) {
        uint32_t lost = (uint32_t)(seed % 2), kind = (uint32_t)(seed / 2 % 4);
        struct sim *sim = region_new(seed, kind == 0 ? 3 : 2);
        start_all(sim);
        must_settle(sim, "at the start");
        if (kind == 0) {
            region_crash(sim, 2);
            must_settle(sim, "after the crash");
        }
        run_spending(sim, SECONDS(6));
        uint64_t safe[SIM_USERS];
        memcpy(safe, sim->nodes[lost].safe_spent, sizeof(safe));
        region_crash(sim, lost);
        region_wipe(sim, lost);
        region_run(sim, kind == 1 ? SECONDS(60) : (hr_ns)hr_rng_below(&sim->rng, MS(500)));
        region_start(sim, lost);
        if (kind == 3) { /* it stops again, with the map in its new store */
            run_until_it_has_the_map(sim, lost);
            region_run(sim, MS(300));
            region_crash(sim, lost);
            region_start(sim, lost);
        }
        region_run(sim, SECONDS(kind == 0 ? 12 : 1));
        must_settle(sim, "after the loss");
        lost_users += safe_must_be_there(sim, safe);
        region_free(sim);
    }
    assert_true(lost_users > seeds.count);
}

/* Its store is from before a node left and handed it partitions. In half of the cases those are moving on again. */
static void an_owner_whose_store_missed_a_hand_over_has_the_copies(void **state)
{
    (void)state;
    static struct sim_disk old;
    for (uint32_t kind = 0; kind < 8; kind++) {
        const uint32_t crashing = kind % 2, leaving = 2 + kind / 4;
        struct sim *sim = region_new(1 + kind, leaving + 1);
        start_all(sim);
        must_settle(sim, "at the start");
        run_spending(sim, SECONDS(1));
        old = sim->nodes[crashing].disk;
        region_leave(sim, leaving);
        region_run(sim, SECONDS(5));
        must_settle(sim, "after the stop");
        run_spending(sim, SECONDS(2));
        sim->is_busy = kind / 2 % 2 == 1;
        if (sim->is_busy) {
            region_start(sim, leaving);
        }
        region_run(sim, SECONDS(3));
        region_crash(sim, crashing);
        sim->nodes[crashing].disk = old;
        region_start(sim, crashing);
        hr_limiter_estimates(sim->nodes[crashing].ownership->holdings.limiters[0])->has_crashed = true;
        sim->is_busy = false;
        region_run(sim, SECONDS(1));
        must_settle(sim, "after the crash");
        assert_true(safe_must_be_there(sim, sim->spent) > 0);
        region_free(sim);
    }
}

/* Node 1 has the lower id, so no map is agreed without its vote. */
static void a_vote_that_ends_a_move_waits_for_the_counters(void **state)
{
    (void)state;
    struct sim *sim = region_new(1, 2);
    start_all(sim);
    must_settle(sim, "at the start");
    struct hr_ownership *ownership = sim->nodes[1].ownership;
    ownership->changes.counters_saved = ownership->changes.counters_due;
    region_leave(sim, 0);
    region_run(sim, SECONDS(2));
    assert_int_equal(ownership->holdings.held, HR_PARTITIONS);
    assert_true(ownership->view.is_any_moving);
    hr_ownership_counters_saved(ownership, INT64_MAX);
    must_settle(sim, "after the flush");
    assert_false(ownership->view.is_any_moving);
    region_free(sim);
}

/* No commit of the other nodes ends meanwhile, so they cannot vote. */
static void run_with_hung_disks(struct sim *sim, uint32_t spared, hr_ns ns)
{
    for (const hr_ns end = sim->now + ns; sim->now < end;) {
        region_run(sim, SIM_STEP_NS);
        for (uint32_t i = 0; i < sim->node_count; i++) {
            if (i != spared) {
                sim->nodes[i].commit_at = end;
            }
        }
    }
}

static void a_node_without_its_store_waits_for_standbys_that_cannot_vote_yet(void **state)
{
    (void)state;
    for (uint32_t lost = 0; lost < 3; lost++) {
        struct sim *sim = region_new(1 + lost, 3);
        start_all(sim);
        must_settle(sim, "at the start");
        run_spending(sim, SECONDS(2));
        region_run(sim, SECONDS(1));
        region_crash(sim, lost);
        region_wipe(sim, lost);
        region_start(sim, lost);
        run_with_hung_disks(sim, lost, SECONDS(30));
        assert_int_equal(hr_ownership_counts(sim->nodes[lost].ownership, 0).held, 0);
        must_settle(sim, "after the loss");
        all_must_be_there(sim, "after the loss");
        region_free(sim);
    }
}

static void a_region_goes_on_however_many_stores_it_has_lost(void **state)
{
    (void)state;
    for (uint32_t lost = 2; lost <= 4; lost++) {
        struct sim *sim = region_new(lost, 5);
        start_all(sim);
        must_settle(sim, "at the start");
        for (uint32_t i = 0; i < lost; i++) {
            region_crash(sim, i);
            region_wipe(sim, i);
        }
        start_all(sim);
        region_run(sim, SECONDS(16));
        must_settle(sim, "after the loss");
        region_free(sim);
    }
}

/* Node 1 has the lower id. */
static void a_node_without_its_store_waits_for_the_copies_unless_they_are_lost_too(void **state)
{
    (void)state;
    for (uint32_t ending = 0; ending < 2; ending++) {
        struct sim *sim = region_new(1, 2);
        start_all(sim);
        must_settle(sim, "at the start");
        region_crash(sim, 1);
        region_wipe(sim, 1);
        region_start(sim, 1);
        run_until_it_has_the_map(sim, 1);
        region_crash(sim, 0);
        region_run(sim, SECONDS(30));
        assert_int_equal(hr_ownership_wait_state(sim->nodes[1].ownership).reason, HR_WAIT_STORE_LOST);
        if (ending == 0) {
            region_forget(sim, 0);
        } else {
            region_wipe(sim, 0);
            region_start(sim, 0);
            region_run(sim, SECONDS(16));
        }
        must_settle(sim, "without any copy");
        region_free(sim);
    }
}

/* Nodes 0 and 1 lose their stores, and node 2 keeps its own. A fourth node is dead: it may have won a ballot with the
 * votes that they have forgotten. */
static void nodes_without_their_stores_vote_once_they_have_heard_all(void **state)
{
    (void)state;
    for (uint32_t count = 3; count <= 4; count++) {
        struct sim *sim = region_new(count, count);
        start_all(sim);
        must_settle(sim, "at the start");
        run_spending(sim, SECONDS(6));
        region_run(sim, MS(400));
        uint64_t safe[SIM_USERS], version = hr_ownership_counts(sim->nodes[2].ownership, 0).version;
        for (uint32_t user = 0; user < SIM_USERS; user++) {
            bool is_kept = hr_ownership_has_copy(sim->nodes[2].ownership, hr_partition_of(sim->counters[user]));
            safe[user] = is_kept ? sim->spent[user] : 0;
        }
        if (count == 4) {
            region_crash(sim, 3);
        }
        for (uint32_t i = 0; i < 2; i++) {
            region_crash(sim, i);
            region_wipe(sim, i);
            region_start(sim, i);
        }
        region_run(sim, SECONDS(count == 3 ? 7 : 9));
        assert_int_equal(hr_ownership_counts(sim->nodes[2].ownership, 0).version > version, count == 3);
        must_settle(sim, "after the loss");
        assert_true(safe_must_be_there(sim, safe) > 0);
        region_free(sim);
    }
}

/* The owner is out of reach, and meanwhile its standby is started anew, and takes over: what it had been told, and its
 * store had had the time to take, is there. */
static void a_copy_outlives_a_restart_of_its_standby(void **state)
{
    (void)state;
    struct seeds seeds = seeds_of(1, 12);
    uint64_t kept_users = 0;
    for (uint64_t seed = seeds.first; seed < seeds.first + seeds.count; seed++) {
        struct sim *sim = region_new(seed, 3 + (uint32_t)(seed % 3));
        start_all(sim);
        must_settle(sim, "at the start");
        run_spending(sim, SECONDS(2));
        region_run(sim, MS(400));
        uint32_t owner = (uint32_t)hr_rng_below(&sim->rng, sim->node_count);
        bool is_owned[SIM_USERS];
        for (uint32_t user = 0; user < SIM_USERS; user++) {
            is_owned[user] = region_owner(sim, hr_partition_of(sim->counters[user])) == owner;
        }
        for (uint32_t i = 0; i < sim->node_count; i++) {
            region_cut(sim, owner, i, true);
            region_cut(sim, i, owner, true);
        }
        for (uint32_t i = 0; i < sim->node_count; i++) {
            if (i != owner) {
                region_crash(sim, i);
                region_start(sim, i);
            }
        }
        region_run(sim, SECONDS(8));
        for (uint32_t user = 0; user < SIM_USERS; user++) {
            uint32_t heir = region_owner(sim, hr_partition_of(sim->counters[user]));
            if (!is_owned[user] || heir == UINT32_MAX) {
                continue;
            }
            kept_users++;
            if (heir == owner || region_spent_at(sim, heir, user) != sim->spent[user]) {
                fail_msg("seed %lu user %u: %lu stand at node %u, %lu were spent", (unsigned long)seed, user,
                         (unsigned long)region_spent_at(sim, heir, user), heir, (unsigned long)sim->spent[user]);
            }
        }
        assert_null(sim->violation);
        region_free(sim);
    }
    assert_true(kept_users > seeds.count);
}

/* --- faults of every kind --- */

static void cut_some(struct sim *sim, struct hr_rng *rng)
{
    uint32_t side = (uint32_t)hr_rng_below(rng, 1U << sim->node_count);
    bool is_one_way = hr_rng_chance(rng, 1, 3), is_whole = hr_rng_chance(rng, 1, 2);
    for (uint32_t a = 0; a < sim->node_count; a++) {
        for (uint32_t b = 0; b < sim->node_count; b++) {
            bool is_across = (side >> a & 1) != (side >> b & 1) && (!is_one_way || (side >> a & 1));
            region_cut(sim, a, b, is_across && (is_whole || hr_rng_chance(rng, 1, 2)));
        }
    }
}

static void mend(struct sim *sim)
{
    for (uint32_t a = 0; a < sim->node_count; a++) {
        for (uint32_t b = 0; b < sim->node_count; b++) {
            region_cut(sim, a, b, false);
        }
    }
}

static void strike(struct sim *sim, struct hr_rng *rng)
{
    uint32_t node = (uint32_t)hr_rng_below(rng, sim->node_count);
    switch (hr_rng_below(rng, 9)) {
    case 0:
    case 1:
        cut_some(sim, rng);
        break;
    case 2:
    case 3:
        mend(sim);
        break;
    case 4:
        region_set_pause(sim, node, true);
        break;
    case 5:
        for (uint32_t i = 0; i < sim->node_count; i++) {
            region_set_pause(sim, i, false);
        }
        break;
    case 6:
        region_crash(sim, node);
        sim->nodes[node].restart_at = sim->now + (hr_ns)hr_rng_below(rng, SECONDS(4));
        break;
    case 7:
        if (sim->nodes[node].is_up) {
            region_leave(sim, node);
        } else {
            region_start(sim, node);
        }
        break;
    default:
        sim->faults = (struct sim_faults){.loss_percent = (uint32_t)hr_rng_below(rng, 30),
                                          .double_percent = (uint32_t)hr_rng_below(rng, 20),
                                          .delay_max = (hr_ns)hr_rng_below(rng, MS(200)),
                                          .reorders = hr_rng_chance(rng, 1, 2)};
    }
}

/* An operator forgets nodes that have been dead for a while, though some come back. */
static void forget_dead(struct sim *sim, hr_ns down_since[SIM_NODES_MAX])
{
    for (uint32_t i = 0; i < sim->node_count; i++) {
        if (sim->nodes[i].is_up) {
            down_since[i] = 0;
        } else if (down_since[i] == 0) {
            down_since[i] = sim->now;
        } else if (sim->now - down_since[i] >= SECONDS(1)) {
            region_forget(sim, i);
        }
    }
}

static void no_two_nodes_ever_answer_for_one_partition(void **state)
{
    (void)state;
    struct seeds seeds = seeds_of(1, 40);
    uint64_t answered = 0, unanswered = 0;
    for (uint64_t seed = seeds.first; seed < seeds.first + seeds.count; seed++) {
        struct sim *sim = region_new(seed, 2 + (uint32_t)(seed % (SIM_NODES_MAX - 1)));
        struct hr_rng rng = {seed * 31 + 7};
        hr_ns down_since[SIM_NODES_MAX] = {0};
        sim->hosts = (uint32_t)hr_rng_below(&rng, 4);
        start_all(sim);
        must_settle(sim, "at the start");
        for (uint32_t round = 0; round < 24 && sim->violation == NULL; round++) {
            strike(sim, &rng);
            run_spending(sim, (hr_ns)hr_rng_below(&rng, hr_rng_chance(&rng, 1, 4) ? SECONDS(3) : MS(600)));
            if (seed % 2 == 0) {
                forget_dead(sim, down_since);
            }
        }
        answered += sim->answered;
        unanswered += sim->unanswered;
        for (uint32_t i = 0; i < sim->node_count; i++) {
            sim->nodes[i].has_left = false;
        }
        region_heal(sim);
        must_settle(sim, "after all has healed");
        region_free(sim);
    }
    printf("%lu seeds: %lu spends answered, %lu not\n", (unsigned long)seeds.count, (unsigned long)answered,
           (unsigned long)unanswered);
    assert_true(answered > unanswered);
}

/* What it takes for copied while it still answers is what a reserved counter would spend. */
static void an_owner_that_is_cut_off_takes_nothing_for_copied_while_it_answers(void **state)
{
    (void)state;
    for (uint64_t seed = 1; seed <= 4; seed++) {
        struct sim *sim = region_new(seed, 3);
        uint32_t user = SIM_USERS - 1;
        uint64_t safe = 0;
        start_all(sim);
        must_settle(sim, "at the start");
        run_spending(sim, SECONDS(2));
        uint32_t partition = hr_partition_of(sim->counters[user]), owner = region_owner(sim, partition);
        for (uint32_t other = 0; other < 3; other++) {
            region_cut(sim, owner, other, true);
            region_cut(sim, other, owner, true);
        }
        for (; region_spend(sim, user); region_run(sim, SIM_STEP_NS)) {
            safe = sim->nodes[owner].safe_spent[user];
        }
        region_run(sim, SECONDS(3));
        assert_int_not_equal(region_owner(sim, partition), UINT32_MAX);
        assert_in_range(region_spent_at(sim, region_owner(sim, partition), user), safe, sim->spent[user]);
        region_free(sim);
    }
}

/* Of two, the one that may go on alone. The other knows better than any copy what it has spent. */
static void a_node_that_comes_back_looks_for_the_other_before_it_takes_its_part(void **state)
{
    (void)state;
    struct sim *sim = region_new(1, 2);
    start_all(sim);
    must_settle(sim, "at the start");
    uint32_t lesser = sim->nodes[0].all[0].id < sim->nodes[0].all[1].id ? 0 : 1;
    region_run(sim, SECONDS(2));
    region_crash(sim, lesser);
    region_cut(sim, 0, 1, true);
    region_cut(sim, 1, 0, true);
    region_run(sim, SECONDS(1));
    region_start(sim, lesser);
    region_run(sim, SECONDS(4));
    assert_in_range(hr_ownership_counts(sim->nodes[lesser].ownership, 0).held, HR_PARTITIONS * 45 / 100,
                    HR_PARTITIONS * 55 / 100);
    assert_int_equal(owned_by(sim, lesser), 0); /* nobody has confirmed its clock */
    region_run(sim, SECONDS(3));
    assert_int_equal(owned_by(sim, lesser), HR_PARTITIONS);
    region_free(sim);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(nodes_that_start_together_share_all_partitions),
        cmocka_unit_test(every_node_knows_how_old_messages_to_the_others_are),
        cmocka_unit_test(of_two_nodes_the_one_of_the_lesser_id_goes_on),
        cmocka_unit_test(planned_moves_neither_lose_nor_double_a_unit),
        cmocka_unit_test(planned_moves_pause_no_partition_for_long),
        cmocka_unit_test(half_of_all_partitions_move_with_no_long_pause),
        cmocka_unit_test(all_know_soon_who_has_taken_a_partition_over),
        cmocka_unit_test(nodes_that_all_leave_together_are_down_at_once),
        cmocka_unit_test(a_region_with_a_dead_node_outlives_the_restart_of_the_others),
        cmocka_unit_test(nodes_keep_equally_many_copies_after_each_was_restarted),
        cmocka_unit_test(a_forgotten_node_is_not_missed_in_a_majority),
        cmocka_unit_test(nothing_is_sent_to_a_node_that_left_long_ago),
        cmocka_unit_test(a_node_that_was_forgotten_long_ago_is_still_sent_heartbeats),
        cmocka_unit_test(a_node_that_has_just_started_gives_nobody_up),
        cmocka_unit_test(a_node_that_returns_is_answered_at_once),
        cmocka_unit_test(a_silent_newcomer_does_not_shorten_the_deadline_for_the_owners),
        cmocka_unit_test(a_node_that_finds_nobody_says_so_before_long),
        cmocka_unit_test(an_acknowledged_copy_outlives_its_owner),
        cmocka_unit_test(an_owner_that_comes_back_without_its_store_has_the_copies),
        cmocka_unit_test(a_new_owner_that_loses_its_store_before_the_move_ends_has_the_copies),
        cmocka_unit_test(a_node_that_is_needed_for_a_majority_evicts_itself_without_its_store),
        cmocka_unit_test(an_owner_whose_store_missed_a_hand_over_has_the_copies),
        cmocka_unit_test(a_vote_that_ends_a_move_waits_for_the_counters),
        cmocka_unit_test(a_node_without_its_store_waits_for_standbys_that_cannot_vote_yet),
        cmocka_unit_test(a_region_goes_on_however_many_stores_it_has_lost),
        cmocka_unit_test(a_node_without_its_store_waits_for_the_copies_unless_they_are_lost_too),
        cmocka_unit_test(nodes_without_their_stores_vote_once_they_have_heard_all),
        cmocka_unit_test(an_acknowledged_copy_outlives_an_owner_that_dies_while_it_leaves),
        cmocka_unit_test(a_standby_that_leaves_before_the_failover_hands_its_copy_on),
        cmocka_unit_test(an_acknowledged_copy_outlives_its_owner_while_standbys_change),
        cmocka_unit_test(an_owner_that_is_cut_off_takes_nothing_for_copied_while_it_answers),
        cmocka_unit_test(a_node_that_comes_back_looks_for_the_other_before_it_takes_its_part),
        cmocka_unit_test(a_copy_outlives_a_restart_of_its_standby),
        cmocka_unit_test(no_two_nodes_ever_answer_for_one_partition),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
