/* Faulty region: three simulated nodes with stores, which a test can pause, crash and cut off from each other. */
#ifndef HR_TESTS_UNIT_CHAOS_SIM_FAULTY_REGION_H
#define HR_TESTS_UNIT_CHAOS_SIM_FAULTY_REGION_H

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>

#include "chaos/check/key_space.h"
#include "chaos/sim/state/node.h"
#include "rpc/api/response.h"

#define NODES 3
#define PACKETS_MAX 65536
#define KIND(name) (1U << HR_PEER_MESSAGE_##name)
#define ALL_KINDS UINT32_MAX

static const char names[NODES][HR_SIM_PLACE_BYTES_MAX] = {"eu-1", "eu-2", "eu-3"};

struct faulty_node {
    struct hr_sim_node sim;
    struct hr_sim_disk disk;
    bool is_paused;
    uint32_t drops[NODES];      /* kinds of messages that do not reach that node */
    hr_ns stream_gap_ns[NODES]; /* after a packet of the stream to that node, others are lost for so long */
    hr_ns streamed_at[NODES];
    struct hr_sim_memory inbox[PACKETS_MAX];
    uint32_t inbox_count;
};

static struct {
    const char *limits_text;
    struct hr_limits_file *limits;
    struct hr_key_space *keys;
    struct faulty_node nodes[NODES];
    struct hr_now now;
    struct hr_rng rng;
    uint32_t workers, loss_percent;
    bool is_overloaded, may_time_out, may_be_unavailable; /* the errors to accept */
    uint32_t owner, standby, third;                       /* of the first counter in `params` */
    struct hr_params params;
    enum hr_method method;
    uint32_t asked, answered, admitted;
    struct hr_response_decision last;
    bool is_done;       /* the last release or renewal has succeeded */
    uint64_t last_hash; /* of the last result */
    char answer[HR_FRAME_BYTES_MAX];
    uint32_t standby_holds; /* sent, whether they arrived or not */
} region;

static void note_answer(const struct hr_packer *out)
{
    struct hr_message message;
    struct hr_fault fault;
    assert_int_equal(hr_message_decode(hr_packer_bytes(out), &message), HR_OK);
    if (hr_unpack_error(message.error, &fault)) {
        if (!(region.is_overloaded && fault.code == HR_CODE_RESOURCE_EXHAUSTED) &&
            !(region.may_time_out && fault.code == HR_CODE_DEADLINE_EXCEEDED) &&
            !(region.may_be_unavailable && fault.code == HR_CODE_UNAVAILABLE)) {
            fail_msg("%.*s", (int)fault.bytes, fault.text);
        }
        region.answered++;
        return;
    }
    region.answered++;
    region.last_hash = hr_plain_hash(message.result.at, message.result.bytes, 0);
    if (region.method == HR_METHOD_RELEASE || region.method == HR_METHOD_RENEW) {
        const struct hr_span key = region.method == HR_METHOD_RENEW ? HR_SPAN("renewed") : HR_SPAN("released");
        assert_int_equal(hr_unpack_flag(message.result, key, &region.is_done), HR_OK);
        return;
    }
    struct hr_unpacker in = {message.result};
    assert_int_equal(hr_unpack_decision(&in, &region.last), HR_OK);
    region.admitted += region.last.allowed;
}

static bool is_in_stream_gap(struct faulty_node *from, uint32_t peer)
{
    if (region.now.steady - from->streamed_at[peer] < from->stream_gap_ns[peer]) {
        return true;
    }
    from->streamed_at[peer] = region.now.steady;
    return false;
}

static void send_packet(struct faulty_node *from, const struct hr_packet *packet, uint32_t peer)
{
    struct faulty_node *to = &region.nodes[peer];
    region.standby_holds += packet->kind == HR_PEER_MESSAGE_STANDBY_HOLD;
    bool is_lost = packet->kind >= HR_PEER_MESSAGE_CALL && hr_rng_chance(&region.rng, region.loss_percent, 100);
    is_lost |= packet->kind == HR_PEER_MESSAGE_STREAM && is_in_stream_gap(from, peer);
    if (!is_lost && (from->drops[peer] >> packet->kind & 1) == 0 && hr_sim_node_is_up(&to->sim)) {
        assert_true(to->inbox_count < PACKETS_MAX);
        struct hr_sim_memory *copy = &to->inbox[to->inbox_count++];
        *copy = (struct hr_sim_memory){malloc(packet->bytes.bytes), packet->bytes.bytes};
        assert_non_null(copy->at);
        memcpy(copy->at, packet->bytes.at, packet->bytes.bytes);
    }
}

