/* What nodes of a region agree by, and what their stores keep of it: the bytes, and what one member may say. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>

#include "base/le.h"
#include "region/ownership/ballot.h"
#include "region/ownership/ownership_state.h"
#include "region/ownership/plan.h"
#include "region/ownership/quorum.h"
#include "region/transfer/handover.h"
#include "region/transfer/stream.h"
#include "tests/lib/region_sim.h"

static struct hr_partition_map map, other;
static struct hr_ballot ballot;

static void make_map(struct hr_partition_map *of, uint32_t count)
{
    hr_partition_map_found(of, 5, 11);
    for (uint32_t i = 1; i < count; i++) {
        of->members[i] = 11 + i;
    }
    of->count = (uint8_t)count;
    for (uint32_t p = 0; p < HR_PARTITIONS && count > 1; p++) {
        of->assignments[p].owner = (uint8_t)(p % count);
        of->assignments[p].standby = (uint8_t)((p + 1) % count);
    }
}

static void a_map_comes_back_and_no_part_of_it_does(void **state)
{
    (void)state;
    static uint8_t bytes[HR_PARTITION_MAP_BYTES_MAX], again[HR_PARTITION_MAP_BYTES_MAX];
    make_map(&map, 3);
    map.version = 9;
    map.evicted = 2;
    map.assignments[7] =
        (struct hr_assignment){.epoch = 8, .owner = 0, .source = 2, .standby = 2, .mode = HR_SOURCE_COPY};
    size_t used = hr_partition_map_encode(&map, bytes);
    assert_int_equal(used, 26 + 3 * 8 + 8 * HR_PARTITIONS);
    assert_int_equal(hr_partition_map_decode((struct hr_span){(char *)bytes, used}, &other), HR_OK);
    assert_int_equal(hr_partition_map_encode(&other, again), used);
    assert_memory_equal(bytes, again, used);
    for (size_t i = 0; i < used; i += i < 200 ? 1 : 7) {
        assert_int_equal(hr_partition_map_decode((struct hr_span){(char *)bytes, i}, &other), HR_E_CORRUPT);
    }
    assert_int_equal(hr_partition_map_decode((struct hr_span){(char *)bytes, used + 1}, &other), HR_E_CORRUPT);
}

static void a_map_that_names_what_is_not_there_is_refused(void **state)
{
    (void)state;
    static uint8_t bytes[HR_PARTITION_MAP_BYTES_MAX];
    static const struct {
        size_t at;
        uint8_t value;
    } damages[] = {
        {25, 0},       /* no member */
        {25, 65},      /* too many */
        {24, 2},       /* neither other members nor not */
        {34, 11},      /* a member twice: the second is the first */
        {50 + 4, 3},   /* an owner that is none */
        {50 + 4, 255}, /* no owner */
        {50 + 5, 0},   /* the owner gives to itself */
        {50 + 6, 0},   /* ... stands by for itself */
        {50 + 6, 9},   /* a standby that is none */
        {50 + 7, 1},   /* a mode without a source */
    };
    for (size_t i = 0; i < COUNT(damages); i++) {
        make_map(&map, 3);
        size_t used = hr_partition_map_encode(&map, bytes);
        bytes[damages[i].at] = damages[i].value;
        if (hr_partition_map_decode((struct hr_span){(char *)bytes, used}, &other) != HR_E_CORRUPT) {
            fail_msg("damage %lu", (unsigned long)i);
        }
    }
}

static void a_vote_is_these_bytes(void **state)
{
    (void)state;
    static const uint8_t expected[] = {1, 2, 0, 5, 0, 0, 0, 0, 0, 0, 0, 6, 0, 0, 0, 0, 0,   0,   0,
                                       7, 0, 0, 0, 0, 0, 0, 0, 8, 0, 0, 0, 0, 0, 0, 0, 'c', 'h', 'a'};
    static uint8_t bytes[HR_VOTE_BYTES_MAX];
    struct hr_vote read,
        vote = {
            .kind = HR_VOTE_PROMISE, .cluster_id = 5, .version = 6, .number = 7, .accepted = 8, .map = HR_SPAN("cha")};
    assert_int_equal(hr_vote_encode(&vote, bytes), sizeof(expected));
    assert_memory_equal(bytes, expected, sizeof(expected));
    for (size_t i = 0; i <= sizeof(expected); i++) { /* a promise that tells of a vote has the partition map with it */
        enum hr_err err = hr_vote_decode((struct hr_span){(char *)bytes, i}, &read);
        assert_int_equal(err, i <= HR_VOTE_HEAD_BYTES ? HR_E_CORRUPT : HR_OK);
    }
    bytes[1] = HR_VOTE_PREPARE; /* which has no partition map */
    assert_int_equal(hr_vote_decode((struct hr_span){(char *)bytes, sizeof(expected)}, &read), HR_E_CORRUPT);
}

static void a_member_that_has_promised_takes_no_lesser_number(void **state)
{
    (void)state;
    make_map(&map, 3);
    memset(&ballot, 0, sizeof(ballot));
    assert_true(hr_ballot_promise(&ballot, 512));
    assert_true(hr_ballot_promise(&ballot, 512));
    assert_false(hr_ballot_promise(&ballot, 511));
    assert_false(hr_ballot_accept(&ballot, 511, &map, false, 0, 1));
    assert_true(hr_ballot_accept(&ballot, 512, &map, false, 0, 1));
    hr_ballot_begin(&ballot, 2, 1);
    assert_true(ballot.number > 512);
}

static void nobody_votes_to_evict_one_whose_grants_have_not_lapsed(void **state)
{
    (void)state;
    make_map(&map, 3);
    memset(&ballot, 0, sizeof(ballot));
    map.evicted = 4;
    map.has_other_members = false;
    assert_false(hr_ballot_accept(&ballot, 512, &map, false, 3, 1));
    assert_int_equal(hr_ballot_denied(&ballot), 0);
    assert_false(hr_ballot_accept(&ballot, 512, &map, true, 3, 1)); /* it has to come to that: no more grants */
    assert_int_equal(hr_ballot_denied(&ballot), 4);
    assert_true(hr_ballot_accept(&ballot, 512, &map, true, 7, 1));
    assert_int_equal(hr_ballot_denied(&ballot), 4);
    map.has_other_members = true;
    assert_true(hr_ballot_accept(&ballot, 513, &map, false, 7, 1));
    assert_true(hr_ballot_denied(&ballot) == UINT64_MAX);
}

