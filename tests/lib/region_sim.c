#include "tests/lib/region_sim.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>

#include "chaos/world/clock.h"
#include "chaos/world/message.h"
#include "gossip/message/protocol_level.h"
#include "limiter/limiter_state.h"
#include "limiter/persist/save.h"
#include "region/transfer/recovery.h"
#include "storage/format/segment.h"
#include "storage/format/snapshots.h"
#include "tests/lib/arrivals.h"

#define OUTBOX_BYTES (2U << 20)
#define BATCH_BYTES (1U << 20)
#define COMMIT_NS_MAX (20 * HR_NS_PER_MS)
#define FAREWELL_NS (100 * HR_NS_PER_MS) /* the others are to hear from it */
#define FLUSH_NS (50 * HR_NS_PER_MS)

/* --- clocks --- */

static hr_ns clock_of(const struct sim *sim, const struct sim_node *node)
{
    const struct hr_sim_clock clock = {.steady_base = node->offset_ns, .drift_ppm = (int32_t)node->drift_ppm};
    return hr_sim_clock_read(&clock, sim->now).steady;
}

static struct hr_now now_of(const struct sim *sim, const struct sim_node *node)
{
    return (struct hr_now){clock_of(sim, node), {SECONDS(FIXTURE_START_S)}};
}

/* --- limits --- */

static const struct fixture_limit *limits_of_sim(void)
{
    static struct fixture_limit limits[2];
    limits[0] =
        (struct fixture_limit){.name = "slots", .key = "user", .when = "kind=s", .rule = slots(1000000, DAYS(30))};
    limits[1] =
        (struct fixture_limit){.name = "units", .key = "user", .when = "kind=q", .rule = quota(1000000, HR_YEAR, NULL)};
    return limits;
}

static void text_of(uint32_t user, char text[64])
{
    snprintf(text, 64, "user=u%u kind=%c", user, user < SIM_SLOT_USERS ? 's' : 'q');
}

static void open_limiter(const struct sim *sim, struct sim_node *node)
{
    fixture_open(&node->fixture, (struct hr_limiter_sizes){.counters_max = 256,
                                                           .leases_max = SIM_LEASES_MAX,
                                                           .log_blocks_max = 4,
                                                           .limits_max = 4,
                                                           .reserves_max = 4,
                                                           .saves = true});
    node->fixture.now = now_of(sim, node);
    fixture_load(&node->fixture, limits_of_sim(), 2);
}

uint64_t region_spent_at(struct sim *sim, uint32_t node, uint32_t user)
{
    struct hr_limiter *limiter = sim->nodes[node].fixture.limiter;
    const struct hr_cell *cell = hr_table_find(&limiter->table, sim->counters[user]);
    if (cell == NULL) {
        return 0;
    }
    return user < SIM_SLOT_USERS ? cell->state.concurrency.held : cell->state.quota.used;
}

/* --- the whole --- */

static struct hr_member member_of(uint32_t i, uint32_t hosts)
{
    struct hr_member member = {.id = UINT64_C(0x9e3779b97f4a7c15) * (i + 1),
                               .incarnation = hr_first_incarnation(1, HR_PROTOCOL_LEVEL),
                               .level = HR_PROTOCOL_LEVEL,
                               .weight = 1};
    snprintf(member.name, sizeof(member.name), "n%u", i);
    snprintf(member.region, sizeof(member.region), "eu");
    if (hosts > 0) {
        snprintf(member.host, sizeof(member.host), "h%u", i % hosts);
    }
    return member;
}

/* Whose counter is whose: asked of a limiter that is thrown away. */
static void name_counters(struct sim *sim)
{
    struct sim_node probe = {.is_up = false};
    char text[64];
    open_limiter(sim, &probe);
    for (uint32_t user = 0; user < SIM_USERS; user++) {
        text_of(user, text);
        assert_true(fixture_peek(&probe.fixture, text, 1));
        assert_int_equal(probe.fixture.decision.row_count, 1);
        sim->counters[user] = probe.fixture.decision.rows[0].counter;
    }
    fixture_close(&probe.fixture);
}