static void take_effects(struct faulty_node *node)
{
    struct hr_packer out = {.at = region.answer, .room = sizeof(region.answer)};
    struct hr_call call;
    struct hr_packet packet;
    uint32_t peer;
    for (; hr_sim_node_next_answer(&node->sim, region.now, &out, &call); out.wanted = 0) {
        note_answer(&out);
    }
    while (hr_sim_node_next_packet(&node->sim, region.now, &packet, &peer)) {
        send_packet(node, &packet, peer);
    }
}

static void empty_inbox(struct faulty_node *node)
{
    for (uint32_t i = 0; i < node->inbox_count; i++) {
        if (hr_sim_node_is_up(&node->sim)) {
            hr_sim_node_receive(&node->sim, (struct hr_span){node->inbox[i].at, node->inbox[i].bytes}, region.now);
        }
        free(node->inbox[i].at);
    }
    node->inbox_count = 0;
}

static void turn(struct faulty_node *node)
{
    struct hr_store_result stored;
    uint64_t ticket;
    hr_ns took_ns;
    empty_inbox(node);
    if (hr_sim_disk_sync(&node->disk, &stored)) {
        hr_sim_node_persisted(&node->sim, stored.ticket, stored.err, region.now);
    }
    if (hr_sim_node_deadline(&node->sim) <= region.now.steady) {
        hr_sim_node_tick(&node->sim, region.now);
    }
    const struct hr_store_batch *batch = hr_sim_node_next_batch(&node->sim, region.now, &ticket);
    if (batch != NULL) {
        assert_int_equal(hr_sim_disk_commit(&node->disk, ticket, batch, &took_ns), HR_OK);
    }
    take_effects(node);
}

static void run_ms(uint32_t ms)
{
    for (uint32_t step = 0; step < 2 * ms; step++) {
        region.now.wall.ns = region.now.steady += HR_NS_PER_MS / 2;
        for (uint32_t i = 0; i < NODES; i++) {
            if (hr_sim_node_is_up(&region.nodes[i].sim) && !region.nodes[i].is_paused) {
                turn(&region.nodes[i]);
            }
        }
    }
}

static int set_up(void **state)
{
    (void)state;
    struct hr_problem problem;
    region.limits = hr_limits_file_parse(hr_span_of(region.limits_text), "here", &problem);
    region.keys = hr_key_space_new(region.limits, 1, 1, &problem);
    region.now.wall.ns = region.now.steady = INT64_C(1700000000) * HR_NS_PER_S;
    region.loss_percent = region.asked = region.answered = 0;
    region.is_overloaded = region.may_time_out = region.may_be_unavailable = false;
    memset(region.nodes, 0, sizeof(region.nodes));
    for (uint32_t i = 0; i < NODES; i++) {
        struct faulty_node *node = &region.nodes[i];
        node->sim.config = (struct hr_sim_node_config){.name = names[i],
                                                       .region = "eu",
                                                       .peer_count = NODES,
                                                       .region_nodes = NODES,
                                                       .peers = names,
                                                       .seed = 1,
                                                       .set = &region.keys->set,
                                                       .flush_interval_ns = 100 * HR_NS_PER_MS,
                                                       .counters_max = 4096,
                                                       .workers = region.workers};
        hr_sim_disk_init(&node->disk, i);
        assert_int_equal(hr_sim_node_start(&node->sim, &node->disk, region.now), HR_OK);
    }
    run_ms(6000);
    return 0;
}

static void crash(uint32_t node)
{
    hr_sim_node_stop(&region.nodes[node].sim);
    empty_inbox(&region.nodes[node]);
}