static void a_proposer_is_bound_to_what_was_voted_for(void **state)
{
    (void)state;
    static struct hr_partition_map in_force;
    make_map(&in_force, 3);
    make_map(&ballot.proposal, 3);
    hr_ballot_reset(&ballot);
    hr_ballot_begin(&ballot, 0, 1);
    struct hr_vote promise = {.kind = HR_VOTE_PROMISE, .number = ballot.number};
    assert_false(hr_ballot_promised(&ballot, &in_force, 0, &promise, NULL, 0));
    make_map(&other, 3);
    other.assignments[3].owner = 1;
    other.assignments[3].standby = 2;
    promise.accepted = 7;
    assert_true(hr_ballot_promised(&ballot, &in_force, 2, &promise, &other, 0));
    assert_int_equal(ballot.proposal.assignments[3].owner, 1);
    assert_true(ballot.is_adopted);
    assert_false(hr_ballot_accepted(&ballot, &in_force, 0, ballot.number, 0));
    assert_false(hr_ballot_accepted(&ballot, &in_force, 1, ballot.number - 1, 0));
    assert_true(hr_ballot_accepted(&ballot, &in_force, 1, ballot.number, 0));
}

/* Whatever a partition map says and whoever is dead: what follows it is sound, moves no right away from the living, and
 * comes to rest. */
static void a_plan_makes_sound_maps_and_comes_to_rest(void **state)
{
    (void)state;
    static struct hr_plan plan;
    static uint8_t bytes[HR_PARTITION_MAP_BYTES_MAX], held[HR_PARTITION_SET_BYTES];
    for (uint64_t seed = 1; seed <= 30; seed++) {
        struct hr_rng rng = {seed};
        uint32_t rounds = 0;
        bool is_urgent;
        make_map(&map, 1 + (uint32_t)hr_rng_below(&rng, 6));
        memset(&plan, 0, sizeof(plan));
        plan.current = &map;
        plan.count = map.count + (uint32_t)hr_rng_below(&rng, 2);
        for (uint32_t i = 0; i < plan.count; i++) {
            plan.nodes[i].candidate = (struct hr_candidate){.id = 11 + i, .weight = 1, .member = i};
            plan.nodes[i].is_dead = i > 0 && i < map.count && hr_rng_chance(&rng, 1, 4);
            plan.nodes[i].is_gone = i > 0 && i < map.count && hr_rng_chance(&rng, 1, 4);
            plan.nodes[i].is_eligible = !plan.nodes[i].is_dead && !plan.nodes[i].is_gone;
            plan.nodes[i].held = held;
        }
        memset(held, 0xff, sizeof(held)); /* what is given arrives by the next round */
        while (hr_plan_next(&plan, &other, &is_urgent)) {
            size_t used = hr_partition_map_encode(&other, bytes);
            assert_int_equal(hr_partition_map_decode((struct hr_span){(char *)bytes, used}, &map), HR_OK);
            assert_true(++rounds < 6 + HR_PARTITIONS / HR_PLAN_NEXT_STANDBYS_MAX);
            for (uint32_t i = 0, k = 0; i < plan.count; i++) { /* those that went are out of the plan, too */
                if (hr_partition_map_find(&map, plan.nodes[i].candidate.id) != HR_NODE_NONE) {
                    plan.nodes[k++] = plan.nodes[i];
                }
                if (i + 1 == plan.count) {
                    plan.count = k;
                }
            }
        }
        for (uint32_t p = 0; p < HR_PARTITIONS; p++) {
            const struct hr_assignment *assignment = &map.assignments[p];
            assert_int_equal(assignment->source, HR_NODE_NONE);
            assert_true(plan.nodes[assignment->owner].is_eligible);
            assert_true(assignment->standby == HR_NODE_NONE || plan.nodes[assignment->standby].is_eligible);
        }
    }
}

/* Nodes of which all are well and say that they have `held`; the partition map is that of the first one alone. */
static void make_plan(struct hr_plan *plan, uint32_t count, const uint8_t *held)
{
    make_map(&map, 1);
    memset(plan, 0, sizeof(*plan));
    plan->current = &map;
    plan->count = count;
    for (uint32_t i = 0; i < HR_REGION_NODES_MAX; i++) {
        plan->nodes[i] = (struct hr_plan_node){
            .candidate = {.id = 11 + i, .weight = 1, .member = i}, .is_eligible = true, .held = held};
    }
}

static void follow_plan(struct hr_plan *plan)
{
    bool is_urgent;
    for (uint32_t rounds = 0; hr_plan_next(plan, &other, &is_urgent); rounds++) {
        assert_true(rounds < 30);
        map = other;
    }
}

/* As after the restart of one that came back last: it is nobody's standby. */
static void take_standbys_from(uint8_t node)
{
    for (uint32_t p = 0; p < HR_PARTITIONS; p++) {
        struct hr_assignment *assignment = &map.assignments[p];
        if (assignment->standby == node) {
            assignment->standby = (uint8_t)(3 - node - assignment->owner);
        }
    }
    map.version++;
}

static uint32_t standbys_of(const struct hr_partition_map *of, uint8_t node)
{
    uint32_t count = 0;
    for (uint32_t p = 0; p < HR_PARTITIONS; p++) {
        count += of->assignments[p].standby == node;
    }
    return count;
}

static uint32_t next_standbys_of(const struct hr_partition_map *of)
{
    uint32_t count = 0;
    for (uint32_t p = 0; p < HR_PARTITIONS; p++) {
        count += hr_assignment_next_standby(&of->assignments[p]) != HR_NODE_NONE;
    }
    return count;
}

static void a_standby_is_replaced_only_by_one_that_has_a_copy(void **state)
{
    (void)state;
    static struct hr_plan plan;
    static uint8_t held[HR_PARTITION_SET_BYTES];
    bool is_urgent;
    memset(held, 0xff, sizeof(held));
    make_plan(&plan, 3, held);
    follow_plan(&plan);
    take_standbys_from(2);
    for (uint32_t rounds = 0; hr_plan_next(&plan, &other, &is_urgent); rounds++) {
        assert_false(is_urgent);
        assert_in_range(next_standbys_of(&other), 0, HR_PLAN_NEXT_STANDBYS_MAX);
        for (uint32_t p = 0; p < HR_PARTITIONS; p++) {
            uint8_t before = map.assignments[p].standby, after = other.assignments[p].standby;
            assert_true(after == before || after == hr_assignment_next_standby(&map.assignments[p]));
            assert_int_equal(other.assignments[p].epoch, map.assignments[p].epoch); /* nobody loses a right */
        }
        map = other;
        plan.nodes[2].held = NULL;
        assert_false(hr_plan_next(&plan, &other, &is_urgent));
        plan.nodes[2].held = held;
        assert_true(rounds < 10);
    }
    assert_int_equal(next_standbys_of(&map), 0);
    for (uint8_t i = 0; i < 3; i++) {
        assert_in_range(standbys_of(&map, i), HR_PARTITIONS / 3 * 90 / 100, HR_PARTITIONS / 3 * 110 / 100);
    }
}