struct sim *region_new(uint64_t seed, uint32_t node_count)
{
    struct sim *sim = calloc(1, sizeof(*sim));
    assert_non_null(sim);
    sim->seed = seed;
    sim->rng.state = seed;
    sim->node_count = node_count;
    sim->now = SECONDS(1000);
    sim->faults.delay_max = HR_NS_PER_MS;
    sim->net = hr_net_new(SIM_NODES_MAX, seed);
    assert_non_null(sim->net);
    name_counters(sim);
    for (uint32_t i = 0; i < node_count; i++) {
        struct sim_node *node = &sim->nodes[i];
        node->offset_ns = (int64_t)hr_rng_below(&sim->rng, (uint64_t)DAYS(100));
        node->drift_ppm = (int64_t)hr_rng_below(&sim->rng, 2001) - 1000;
        node->batch_memory = malloc(BATCH_BYTES);
        hr_batch_init(&node->disk.ownership, node->disk.ownership_memory, sizeof(node->disk.ownership_memory));
    }
    return sim;
}

void region_free(struct sim *sim)
{
    for (uint32_t i = 0; i < sim->node_count; i++) {
        if (sim->nodes[i].is_up) {
            region_crash(sim, i);
        }
        free(sim->nodes[i].batch_memory);
    }
    hr_net_free(sim->net);
    free(sim);
}

/* --- start and stop --- */

static void load_disk(struct sim *sim, struct sim_node *node, hr_ns down_ns)
{
    struct hr_now now = now_of(sim, node);
    struct hr_batch_op op;
    struct hr_record record;
    size_t offset = 0;
    for (uint32_t i = 0; i < node->disk.counter_count; i++) {
        assert_int_equal(receive_counter(node->fixture.limiter, HR_FROM_STORE, &node->disk.counters[i], down_ns, now),
                         HR_OK);
    }
    for (uint32_t i = 0; i < node->disk.lease_count; i++) {
        assert_int_equal(receive_lease(node->fixture.limiter, HR_FROM_STORE, &node->disk.leases[i], 0, now), HR_OK);
    }
    while (hr_batch_next(&node->disk.ownership, &offset, &op)) {
        assert_int_equal(hr_record_decode(op.key, op.value, &record), HR_OK);
        assert_int_equal(hr_ownership_restore(node->ownership, &record, now.steady), HR_OK);
    }
    hr_recovery_note_crash(hr_ownership_recovery(node->ownership));
}

static bool is_busy(void *user, uint32_t partition)
{
    (void)partition;
    return ((const struct sim *)user)->is_busy;
}

/* What the others hear of a node. */
static void set_state(struct sim *sim, uint32_t index, enum hr_member_state state)
{
    for (uint32_t i = 0; i < sim->node_count; i++) {
        struct sim_node *node = &sim->nodes[i];
        if (node->is_up && i != index && node->all[index].state != state) {
            node->all[index].state = state;
            hr_ownership_members_changed(node->ownership, clock_of(sim, node));
        }
    }
}

void region_start(struct sim *sim, uint32_t index)
{
    struct sim_node *node = &sim->nodes[index];
    if (node->is_up) {
        return;
    }
    for (uint32_t i = 0; i < sim->node_count; i++) {
        node->all[i] = member_of(i, sim->hosts);
        if (i != index && sim->nodes[i].boot == 0) { /* gossip knows nothing of a node that has never run */
            node->all[i].state = HR_MEMBER_LEFT;
        }
    }
    node->members = (struct hr_members){node->all, sim->node_count, sim->node_count, index, 1};
    memset(node->seen_boot, 0, sizeof(node->seen_boot));
    node->boot = ++sim->boot;
    node->outbox_memory = calloc(1, OUTBOX_BYTES + 64);
    struct hr_bump bump = {.at = node->outbox_memory};
    hr_outbox_init(&node->outbox, OUTBOX_BYTES, &bump);
    open_limiter(sim, node);
    struct hr_ownership_config config = {
        .members = &node->members,
        .outbox = &node->outbox,
        .limiters = &node->fixture.limiter,
        .replies = {.is_busy = is_busy, .user = sim},
        .boot = node->boot,
        .cluster_id = 1 + hr_rng_next(&sim->rng) / 2,
        .has_seeds = sim->node_count > 1 && !(sim->is_first_joined && index == 0),
        .saves = true,
        .nodes_max = SIM_NODES_MAX,
    };
    size_t bytes = (hr_ownership_bytes(&config) + 63) & ~(size_t)63;
    node->memory = aligned_alloc(64, bytes);
    assert_non_null(node->memory);
    memset(node->memory, 0, bytes);
    node->ownership = hr_ownership_init(&config, clock_of(sim, node), node->memory, bytes);
    assert_non_null(node->ownership);
    hr_ownership_counters_saved(node->ownership, INT64_MAX); /* the core orders those writes, and is not simulated */
    hr_ownership_note_seeds(node->ownership,
                            (struct hr_swim_seeds){.count = sim->node_count, .is_first_self = index == 0}, 0, 0);
    load_disk(sim, node, 0);
    node->is_up = true;
    region_set_pause(sim, index, false);
    node->in_flight = node->has_mark = node->has_left = false;
    node->restart_at = node->farewell_until = 0;
    node->flush_at = clock_of(sim, node);
    set_state(sim, index, HR_MEMBER_ALIVE);
}