static int tear_down(void **state)
{
    (void)state;
    for (uint32_t i = 0; i < NODES; i++) {
        crash(i);
        hr_sim_disk_deinit(&region.nodes[i].disk);
    }
    hr_key_space_free(region.keys);
    hr_limits_file_free(region.limits);
    return 0;
}

static uint32_t node_of(const struct hr_core *core, uint32_t member)
{
    return (uint32_t)(hr_core_members(core)->all[member].name[3] - '1');
}

/* Later requests are for this counter. */
static void choose(const char *limit, struct hr_span key)
{
    static struct hr_touches touches;
    struct hr_core *core = region.nodes[hr_sim_node_is_up(&region.nodes[0].sim) ? 0 : 1].sim.core;
    region.params = (struct hr_params){.attribute_count = 1, .attributes = {{hr_span_of(limit), key}}};
    region.method = HR_METHOD_CHECK;
    region.params.present = HR_PARAM_BIT(HR_PARAM_ATTRIBUTES) | HR_PARAM_BIT(HR_PARAM_COST);
    const struct hr_request request = hr_params_request(&region.params, 0);
    assert_int_equal(hr_limiter_touches(hr_shard_limiter(hr_core_shard(core)), &request, &touches), HR_OK);
    uint32_t partition = hr_place_partition(touches.at[0].counter);
    region.owner = node_of(core, hr_ownership_owner(hr_core_ownership(core), partition));
    region.standby = node_of(core, hr_ownership_standby(hr_core_ownership(core), partition));
    region.third = NODES - region.owner - region.standby;
}

static inline void choose_at(const char *limit, uint32_t owner, uint32_t standby)
{
    static const char messages[] = "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ";
    const char *key = messages;
    do {
        assert_true(*key != '\0');
        choose(limit, hr_span_of(key++));
    } while (region.owner != owner || region.standby != standby);
}

static void send_requests(uint32_t node, uint32_t count, uint64_t cost)
{
    char bytes[256];
    struct hr_packer params = {.at = bytes, .room = sizeof(bytes)};
    region.params.cost = cost;
    hr_params_encode(&region.params, &params);
    for (uint32_t i = 0; i < count; i++) {
        struct hr_packer out = {.at = region.answer, .room = sizeof(region.answer)};
        const struct hr_call call = {
            .connection = 1, .msgid = region.asked++, .method = region.method, .params = hr_packer_bytes(&params)};
        if (hr_sim_node_serve(&region.nodes[node].sim, &call, region.now, &out) == HR_SERVED_ANSWERED) {
            note_answer(&out);
        }
    }
}

/* Sends so many requests at once, and returns how many units were admitted. They wait for the owner and then for its
 * standby. One with an id is also forwarded to the standby in between. */
static uint64_t ask(uint32_t node, uint32_t count, uint64_t cost)
{
    region.admitted = 0;
    send_requests(node, count, cost);
    for (uint32_t ms = 0; region.answered < region.asked; ms++) {
        assert_true(ms < (region.params.id.bytes > 0 ? 150 : 100) + HR_HEALTHY_DEADLINE_NS / HR_NS_PER_MS);
        run_ms(1);
    }
    return region.admitted * cost;
}

static inline void spend(uint64_t units)
{
    assert_int_equal(ask(region.owner, 1, units), units);
    run_ms(200);
}

/* Lets the region recover, then asks the owner. */
static inline void assert_remaining(uint64_t units)
{
    run_ms(4000);
    (void)ask(region.third, 1, 0);
    assert_false(region.last.degraded);
    assert_int_equal(region.last.rows[0].remaining, units);
    for (uint32_t i = 0; i < NODES; i++) { /* only doubts remain, for a node that has crashed */
        const struct hr_sim_node *node = &region.nodes[i].sim;
        const struct hr_core_journals journals =
            hr_sim_node_is_up(node) ? hr_core_journals(node->core, 0) : (struct hr_core_journals){0};
        assert_true(journals.entries == 0 || journals.away > 0);
    }
}

static inline void isolate(uint32_t node, uint32_t kinds)
{
    for (uint32_t i = 0; i < NODES; i++) {
        region.nodes[node].drops[i] = region.nodes[i].drops[node] = kinds;
    }
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, set_up, tear_down)

#endif