/* Whoever dies while a next standby waits for its copy: the one that surely has all takes over, or goes on. */
static void a_next_standby_without_a_copy_inherits_nothing(void **state)
{
    (void)state;
    static struct hr_plan plan;
    static uint8_t held[HR_PARTITION_SET_BYTES];
    bool is_urgent;
    for (uint8_t dead = 0; dead < 3; dead++) {
        memset(held, 0xff, sizeof(held));
        make_plan(&plan, 3, held);
        follow_plan(&plan);
        take_standbys_from(2);
        assert_true(hr_plan_next(&plan, &other, &is_urgent));
        assert_int_equal(next_standbys_of(&other), HR_PLAN_NEXT_STANDBYS_MAX);
        map = other;
        plan.nodes[2].held = NULL;
        plan.nodes[dead].is_dead = true;
        plan.nodes[dead].is_eligible = false;
        assert_true(hr_plan_next(&plan, &other, &is_urgent));
        for (uint32_t p = 0; p < HR_PARTITIONS; p++) {
            const struct hr_assignment *assignment = &map.assignments[p];
            assert_int_equal(other.assignments[p].owner,
                             assignment->owner == dead ? assignment->standby : assignment->owner);
        }
    }
}

static uint32_t partitions_of(uint8_t node)
{
    uint32_t count = 0;
    for (uint32_t p = 0; p < HR_PARTITIONS; p++) {
        count += map.assignments[p].owner == node;
    }
    return count;
}

static void a_move_ends_only_when_the_new_owner_has_stored_it(void **state)
{
    (void)state;
    static struct hr_plan plan;
    static uint8_t held[HR_PARTITION_SET_BYTES];
    memset(held, 0xff, sizeof(held));
    make_plan(&plan, 2, held);
    plan.nodes[1].store = HR_STORE_BEHIND;
    follow_plan(&plan);
    assert_true(hr_partition_map_has_source(&map));
    for (uint32_t i = 0; i < 2; i++) { /* also while all nodes leave */
        plan.nodes[i].is_eligible = false;
    }
    follow_plan(&plan);
    assert_true(hr_partition_map_has_source(&map));
    plan.nodes[1].store = HR_STORE_CURRENT;
    follow_plan(&plan);
    assert_false(hr_partition_map_has_source(&map));
}

static void a_node_whose_store_fails_keeps_its_partitions_and_gets_no_more(void **state)
{
    (void)state;
    static struct hr_plan plan;
    static uint8_t held[HR_PARTITION_SET_BYTES];
    memset(held, 0xff, sizeof(held));
    make_plan(&plan, 3, held);
    follow_plan(&plan);
    const uint32_t share = partitions_of(2);
    plan.nodes[2].store = HR_STORE_FAILING;
    for (uint8_t leaving = 0; leaving < 2; leaving++) {
        plan.nodes[leaving].is_eligible = false;
        follow_plan(&plan);
        assert_int_equal(partitions_of(2), share);
        assert_int_equal(partitions_of(1), HR_PARTITIONS - share);
    }
    plan.nodes[2].store = HR_STORE_CURRENT;
    follow_plan(&plan);
    assert_int_equal(partitions_of(2), HR_PARTITIONS);
}

/* Places that have a copy by the one partition map and had none by the other. */
static uint32_t copies_made(const struct hr_partition_map *before, const struct hr_partition_map *after)
{
    uint32_t count = 0;
    for (uint32_t p = 0; p < HR_PARTITIONS; p++) {
        const struct hr_assignment *old = &before->assignments[p], *assignment = &after->assignments[p];
        count += assignment->owner != old->owner && assignment->owner != old->standby;
        count += assignment->standby != old->owner && assignment->standby != old->standby;
    }
    return count;
}

static void a_node_that_comes_gets_its_share_of_copies_and_others_get_none(void **state)
{
    (void)state;
    static struct hr_plan plan;
    static struct hr_partition_map before;
    static uint8_t held[HR_PARTITION_SET_BYTES];
    bool is_urgent;
    memset(held, 0xff, sizeof(held));
    for (uint32_t count = 3; count <= 8; count++) {
        make_plan(&plan, count, held);
        follow_plan(&plan);
        assert_false(hr_plan_next(&plan, &other, &is_urgent));
        before = map;
        plan.count++;
        follow_plan(&plan);
        uint32_t share = 2 * HR_PARTITIONS / (count + 1);
        assert_in_range(copies_made(&before, &map), share * 90 / 100, share * 110 / 100);
    }
}

static void a_node_that_goes_leaves_its_share_of_copies_to_be_made(void **state)
{
    (void)state;
    static struct hr_plan plan;
    static struct hr_partition_map before;
    static uint8_t held[HR_PARTITION_SET_BYTES];
    memset(held, 0xff, sizeof(held));
    for (uint32_t count = 4; count <= 9; count++) {
        make_plan(&plan, count, held);
        follow_plan(&plan);
        before = map;
        plan.nodes[count - 1].is_gone = true;
        plan.nodes[count - 1].is_eligible = false;
        while (map.count == count) {
            bool is_urgent;
            assert_true(hr_plan_next(&plan, &other, &is_urgent));
            map = other;
        }
        plan.count--;
        follow_plan(&plan);
        uint32_t share = 2 * HR_PARTITIONS / count;
        assert_in_range(copies_made(&before, &map), share * 90 / 100, share * 110 / 100);
    }
}

/* --- records --- */