void region_crash(struct sim *sim, uint32_t index)
{
    struct sim_node *node = &sim->nodes[index];
    if (node->is_up) {
        fixture_close(&node->fixture);
        free(node->memory);
        free(node->outbox_memory);
        node->is_up = false;
        node->ownership = NULL;
    }
}

void region_wipe(struct sim *sim, uint32_t index)
{
    struct sim_disk *disk = &sim->nodes[index].disk;
    hr_batch_clear(&disk->ownership);
    disk->counter_count = disk->lease_count = 0;
}

void region_set_pause(struct sim *sim, uint32_t node, bool is_paused)
{
    sim->nodes[node].is_paused = is_paused;
    hr_net_pause(sim->net, node, is_paused);
}

void region_cut(struct sim *sim, uint32_t from, uint32_t to, bool is_cut)
{
    hr_net_link(sim->net, from, to)->cuts = is_cut;
}

void region_heal(struct sim *sim)
{
    hr_net_heal(sim->net);
    sim->faults = (struct sim_faults){.delay_max = HR_NS_PER_MS};
    for (uint32_t i = 0; i < sim->node_count; i++) {
        region_set_pause(sim, i, false);
        if (!sim->nodes[i].is_up) {
            region_start(sim, i);
        }
    }
}

void region_leave(struct sim *sim, uint32_t index)
{
    sim->nodes[index].has_left = true;
}

void region_forget(struct sim *sim, uint32_t index)
{
    set_state(sim, index, HR_MEMBER_LEFT);
}

/* --- the network --- */

static void post(struct sim *sim, uint32_t from)
{
    struct sim_node *node = &sim->nodes[from];
    struct hr_peer_message out;
    while (hr_outbox_next(&node->outbox, &out)) {
        uint32_t to = hr_members_find(&node->members, out.to);
        if (to == HR_MEMBER_NONE) {
            continue;
        }
        sim->nodes[to].addressed++;
        struct hr_sim_link *link = hr_net_link(sim->net, from, to);
        link->spread_ns = sim->faults.delay_max;
        link->loss_ppm = sim->faults.loss_percent * HR_SIM_PPM_PER_PERCENT;
        link->twice_ppm = sim->faults.double_percent * HR_SIM_PPM_PER_PERCENT;
        link->keeps_order = !sim->faults.reorders;
        const struct hr_sim_message message = {from, to, node->boot, sim->nodes[to].boot, out.kind, out.body};
        hr_net_send_message(sim->net, &message, sim->now);
    }
}

static void deliver_due(struct sim *sim)
{
    struct hr_sim_message message;
    while (hr_net_receive_message(sim->net, sim->now, &message)) {
        struct sim_node *node = &sim->nodes[message.to];
        bool is_stale = message.to_generation != node->boot || message.from_generation < node->seen_boot[message.from];
        if (node->is_up && !is_stale) {
            node->seen_boot[message.from] = message.from_generation;
            hr_ownership_receive(node->ownership, message.kind, message.from, message.body, now_of(sim, node));
        }
    }
}

/* --- stores --- */