static void records_bring_a_node_back_and_no_part_of_one_does(void **state)
{
    (void)state;
    struct sim *sim = region_new(3, 2);
    struct hr_batch_op op;
    struct hr_record record;
    size_t offset = 0;
    region_start(sim, 0);
    region_start(sim, 1);
    assert_true(region_settle(sim, SECONDS(20)));
    uint64_t version = hr_ownership_counts(sim->nodes[1].ownership, 0).version;
    uint32_t held = hr_ownership_counts(sim->nodes[1].ownership, 0).held;
    region_crash(sim, 1);
    region_start(sim, 1);
    assert_int_equal(hr_ownership_counts(sim->nodes[1].ownership, 0).version, version);
    assert_int_equal(hr_ownership_counts(sim->nodes[1].ownership, 0).held, held);
    while (hr_batch_next(&sim->nodes[1].disk.ownership, &offset, &op)) {
        assert_int_equal(hr_record_decode(op.key, op.value, &record), HR_OK);
        struct hr_span whole = record.payload;
        for (size_t bytes = 0; bytes < whole.bytes; bytes += bytes < 100 ? 1 : 97) {
            record.payload.bytes = bytes;
            assert_int_equal(hr_ownership_restore(sim->nodes[1].ownership, &record, SECONDS(1)), HR_E_CORRUPT);
        }
    }
    assert_int_equal(hr_ownership_counts(sim->nodes[1].ownership, 0).held, held);
    region_free(sim);
}

/* A node that was away for long comes back with what it once knew: it overrules nobody. */
static void an_old_store_never_overrules(void **state)
{
    (void)state;
    struct sim *sim = region_new(5, 3);
    for (uint32_t i = 0; i < 3; i++) {
        region_start(sim, i);
    }
    assert_true(region_settle(sim, SECONDS(20)));
    for (uint32_t user = 0; user < SIM_USERS; user++) {
        assert_true(region_spend(sim, user));
    }
    region_run(sim, SECONDS(1));
    region_crash(sim, 2);
    assert_true(region_settle(sim, SECONDS(20)));
    for (uint32_t user = 0; user < SIM_USERS; user++) {
        assert_true(region_spend(sim, user));
    }
    region_start(sim, 2);
    assert_true(region_settle(sim, SECONDS(20)));
    uint32_t back = 0;
    for (uint32_t user = 0; user < SIM_USERS; user++) {
        uint32_t owner = region_owner(sim, hr_partition_of(sim->counters[user]));
        assert_int_equal(region_spent_at(sim, owner, user), 2);
        back += owner == 2;
    }
    assert_true(back > 0);
    assert_null(sim->violation);
    region_free(sim);
}

/* --- one node, and what others say to it --- */

#define SELF 1 /* of three members: ids 11, 12, 13 */

struct one {
    struct hr_member all[3];
    struct hr_members members;
    struct hr_outbox outbox;
    struct fixture fixture;
    struct hr_ownership *ownership;
    void *memory, *outbox_memory;
    hr_ns now, stamps[3];
    uint64_t boots[3];   /* beyond the first */
    struct hr_vote said; /* its last word on a vote */
    bool has_lease;      /* what the others say of themselves */
};

/* A partition map by which it has nothing yet: one that heard only now that it has would take its store for lost. */
static void know_nothing_held(struct one *one)
{
    make_map(&map, 3);
    map.version = 1;
    for (uint32_t p = 0; p < HR_PARTITIONS; p++) {
        map.assignments[p] = (struct hr_assignment){.epoch = 1, .owner = 0, .source = HR_NODE_NONE, .standby = 2};
    }
    hr_ownership_adopt(one->ownership, &map, one->now);
}

/* A node has no lease before it has heard the time. */
static void hear_the_time(struct one *one)
{
    const struct hr_now now = {one->now, {SECONDS(FIXTURE_START_S)}};
    uint8_t bytes[HR_CLOCK_MESSAGE_BYTES_MAX];
    size_t used = hr_clock_message_encode(&(struct hr_clock_message){.own = now.wall}, bytes);
    hr_ownership_receive(one->ownership, HR_PEER_MESSAGE_CLOCK, 0, (struct hr_span){(char *)bytes, used}, now);
    hr_ownership_tick(one->ownership, now);
}

static void one_open(struct one *one)
{
    memset(one, 0, sizeof(*one));
    for (uint32_t i = 0; i < 3; i++) {
        one->all[i] = (struct hr_member){.id = 11 + i, .weight = 1, .region = "eu"};
    }
    one->members = (struct hr_members){one->all, 3, 3, SELF, 1};
    one->outbox_memory = calloc(1, 1U << 20);
    struct hr_bump bump = {.at = one->outbox_memory};
    hr_outbox_init(&one->outbox, 1U << 20, &bump);
    fixture_open_ample(&one->fixture);
    one->now = SECONDS(1000);
    one->has_lease = true;
    struct hr_ownership_config config = {.members = &one->members,
                                         .outbox = &one->outbox,
                                         .limiters = &one->fixture.limiter,
                                         .boot = 7,
                                         .cluster_id = 4,
                                         .has_seeds = true,
                                         .saves = true,
                                         .nodes_max = 3};
    size_t bytes = (hr_ownership_bytes(&config) + 63) & ~(size_t)63;
    one->memory = aligned_alloc(64, bytes);
    assert_non_null(one->memory);
    memset(one->memory, 0, bytes);
    one->ownership = hr_ownership_init(&config, one->now, one->memory, bytes);
    assert_non_null(one->ownership);
    know_nothing_held(one);
    hear_the_time(one);
}

static void one_close(struct one *one)
{
    fixture_close(&one->fixture);
    free(one->outbox_memory);
    free(one->memory);
}

static struct hr_now one_now(const struct one *one)
{
    return (struct hr_now){one->now, {SECONDS(FIXTURE_START_S)}};
}

/* Its store keeps what it wants kept, and its messages are read. */
static void one_settle(struct one *one)
{
    static uint8_t memory[HR_OWNERSHIP_BATCH_BYTES];
    struct hr_store_batch batch;
    struct hr_peer_message message;
    uint64_t mark;
    hr_batch_init(&batch, memory, sizeof(memory));
    if (hr_ownership_next_record(one->ownership, &batch, &mark)) {
        hr_ownership_saved(one->ownership, mark, true, one->now);
    }
    while (hr_outbox_next(&one->outbox, &message)) {
        if (message.kind == HR_PEER_MESSAGE_OWNERSHIP && message.to == 11) {
            assert_int_equal(hr_vote_decode(message.body, &one->said), HR_OK);
        }
    }
}