static void keep_counter(struct sim_disk *disk, const struct hr_counter_snapshot *snapshot, bool is_forgotten)
{
    uint32_t i = 0;
    while (i < disk->counter_count && !hr_id128_equal(disk->counters[i].id, snapshot->id)) {
        i++;
    }
    if (is_forgotten && i < disk->counter_count) {
        disk->counters[i] = disk->counters[--disk->counter_count];
    } else if (!is_forgotten) {
        assert_true(i < COUNT(disk->counters));
        disk->counters[i] = *snapshot;
        disk->counter_count += i == disk->counter_count;
    }
}

static void keep_lease(struct sim_disk *disk, struct hr_id128 id, const struct hr_lease_snapshot *snapshot)
{
    uint32_t i = 0;
    while (i < disk->lease_count && !hr_id128_equal(disk->leases[i].id, id)) {
        i++;
    }
    if (snapshot == NULL && i < disk->lease_count) {
        disk->leases[i] = disk->leases[--disk->lease_count];
    } else if (snapshot != NULL) {
        assert_true(i < SIM_LEASES_MAX);
        disk->leases[i] = *snapshot;
        disk->lease_count += i == disk->lease_count;
    }
}

static void commit_put(struct sim_disk *disk, const struct hr_batch_op *op)
{
    struct hr_record record;
    struct hr_segment_reader reader;
    struct hr_counter_snapshot counter;
    struct hr_lease_snapshot lease;
    bool is_forgotten;
    assert_int_equal(hr_record_decode(op->key, op->value, &record), HR_OK);
    if (record.kind == HR_RECORD_OWNERSHIP || record.kind == HR_RECORD_CUSTODY) {
        struct hr_store_key key = {.bytes = (uint8_t)op->key.bytes};
        memcpy(key.at, op->key.at, op->key.bytes);
        assert_int_equal(hr_batch_put(&disk->ownership, &key, record.payload), HR_OK);
    } else if (record.kind == HR_RECORD_COUNTER) {
        assert_int_equal(hr_segment_open(&record, &reader), HR_OK);
        while (hr_segment_next(&reader, &counter, &is_forgotten) == HR_OK) {
            keep_counter(disk, &counter, is_forgotten);
        }
    } else {
        assert_int_equal(hr_lease_decode(&record, &lease), HR_OK);
        keep_lease(disk, lease.id, &lease);
    }
}

static void commit(struct sim *sim, struct sim_node *node)
{
    struct hr_batch_op op;
    struct hr_id128 id;
    size_t offset = 0;
    if (node->has_mark) {
        hr_batch_clear(&node->disk.ownership);
    }
    while (hr_batch_next(&node->batch, &offset, &op)) {
        if (op.is_put) {
            commit_put(&node->disk, &op);
        } else if (hr_batch_op_is_of(&op, HR_RECORD_LEASE, &id)) {
            keep_lease(&node->disk, id, NULL);
        }
    }
    node->is_committed = true;
    if (node->has_mark) {
        hr_ownership_saved(node->ownership, node->mark, true, clock_of(sim, node));
    }
}

static void fill_batch(struct sim *sim, struct sim_node *node)
{
    static uint8_t memory[HR_SEGMENT_BYTES_MAX];
    struct hr_segment_writer writer;
    struct hr_counter_snapshot counter;
    struct hr_lease_snapshot lease;
    struct hr_id128 id;
    struct hr_now now = now_of(sim, node);
    bool has_ended;
    hr_segment_clear(&writer, memory);
    while (hr_limiter_next_forgotten(node->fixture.limiter, &id)) {
        hr_segment_forget(&writer, id, now.steady);
    }
    while (hr_limiter_next_changed(node->fixture.limiter, now, &counter)) {
        hr_segment_put(&writer, &counter);
    }
    if (writer.used > 0) {
        struct hr_store_key key = hr_segment_key(node->ticket);
        assert_int_equal(hr_batch_put(&node->batch, &key, (struct hr_span){(char *)memory, writer.used}), HR_OK);
    }
    while (hr_limiter_next_lease(node->fixture.limiter, now, &lease, &has_ended)) {
        if (has_ended) {
            hr_batch_delete_lease(&node->batch, lease.id);
        } else {
            hr_batch_put_lease(&node->batch, &lease);
        }
    }
}