/* Member `from` says this about a partition map. */
static void one_hear(struct one *one, uint32_t from, enum hr_vote_kind kind, uint64_t number,
                     const struct hr_partition_map *of)
{
    static uint8_t bytes[HR_VOTE_BYTES_MAX];
    struct hr_vote vote = {.kind = kind, .cluster_id = of->cluster_id, .version = of->version, .number = number};
    size_t used = hr_vote_encode(&vote, bytes);
    if (kind == HR_VOTE_ACCEPT || kind == HR_VOTE_PARTITION_MAP) {
        used += hr_partition_map_encode(of, bytes + used);
    }
    memset(&one->said, 0, sizeof(one->said));
    hr_ownership_receive(one->ownership, HR_PEER_MESSAGE_OWNERSHIP, from, (struct hr_span){(char *)bytes, used},
                         one_now(one));
    one_settle(one);
}

/* A heartbeat of a member that hears the node, knows its partition map, and has granted its newest stamp. */
static void one_feel(struct one *one, uint32_t from)
{
    uint8_t bytes[HR_HEARTBEAT_BYTES_MAX];
    one->stamps[from] += 1;
    struct hr_heartbeat heartbeat = {.boot = 5 + one->boots[from],
                                     .stamp = one->stamps[from],
                                     .hears_receiver = true,
                                     .has_lease = one->has_lease,
                                     .granted_boot = 7,
                                     .granted = one->now,
                                     .cluster_id = 5,
                                     .version = hr_ownership_counts(one->ownership, 0).version};
    size_t used = hr_heartbeat_encode(&heartbeat, bytes);
    hr_ownership_receive(one->ownership, HR_PEER_MESSAGE_HEARTBEAT, from, (struct hr_span){(char *)bytes, used},
                         one_now(one));
    hr_ownership_tick(one->ownership, one_now(one));
    one_settle(one);
}

static enum hr_standing one_standing(const struct one *one, uint32_t partition)
{
    uint32_t member;
    return hr_ownership_standing(one->ownership, partition, one->now, &member);
}

/* A partition map of the three; partition p is owned by member p % 3. Its members are new by default, so that a node
 * that never voted may vote on the next. */
static void make_three(uint64_t version)
{
    make_map(&map, 3);
    map.version = version;
}

static void make_eviction(uint64_t version, uint8_t loser)
{
    make_three(version);
    map.has_other_members = false;
    map.evicted = hr_node_bit(loser);
    for (uint32_t p = 0; p < HR_PARTITIONS; p++) {
        struct hr_assignment *assignment = &map.assignments[p];
        if (assignment->owner == loser) {
            *assignment = (struct hr_assignment){.epoch = (uint32_t)version,
                                                 .owner = assignment->standby,
                                                 .source = HR_NODE_NONE,
                                                 .standby = (uint8_t)(3 - loser - assignment->standby)};
        }
    }
}

/* Time passes without a pause of the node. */
static void one_run(struct one *one, hr_ns span_ns)
{
    for (const hr_ns until = one->now + span_ns; one->now < until;) {
        hr_ownership_tick(one->ownership, one_now(one));
        one->now = hr_min(one->now + HR_HEARTBEAT_NS / 4, until);
    }
}

static void a_node_answers_only_while_a_majority_has_lately_granted(void **state)
{
    (void)state;
    struct one one;
    one_open(&one);
    make_three(2);
    one_hear(&one, 0, HR_VOTE_PARTITION_MAP, 0, &map);
    hr_ownership_tick(one.ownership, one_now(&one));
    assert_int_equal(one_standing(&one, 1), HR_STANDING_MOVING); /* it has just started */
    one.now += HR_NS_PER_S / 2;
    assert_int_equal(one_standing(&one, 1), HR_STANDING_MOVING); /* it is the owner, but nobody has granted */
    assert_int_equal(hr_ownership_refusal(one.ownership, one.now), HR_WAIT_MAJORITY);
    one_feel(&one, 0);
    one_feel(&one, 2);
    one.now += 2 * HR_LEASE_NS;
    assert_int_equal(one_standing(&one, 0), HR_STANDING_AT); /* without a tick, it is this node that has paused */
    one_run(&one, HR_LEASE_NS);
    one_feel(&one, 2);
    assert_int_equal(one_standing(&one, 1), HR_STANDING_MINE);
    assert_int_equal(one_standing(&one, 2), HR_STANDING_AT);
    assert_int_equal(one_standing(&one, 0), HR_STANDING_NOBODY); /* that one has fallen silent */
    one_run(&one, HR_LEASE_NS - 1);
    assert_int_equal(one_standing(&one, 1), HR_STANDING_MINE);
    one.now += 1;
    assert_int_equal(one_standing(&one, 1), HR_STANDING_NOBODY);
    one_close(&one);
}

/* What is proposed is refused as long as the lease of who would be evicted may last, and not a moment longer. */
static void accepts_only_after_a_lapse(struct one *one)
{
    one->now += HR_LAPSE_NS;
    one_hear(one, 0, HR_VOTE_ACCEPT, 256, &map);
    assert_int_equal(one->said.kind, HR_VOTE_REFUSED);
    one->now += 1;
    one_hear(one, 0, HR_VOTE_ACCEPT, 256, &map);
    assert_int_equal(one->said.kind, HR_VOTE_ACCEPTED);
}

static void a_node_just_started_or_in_new_company_evicts_nobody(void **state)
{
    (void)state;
    struct one one;
    one_open(&one);
    make_three(2);
    one_hear(&one, 0, HR_VOTE_PARTITION_MAP, 0, &map);
    make_eviction(3, 2);
    accepts_only_after_a_lapse(&one); /* member 2 was never heard */

    make_three(3); /* others were agreed on meanwhile */
    map.count = 2;
    for (uint32_t p = 0; p < HR_PARTITIONS; p++) {
        map.assignments[p] = (struct hr_assignment){.owner = p % 2, .source = HR_NODE_NONE, .standby = 1 - p % 2};
    }
    one_hear(&one, 0, HR_VOTE_PARTITION_MAP, 0, &map);
    map.version = 4;
    map.evicted = 1;
    accepts_only_after_a_lapse(&one);
    one_close(&one);
}

static void a_node_that_is_granted_is_not_evicted_until_that_has_lapsed(void **state)
{
    (void)state;
    struct one one;
    one_open(&one);
    make_three(2);
    one_hear(&one, 0, HR_VOTE_PARTITION_MAP, 0, &map);
    one.now += 2 * HR_LAPSE_NS;
    one_feel(&one, 2);
    make_eviction(3, 2);
    accepts_only_after_a_lapse(&one);
    one_close(&one);
}