static void note_spent(struct sim *sim, uint32_t index)
{
    struct sim_node *node = &sim->nodes[index];
    for (uint32_t user = 0; user < SIM_USERS; user++) {
        bool is_owner = region_owner(sim, hr_partition_of(sim->counters[user])) == index;
        node->batch_spent[user] = is_owner ? region_spent_at(sim, index, user) : 0;
    }
}

static void begin_batch(struct sim *sim, uint32_t index)
{
    struct sim_node *node = &sim->nodes[index];
    bool is_due = clock_of(sim, node) >= node->flush_at;
    if (!is_due && !hr_ownership_is_unsaved(node->ownership, clock_of(sim, node))) {
        return;
    }
    node->ticket++;
    hr_batch_init(&node->batch, node->batch_memory, BATCH_BYTES);
    node->has_mark = hr_ownership_is_unsaved(node->ownership, clock_of(sim, node)) && /* as in core_store.c */
                     hr_ownership_next_record(node->ownership, &node->batch, &node->mark);
    if (is_due) {
        node->flush_at = clock_of(sim, node) + FLUSH_NS;
        note_spent(sim, index);
        fill_batch(sim, node);
    }
    if (node->batch.count == 0) {
        return;
    }
    node->in_flight = true;
    node->is_committed = false;
    node->commit_at = sim->now + (hr_ns)hr_rng_below(&sim->rng, COMMIT_NS_MAX);
    hr_ownership_copy(node->ownership, 0, &node->batch, node->ticket, now_of(sim, node));
}

static void run_store(struct sim *sim, uint32_t index)
{
    struct sim_node *node = &sim->nodes[index];
    if (node->in_flight && !node->is_committed && sim->now >= node->commit_at) {
        commit(sim, node);
    }
    if (node->in_flight && node->is_committed && hr_ownership_copied(node->ownership, 0, node->ticket)) {
        node->in_flight = false;
        memcpy(node->safe_spent, node->batch_spent, sizeof(node->safe_spent));
    }
    if (!node->in_flight) {
        begin_batch(sim, index);
    }
}

/* --- steps --- */

static void violate(struct sim *sim, const char *what, uint32_t partition)
{
    if (sim->violation == NULL) {
        printf("seed %llu at %lld ms, partition %u: %s\n", (unsigned long long)sim->seed,
               (long long)((sim->now - SECONDS(1000)) / HR_NS_PER_MS), partition, what);
        sim->violation = what;
    }
}

static bool answers(const struct sim *sim, uint32_t index, uint32_t partition)
{
    const struct sim_node *node = &sim->nodes[index];
    uint32_t member;
    return node->is_up &&
           hr_ownership_standing(node->ownership, partition, clock_of(sim, node), &member) == HR_STANDING_MINE;
}

uint32_t region_owner(struct sim *sim, uint32_t partition)
{
    uint32_t owner = UINT32_MAX;
    for (uint32_t i = 0; i < sim->node_count; i++) {
        if (!answers(sim, i, partition)) {
            continue;
        }
        if (owner != UINT32_MAX) {
            violate(sim, "two nodes answer", partition);
        }
        owner = i;
    }
    return owner;
}

hr_ns region_age(const struct sim *sim, uint32_t from, uint32_t to)
{
    const struct sim_node *writer = &sim->nodes[from], *reader = &sim->nodes[to];
    struct hr_heard heard = hr_ownership_heard(writer->ownership, writer->all[to].id);
    return heard.stamp < 0 ? INT64_MAX
                           : hr_heard_age(heard.stamp, clock_of(sim, writer) - heard.at, clock_of(sim, reader));
}

static void check_ages(struct sim *sim)
{
    for (uint32_t from = 0; from < sim->node_count; from++) {
        for (uint32_t to = 0; to < sim->node_count; to++) {
            bool are_up = from != to && sim->nodes[from].is_up && sim->nodes[to].is_up;
            if (are_up && region_age(sim, from, to) < 0) {
                violate(sim, "a message is taken for younger than it is", 0);
            }
        }
    }
}

static void check(struct sim *sim)
{
    check_ages(sim);
    uint32_t step = (uint32_t)(sim->now / SIM_STEP_NS);
    for (uint32_t p = step % 16; p < HR_PARTITIONS; p += 16) {
        (void)region_owner(sim, p);
    }
    for (uint32_t user = 0; user < SIM_USERS; user++) {
        uint32_t partition = hr_partition_of(sim->counters[user]), owner = region_owner(sim, partition);
        if (owner != UINT32_MAX && region_spent_at(sim, owner, user) > sim->spent[user]) {
            violate(sim, "more stands there than was spent", partition);
        }
    }
}

static void go_on_leaving(struct sim *sim, uint32_t index, hr_ns now)
{
    struct sim_node *node = &sim->nodes[index];
    bool has_left = hr_ownership_leave(node->ownership, now);
    bool is_last = hr_ownership_is_last(node->ownership);
    if (!is_last) {
        node->farewell_until = 0;
    } else if (node->farewell_until == 0) {
        node->farewell_until = now + FAREWELL_NS;
    }
    if (has_left || (is_last && now >= node->farewell_until)) {
        region_crash(sim, index);
    }
}

static void step_node(struct sim *sim, uint32_t index)
{
    struct sim_node *node = &sim->nodes[index];
    if (!node->is_up && node->restart_at != 0 && sim->now >= node->restart_at) {
        region_start(sim, index);
    }
    if (!node->is_up || node->is_paused) {
        return;
    }
    hr_ns now = clock_of(sim, node);
    node->fixture.now = now_of(sim, node);
    if (hr_ownership_deadline(node->ownership) <= now) {
        hr_ownership_tick(node->ownership, now_of(sim, node));
    }
    run_store(sim, index);
    post(sim, index);
    if (node->has_left) {
        go_on_leaving(sim, index, now);
    }
}

static void step(struct sim *sim)
{
    sim->now += SIM_STEP_NS;
    deliver_due(sim);
    for (uint32_t i = 0; i < sim->node_count; i++) {
        step_node(sim, i);
    }
    check(sim);
}

void region_run(struct sim *sim, hr_ns ns)
{
    for (hr_ns end = sim->now + ns; sim->now < end;) {
        step(sim);
    }
}

bool region_is_settled(struct sim *sim)
{
    uint64_t version = 0;
    for (uint32_t i = 0; i < sim->node_count; i++) {
        if (!sim->nodes[i].is_up) {
            continue;
        }
        struct hr_ownership_counts counts = hr_ownership_counts(sim->nodes[i].ownership, clock_of(sim, &sim->nodes[i]));
        if (version != 0 && counts.version != version) {
            return false;
        }
        version = counts.version;
    }
    for (uint32_t p = 0; p < HR_PARTITIONS; p++) {
        if (region_owner(sim, p) == UINT32_MAX) {
            return false;
        }
    }
    return true;
}

bool region_settle(struct sim *sim, hr_ns ns)
{
    hr_ns end = sim->now + ns, calm_since = sim->now;
    uint64_t version = 0;
    while (sim->now < end) {
        step(sim);
        uint64_t now_version = 0;
        for (uint32_t i = 0; i < sim->node_count; i++) {
            if (sim->nodes[i].is_up) {
                now_version += hr_ownership_counts(sim->nodes[i].ownership, 0).version;
            }
        }
        if (now_version != version) {
            calm_since = sim->now;
        }
        version = now_version;
        if (sim->now - calm_since >= SECONDS(2) && region_is_settled(sim)) {
            return true;
        }
    }
    return false;
}

bool region_spend(struct sim *sim, uint32_t user)
{
    char text[64];
    uint32_t owner = region_owner(sim, hr_partition_of(sim->counters[user]));
    if (owner == UINT32_MAX || sim->nodes[owner].is_paused) {
        sim->unanswered++;
        return false;
    }
    struct fixture *fixture = &sim->nodes[owner].fixture;
    fixture->now = now_of(sim, &sim->nodes[owner]);
    fixture->serial = hr_rng_next(&sim->rng); /* a lease of each is named by its own */
    text_of(user, text);
    assert_true(fixture_take(fixture, text, 1));
    sim->spent[user]++;
    sim->answered++;
    return true;
}