static void who_voted_for_its_own_eviction_answers_for_nothing(void **state)
{
    (void)state;
    struct one one;
    one_open(&one);
    make_three(2);
    one_hear(&one, 0, HR_VOTE_PARTITION_MAP, 0, &map);
    one_feel(&one, 0);
    one_feel(&one, 2);
    one_run(&one, 2 * HR_LAPSE_NS); /* its lease is over */
    make_eviction(3, SELF);
    one_hear(&one, 0, HR_VOTE_ACCEPT, 256, &map);
    assert_int_equal(one.said.kind, HR_VOTE_ACCEPTED);
    one_feel(&one, 2); /* one that does not know of it grants */
    assert_int_equal(one_standing(&one, 1), HR_STANDING_NOBODY);
    one_close(&one);
}

/* Knows a partition map, and is asked for its word on the next. */
static void one_is_asked(struct one *one)
{
    static uint8_t bytes[HR_VOTE_BYTES_MAX];
    make_three(2);
    one_hear(one, 0, HR_VOTE_PARTITION_MAP, 0, &map);
    struct hr_vote prepare = {.kind = HR_VOTE_PREPARE, .cluster_id = 5, .version = 3, .number = 256};
    size_t used = hr_vote_encode(&prepare, bytes);
    hr_ownership_receive(one->ownership, HR_PEER_MESSAGE_OWNERSHIP, 0, (struct hr_span){(char *)bytes, used},
                         one_now(one));
}

static void a_word_on_a_vote_waits_for_the_store(void **state)
{
    (void)state;
    struct one one;
    struct hr_peer_message message;
    one_open(&one);
    one_is_asked(&one);
    while (hr_outbox_next(&one.outbox, &message)) {
        assert_int_not_equal(message.kind, HR_PEER_MESSAGE_OWNERSHIP);
    }
    assert_true(hr_ownership_is_unsaved(one.ownership, one.now));
    one_settle(&one);
    assert_int_equal(one.said.kind, HR_VOTE_PROMISE);
    assert_false(hr_ownership_is_unsaved(one.ownership, one.now));
    one_close(&one);
}

/* A full disk is asked again and again, but not all the time. */
static void a_store_that_refuses_is_left_alone_for_a_while(void **state)
{
    (void)state;
    struct one one;
    static uint8_t memory[HR_OWNERSHIP_BATCH_BYTES];
    struct hr_store_batch batch;
    uint64_t mark;
    one_open(&one);
    one_is_asked(&one);
    assert_true(hr_ownership_is_unsaved(one.ownership, one.now));
    hr_batch_init(&batch, memory, sizeof(memory));
    assert_true(hr_ownership_next_record(one.ownership, &batch, &mark));
    hr_ownership_saved(one.ownership, mark, false, one.now);
    assert_false(hr_ownership_is_unsaved(one.ownership, one.now));
    one.now += HR_NS_PER_S;
    assert_true(hr_ownership_is_unsaved(one.ownership, one.now));
    one_settle(&one);
    assert_false(hr_ownership_is_unsaved(one.ownership, one.now));
    one_close(&one);
}

/* Away while its partition went to another and is to come back: what it held then is no right now. */
static void an_old_right_is_no_right_under_a_later_map(void **state)
{
    (void)state;
    struct one one;
    one_open(&one);
    make_three(2);
    one_hear(&one, 0, HR_VOTE_PARTITION_MAP, 0, &map);
    one_feel(&one, 2);
    assert_int_equal(one_standing(&one, 1), HR_STANDING_MINE);
    make_three(5);
    map.has_other_members = false;
    map.assignments[1] = (struct hr_assignment){.epoch = 5, .owner = SELF, .source = 2, .standby = 0};
    map.assignments[4].epoch = 4; /* lost and given back outright: that is a right */
    one_hear(&one, 0, HR_VOTE_PARTITION_MAP, 0, &map);
    one_feel(&one, 2);
    assert_int_equal(one_standing(&one, 1), HR_STANDING_AT);
    assert_int_equal(one_standing(&one, 4), HR_STANDING_MINE);
    one_close(&one);
}

/* Proposers ask every 50 ms, and a slow disk needs longer than that. */
static void a_promise_is_not_put_off_by_who_asks_again(void **state)
{
    (void)state;
    static uint8_t bytes[HR_VOTE_BYTES_MAX], memory[HR_OWNERSHIP_BATCH_BYTES];
    struct one one;
    struct hr_store_batch batch;
    uint64_t mark;
    one_open(&one);
    make_three(2);
    one_hear(&one, 0, HR_VOTE_PARTITION_MAP, 0, &map);
    const struct hr_vote vote = {.kind = HR_VOTE_PREPARE, .cluster_id = 5, .version = 3, .number = 256};
    const struct hr_span message = {(char *)bytes, hr_vote_encode(&vote, bytes)};
    hr_ownership_receive(one.ownership, HR_PEER_MESSAGE_OWNERSHIP, 0, message, one_now(&one));
    assert_true(one.ownership->voter.owed.is_owed);
    hr_batch_init(&batch, memory, sizeof(memory));
    assert_true(hr_ownership_next_record(one.ownership, &batch, &mark));
    hr_ownership_receive(one.ownership, HR_PEER_MESSAGE_OWNERSHIP, 0, message, one_now(&one));
    hr_ownership_saved(one.ownership, mark, true, one.now);
    assert_false(one.ownership->voter.owed.is_owed);
    one_close(&one);
}

static void an_abandoned_ballot_delays_a_stop_only_until_it_times_out(void **state)
{
    (void)state;
    struct one one;
    one_open(&one);
    make_three(2);
    one_hear(&one, 0, HR_VOTE_PARTITION_MAP, 0, &map);
    struct hr_voter *voter = &one.ownership->voter;
    assert_true(hr_voter_is_idle(voter, one.now));
    assert_true(hr_voter_promise(voter, 0, 256, one.now));
    assert_false(hr_voter_is_idle(voter, one.now + HR_BALLOT_NS_MAX - 1));
    assert_true(hr_voter_is_idle(voter, one.now + HR_BALLOT_NS_MAX));
    make_three(3);
    assert_true(hr_voter_accept(voter, 0, 256, &map, false, one.now));
    assert_false(hr_voter_is_idle(voter, one.now + 10 * HR_BALLOT_NS_MAX));
    one_close(&one);
}

/* Member 0 is to be given partition 1, which this node has been the owner of. */
static void begin_giving(struct one *one)
{
    one_open(one);
    make_three(2);
    one_hear(one, 0, HR_VOTE_PARTITION_MAP, 0, &map);
    one_feel(one, 0);
    make_three(3);
    map.has_other_members = false;
    map.assignments[1] = (struct hr_assignment){.epoch = 3, .owner = 0, .source = SELF, .standby = 2};
}

/* Were it started anew right after, it would take what it gave for its own. */
static void nothing_is_given_before_the_store_knows_the_map(void **state)
{
    (void)state;
    static uint8_t bytes[HR_VOTE_BYTES_MAX];
    struct one one;
    begin_giving(&one);
    struct hr_vote vote = {.kind = HR_VOTE_PARTITION_MAP, .cluster_id = 5, .version = 3};
    size_t used = hr_vote_encode(&vote, bytes);
    used += hr_partition_map_encode(&map, bytes + used);
    hr_ownership_receive(one.ownership, HR_PEER_MESSAGE_OWNERSHIP, 0, (struct hr_span){(char *)bytes, used},
                         one_now(&one));
    one.ownership->view.peers[one.ownership->view.slot_of[0]].version =
        3; /* as a heartbeat would say: but that would be stored first */
    hr_ownership_tick(one.ownership, one_now(&one));
    assert_int_equal(one_standing(&one, 1), HR_STANDING_MINE);
    one_settle(&one);
    hr_ownership_tick(one.ownership, one_now(&one));
    assert_int_equal(one_standing(&one, 1), HR_STANDING_AT);
    one_close(&one);
}

/* A newcomer could answer for nothing until others have granted it a lease by the partition map that names it. */
static void nothing_is_given_to_one_that_cannot_answer_for_it_yet(void **state)
{
    (void)state;
    struct one one;
    begin_giving(&one);
    one.has_lease = false;
    one_hear(&one, 0, HR_VOTE_PARTITION_MAP, 0, &map);
    one_feel(&one, 0);
    hr_ownership_tick(one.ownership, one_now(&one));
    assert_int_equal(one_standing(&one, 1), HR_STANDING_MINE);
    one.has_lease = true;
    one_feel(&one, 0);
    hr_ownership_tick(one.ownership, one_now(&one));
    assert_int_equal(one_standing(&one, 1), HR_STANDING_AT);
    one_close(&one);
}

/* It missed the partition map by which it lost the partition. */
static void a_next_standby_answers_for_nothing_that_it_once_held(void **state)
{
    (void)state;
    struct one one;
    begin_giving(&one);
    assert_int_equal(one_standing(&one, 1), HR_STANDING_MINE);
    map.version = 4;
    map.assignments[1].mode = HR_SOURCE_ASKED;
    one_hear(&one, 0, HR_VOTE_PARTITION_MAP, 0, &map);
    assert_int_equal(hr_assignment_next_standby(&one.ownership->view.map.assignments[1]), SELF);
    assert_int_equal(one_standing(&one, 1), HR_STANDING_AT);
    one_close(&one);
}

/* The first two messages of a stream, BEGIN and END, and what comes between, are put again for another boot. */
static void an_owner_that_was_started_anew_is_given_the_partition_again(void **state)
{
    (void)state;
    struct one one;
    one_open(&one);
    make_three(3);
    map.assignments[1] = (struct hr_assignment){.epoch = 3, .owner = 0, .source = SELF, .standby = 2};
    one_hear(&one, 0, HR_VOTE_PARTITION_MAP, 0, &map);
    one_feel(&one, 0);
    const struct hr_stream *stream = &one.ownership->handover.hand.streams[one.ownership->view.slot_of[0]];
    assert_true(one.ownership->holdings.parts[1] & HR_PART_GIVEN);
    uint64_t put = stream->next;
    assert_true(put > 2);
    one.boots[0] = 1; /* later than before */
    one_feel(&one, 0);
    assert_int_equal(stream->peer_boot, 6);
    assert_int_equal(stream->next, put);
    one_close(&one);
}

static void a_standby_keeps_its_copy_under_the_next_map(void **state)
{
    (void)state;
    const struct fixture_limit limit = {.name = "l", .key = "user", .rule = any_rule(HR_FIXED_WINDOW, 100)};
    for (uint32_t is_standby = 0; is_standby < 2; is_standby++) {
        struct one one;
        one_open(&one);
        fixture_load(&one.fixture, &limit, 1);
        assert_true(fixture_take(&one.fixture, "user=a", 7));
        uint32_t p = hr_partition_of(one.fixture.decision.rows[0].counter);
        for (uint64_t version = 2; version < 4; version++) {
            make_three(version);
            map.assignments[p].owner = 0;
            map.assignments[p].standby = is_standby || version == 2 ? SELF : 2;
            one_hear(&one, 0, HR_VOTE_PARTITION_MAP, 0, &map);
            for (int i = 0; i < 64; i++) { /* some partitions are dropped on each beat */
                one.now += MS(25);
                hr_ownership_tick(one.ownership, one_now(&one));
            }
        }
        assert_int_equal(fixture_counters(&one.fixture), is_standby);
        one_close(&one);
    }
}

/* A message of member 2's stream that hands a partition over, by the partition map whose version is the epoch, as it
 * would stand in the next message. */
static void one_hand(struct one *one, enum hr_hand_kind kind, uint64_t number, struct hr_incoming what)
{
    uint8_t bytes[HR_STREAM_HEAD_BYTES + 4 + HR_HAND_HEAD_BYTES];
    struct hr_le_writer writer = hr_le_writer_of(bytes, sizeof(bytes));
    const uint64_t head[4] = {5, 7, number, 1};
    for (uint32_t i = 0; i < 4; i++) {
        hr_le_write_u64(&writer, head[i]);
    }
    hr_le_write_u32(&writer, HR_HAND_HEAD_BYTES);
    hr_le_write_u8(&writer, (uint8_t)kind);
    hr_le_write_u64(&writer, 5);
    hr_le_write_u64(&writer, what.epoch);
    hr_le_write_u16(&writer, (uint16_t)what.partition);
    hr_le_write_u32(&writer, what.epoch);
    hr_le_write_u8(&writer, what.flags);
    assert_int_equal(writer.used, sizeof(bytes));
    hr_ownership_receive(one->ownership, HR_PEER_MESSAGE_STREAM, 2, (struct hr_span){(char *)bytes, writer.used},
                         one_now(one));
    one_settle(one);
}

static void what_is_handed_over_late_or_early_is_not_taken(void **state)
{
    (void)state;
    struct one one;
    struct hr_incoming what = {.flags = HR_HAND_GIVES | HR_HAND_EMPTY, .partition = 1, .epoch = 2};
    one_open(&one);
    make_three(3);
    map.assignments[1] = (struct hr_assignment){.epoch = 3, .owner = SELF, .source = 2, .standby = 0};
    one_hear(&one, 0, HR_VOTE_PARTITION_MAP, 0, &map);
    one_feel(&one, 2);
    /* In flight since before: the source was given it back meanwhile, and holds it. */
    one_hand(&one, HR_HAND_BEGIN, 1, what);
    one_hand(&one, HR_HAND_END, 2, what);
    assert_int_equal(one_standing(&one, 1), HR_STANDING_AT);
    what.epoch = 4; /* by a partition map that is yet to come: it waits for that */
    one_hand(&one, HR_HAND_BEGIN, 3, what);
    what.epoch = 3;
    one_hand(&one, HR_HAND_BEGIN, 3, what);
    one_hand(&one, HR_HAND_END, 4, what);
    assert_int_equal(one_standing(&one, 1), HR_STANDING_MINE);
    one_close(&one);
}

static void what_does_not_come_with_a_partition_is_not_kept(void **state)
{
    (void)state;
    const struct fixture_limit limit = {.name = "l", .key = "user", .rule = any_rule(HR_FIXED_WINDOW, 100)};
    for (uint32_t is_empty = 0; is_empty < 2; is_empty++) { /* nothing to add: then what is here is good */
        struct one one;
        one_open(&one);
        fixture_load(&one.fixture, &limit, 1);
        assert_true(fixture_take(&one.fixture, "user=a", 7));
        uint32_t p = hr_partition_of(one.fixture.decision.rows[0].counter);
        struct hr_incoming what = {.flags = HR_HAND_GIVES | (is_empty ? HR_HAND_EMPTY : 0), .partition = p, .epoch = 3};
        make_three(3);
        map.assignments[p] = (struct hr_assignment){.epoch = 3, .owner = SELF, .source = 2, .standby = 0};
        one_hear(&one, 0, HR_VOTE_PARTITION_MAP, 0, &map);
        one_feel(&one, 2);
        one_hand(&one, HR_HAND_BEGIN, 1, what);
        one_hand(&one, HR_HAND_END, 2, what);
        assert_int_equal(one_standing(&one, p), HR_STANDING_MINE);
        assert_int_equal(fixture_counters(&one.fixture), is_empty);
        one_close(&one);
    }
}

static void grants_by_one_who_knows_a_later_map_do_not_count(void **state)
{
    (void)state;
    struct one one;
    uint8_t bytes[HR_HEARTBEAT_BYTES_MAX];
    one_open(&one);
    make_three(2);
    one_hear(&one, 0, HR_VOTE_PARTITION_MAP, 0, &map);
    for (uint64_t version = 3; version > 0; version--) {
        struct hr_heartbeat heartbeat = {.boot = 5,
                                         .stamp = (hr_ns)(10 - version),
                                         .granted_boot = 7,
                                         .granted = one.now,
                                         .cluster_id = 5,
                                         .version = version};
        size_t used = hr_heartbeat_encode(&heartbeat, bytes);
        hr_ownership_receive(one.ownership, HR_PEER_MESSAGE_HEARTBEAT, 2, (struct hr_span){(char *)bytes, used},
                             one_now(&one));
        assert_int_equal(one_standing(&one, 1), version == 3 ? HR_STANDING_MOVING : HR_STANDING_MINE);
    }
    one_close(&one);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_map_comes_back_and_no_part_of_it_does),
        cmocka_unit_test(a_map_that_names_what_is_not_there_is_refused),
        cmocka_unit_test(a_vote_is_these_bytes),
        cmocka_unit_test(a_member_that_has_promised_takes_no_lesser_number),
        cmocka_unit_test(nobody_votes_to_evict_one_whose_grants_have_not_lapsed),
        cmocka_unit_test(a_proposer_is_bound_to_what_was_voted_for),
        cmocka_unit_test(a_plan_makes_sound_maps_and_comes_to_rest),
        cmocka_unit_test(a_standby_is_replaced_only_by_one_that_has_a_copy),
        cmocka_unit_test(a_next_standby_without_a_copy_inherits_nothing),
        cmocka_unit_test(a_node_that_comes_gets_its_share_of_copies_and_others_get_none),
        cmocka_unit_test(a_node_that_goes_leaves_its_share_of_copies_to_be_made),
        cmocka_unit_test(a_move_ends_only_when_the_new_owner_has_stored_it),
        cmocka_unit_test(a_node_whose_store_fails_keeps_its_partitions_and_gets_no_more),
        cmocka_unit_test(records_bring_a_node_back_and_no_part_of_one_does),
        cmocka_unit_test(an_old_store_never_overrules),
        cmocka_unit_test(a_node_answers_only_while_a_majority_has_lately_granted),
        cmocka_unit_test(a_node_just_started_or_in_new_company_evicts_nobody),
        cmocka_unit_test(a_node_that_is_granted_is_not_evicted_until_that_has_lapsed),
        cmocka_unit_test(who_voted_for_its_own_eviction_answers_for_nothing),
        cmocka_unit_test(a_word_on_a_vote_waits_for_the_store),
        cmocka_unit_test(a_store_that_refuses_is_left_alone_for_a_while),
        cmocka_unit_test(an_old_right_is_no_right_under_a_later_map),
        cmocka_unit_test(a_promise_is_not_put_off_by_who_asks_again),
        cmocka_unit_test(an_abandoned_ballot_delays_a_stop_only_until_it_times_out),
        cmocka_unit_test(nothing_is_given_before_the_store_knows_the_map),
        cmocka_unit_test(nothing_is_given_to_one_that_cannot_answer_for_it_yet),
        cmocka_unit_test(a_next_standby_answers_for_nothing_that_it_once_held),
        cmocka_unit_test(an_owner_that_was_started_anew_is_given_the_partition_again),
        cmocka_unit_test(a_standby_keeps_its_copy_under_the_next_map),
        cmocka_unit_test(what_is_handed_over_late_or_early_is_not_taken),
        cmocka_unit_test(what_does_not_come_with_a_partition_is_not_kept),
        cmocka_unit_test(grants_by_one_who_knows_a_later_map_do_not_count),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
