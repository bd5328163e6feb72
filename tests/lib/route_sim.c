#include "tests/lib/route_sim.h"

#include <malloc.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>

#include "base/bump.h"
#include "chaos/world/message.h"
#include "gossip/message/protocol_level.h"
#include "limiter/adjust/adjust.h"
#include "rpc/api/message.h"
#include "rpc/api/params.h"
#include "rpc/api/reply.h"
#include "rpc/msgpack/frame.h"
#include "tests/lib/check_many.h"

#define START_NS (INT64_C(1700000000) * HR_NS_PER_S)
#define TICK_NS (HR_NS_PER_MS / 2)
#define OUTBOX_BYTES (4U << 20)
#define PARTITIONS 4096U

struct sim_node {
    struct sim *sim;
    uint32_t index, boot;
    bool is_up;
    struct hr_member members[SIM_NODES_MAX];
    struct hr_members table;
    void *memory, *limiter_memory;
    struct hr_limiter *limiter;
    struct hr_outbox outbox;
    struct hr_holds *holds;
    struct hr_router *router;
    uint64_t serial;
    struct hr_origin origin;
};

struct sim {
    bool allows_refusals;
    struct hr_rng rng;
    struct hr_now now;
    hr_ns stall_ns;
    uint32_t node_count;
    struct sim_node nodes[SIM_NODES_MAX];
    struct sim_net net;
    bool is_cut[SIM_NODES_MAX][SIM_NODES_MAX];
    uint8_t owner[PARTITIONS];
    bool is_moving[PARTITIONS], is_nobody[PARTITIONS];
    struct hr_limit limits[SIM_LIMITS_MAX];
    uint32_t limit_count;
    struct hr_limit_set set;
    void *set_memory;
    struct hr_net *network;
    struct sim_request *requests;
    uint32_t request_count;
    char answer[HR_FRAME_BYTES_MAX];
};

/* A cut loses what is sent during it; what is already under way arrives. */
static void post(struct sim *sim, const struct sim_node *from, const struct hr_peer_message *out)
{
    uint32_t to = hr_members_find(&from->table, out->to);
    assert_true(to < sim->node_count);
    /* Calls and holds rely on the envelope to reject duplicates; every other message may arrive twice. */
    bool is_unique = out->kind == HR_PEER_MESSAGE_CALL || out->kind == HR_PEER_MESSAGE_HOLD;
    *hr_net_link(sim->network, from->index, to) = (struct hr_sim_link){
        .delay_ns = sim->net.delay_min,
        .spread_ns = sim->net.delay_max - sim->net.delay_min,
        .loss_ppm = (sim->is_cut[from->index][to] ? 100 : sim->net.loss_percent) * HR_SIM_PPM_PER_PERCENT,
        .twice_ppm = is_unique ? 0 : sim->net.double_percent * HR_SIM_PPM_PER_PERCENT,
    };
    const struct hr_sim_message message = {from->index, to, from->boot, sim->nodes[to].boot, out->kind, out->body};
    hr_net_send_message(sim->network, &message, sim->now.steady);
}

/* --- nodes --- */

static struct hr_place place_of(const void *context, uint32_t partition, hr_ns now)
{
    const struct sim_node *node = context;
    const struct sim *sim = node->sim;
    (void)now;
    if (sim->is_moving[partition]) {
        return (struct hr_place){.kind = HR_PLACE_MOVING};
    }
    if (sim->is_nobody[partition]) {
        return (struct hr_place){.kind = HR_PLACE_NOBODY};
    }
    uint32_t owner = sim->owner[partition];
    if (owner == node->index) {
        return (struct hr_place){.kind = HR_PLACE_HERE};
    }
    return (struct hr_place){.kind = HR_PLACE_AT, .member = node->members[owner].id};
}

/* All nodes have one clock, and each heartbeat took a while. */
static struct hr_heard heard_of(const void *context, uint64_t member, hr_ns now)
{
    (void)context;
    (void)member;
    return (struct hr_heard){now - 50 * HR_NS_PER_MS, now - 50 * HR_NS_PER_MS + HR_NS_PER_MS / 10};
}

static uint64_t boot_of(const void *context, uint64_t member)
{
    const struct sim_node *node = context;
    return node->sim->nodes[hr_members_find_node(&node->table, member)].boot;
}

/* There are no heartbeats, so a crash is noticed at once. */
static bool is_in_contact(const void *context, uint64_t member, hr_ns within_ns, hr_ns now)
{
    const struct sim_node *node = context;
    (void)within_ns;
    (void)now;
    bool is_up = false;
    for (uint32_t i = 0; i < node->table.count; i++) {
        is_up |= node->members[i].id == member && node->sim->nodes[i].is_up;
    }
    return is_up;
}

static void lay_out(struct sim_node *node, struct hr_bump *bump)
{
    struct sim *sim = node->sim;
    uint64_t boot = hr_plain_hash(&node->boot, sizeof(node->boot), node->index + 1);
    const struct hr_places places = {
        .of = place_of, .heard = heard_of, .context = node, .is_in_contact = is_in_contact, .boot = boot_of};
    hr_outbox_init(&node->outbox, OUTBOX_BYTES, bump);
    const struct hr_holds_config holds = {
        .holds_max = 512,
        .coordinators_max = 256,
        .limiter = node->limiter,
        .members = &node->table,
        .places = places,
        .outbox = &node->outbox,
        .request_serial = &node->serial,
        .first_serial = boot,
        .self = node->members[node->index].id,
    };
    node->holds = hr_holds_init(&holds, bump);
    const struct hr_router_config router = {
        .jobs_max = 2048,
        .first_id = boot,
        .self = holds.self,
        .limiter = node->limiter,
        .places = places,
        .outbox = &node->outbox,
        .holds = node->holds,
    };
    node->router = hr_router_init(&router, bump);
    (void)sim;
}

static void begin_boot(struct sim_node *node)
{
    const struct hr_limiter_sizes sizes = {
        .counters_max = 4096, .leases_max = 1024, .log_blocks_max = 1024, .limits_max = node->sim->limit_count};
    static const struct hr_hash_key secret = {{1, 2, 3}};
    size_t bytes = hr_limiter_bytes(&sizes);
    node->limiter_memory = aligned_alloc(64, (bytes + 63) / 64 * 64);
    assert_non_null(node->limiter_memory);
    memset(node->limiter_memory, 0, bytes);
    node->limiter = hr_limiter_init(&sizes, &secret, node->limiter_memory, bytes);
    assert_non_null(node->limiter);
    assert_int_equal(hr_limiter_load(node->limiter, &node->sim->set, node->sim->now), HR_OK);
    node->serial = (uint64_t)node->index << 56 | (uint64_t)node->boot << 40;
    struct hr_bump bump = {0};
    lay_out(node, &bump);
    node->memory = aligned_alloc(64, (bump.taken + 63) / 64 * 64);
    assert_non_null(node->memory);
    memset(node->memory, 0, bump.taken);
    bump = (struct hr_bump){.at = node->memory};
    lay_out(node, &bump);
    assert_int_equal(hr_origin_init(&node->origin, hr_span_of(node->members[node->index].name), HR_SPAN("eu")), HR_OK);
    node->is_up = true;
}

static void end_boot(struct sim_node *node)
{
    free(node->memory);
    free(node->limiter_memory);
    node->memory = node->limiter_memory = NULL;
    node->is_up = false;
    node->boot++;
}

struct sim *sim_open(uint64_t seed, uint32_t nodes, const struct hr_limit *limits, uint32_t limit_count,
                     struct sim_net net)
{
    /* The nodes of the next sim have the memory of these: to give it back to the system takes longer than all else. */
    (void)mallopt(M_MMAP_THRESHOLD, 32 << 20);
    (void)mallopt(M_TRIM_THRESHOLD, 1 << 30);
    struct sim *sim = calloc(1, sizeof(*sim));
    assert_non_null(sim);
    sim->requests = calloc(SIM_REQUESTS_MAX, sizeof(*sim->requests));
    assert_non_null(sim->requests);
    sim->network = hr_net_new(nodes, seed);
    assert_non_null(sim->network);
    sim->rng.state = seed;
    sim->now = (struct hr_now){START_NS, {START_NS}};
    sim->node_count = nodes;
    sim->net = net;
    memcpy(sim->limits, limits, limit_count * sizeof(*limits));
    sim->limit_count = limit_count;
    size_t bytes = hr_limit_set_bytes(sim->limits, limit_count);
    sim->set_memory = malloc(bytes);
    assert_non_null(sim->set_memory);
    assert_int_equal(hr_limit_set_build(&sim->set, sim->limits, limit_count, sim->set_memory, bytes), HR_OK);
    for (uint32_t p = 0; p < PARTITIONS; p++) {
        sim->owner[p] = (uint8_t)hr_rng_below(&sim->rng, nodes);
    }
    for (uint32_t i = 0; i < nodes; i++) {
        struct sim_node *node = &sim->nodes[i];
        node->sim = sim;
        node->index = i;
        for (uint32_t j = 0; j < nodes; j++) {
            struct hr_member *member = &node->members[j];
            *member = (struct hr_member){.id = 1000 + j,
                                         .incarnation = hr_first_incarnation(1, HR_PROTOCOL_LEVEL_MIN),
                                         .weight = 1,
                                         .region = "eu"};
            (void)snprintf(member->name, sizeof(member->name), "eu-%u", j + 1);
        }
        node->table = (struct hr_members){.all = node->members, .count = nodes, .count_max = nodes, .self = i};
        begin_boot(node);
    }
    return sim;
}

void sim_close(struct sim *sim)
{
    for (uint32_t i = 0; i < sim->node_count; i++) {
        end_boot(&sim->nodes[i]);
    }
    hr_net_free(sim->network);
    free(sim->set_memory);
    free(sim->requests);
    free(sim);
}

struct hr_now sim_now(const struct sim *sim)
{
    return sim->now;
}

struct hr_rng *sim_rng(struct sim *sim)
{
    return &sim->rng;
}

void sim_own(struct sim *sim, uint32_t partition, uint32_t node)
{
    sim->owner[partition] = (uint8_t)node;
}

void sim_set_moving(struct sim *sim, uint32_t partition, bool is_moving)
{
    sim->is_moving[partition] = is_moving;
}

void sim_set_workers(struct sim *sim, uint32_t count)
{
    for (uint32_t i = 0; i < sim->node_count; i++) {
        for (uint32_t j = 0; j < sim->node_count; j++) {
            sim->nodes[i].members[j].last_worker = (uint8_t)(count - 1);
        }
    }
}

void sim_set_level(struct sim *sim, uint32_t level)
{
    for (uint32_t i = 0; i < sim->node_count; i++) {
        for (uint32_t j = 0; j < sim->node_count; j++) {
            sim->nodes[i].members[j].incarnation = hr_first_incarnation(1, level);
            sim->nodes[i].members[j].level = (uint8_t)level;
        }
        sim->nodes[i].table.view++;
    }
}

void sim_set_read_wait(struct sim *sim, uint32_t node, hr_ns wait_ns)
{
    hr_router_set_read_wait(sim->nodes[node].router, wait_ns);
}

void sim_set_min_deadline(struct sim *sim, uint32_t node, hr_ns min_deadline_ns)
{
    hr_router_set_min_deadline(sim->nodes[node].router, min_deadline_ns, false);
}

void sim_set_nobody(struct sim *sim, uint32_t partition, bool is_nobody)
{
    sim->is_nobody[partition] = is_nobody;
}

uint32_t sim_owner(const struct sim *sim, uint32_t partition)
{
    return sim->owner[partition];
}

/* --- what a node's core does --- */

/* The rate is always the same one: how a rate is read is not the router's. */
static void throttle(struct sim_node *node, const struct hr_params *params, struct hr_decision *decision)
{
    static const struct hr_limit limit = {
        .name = {"throttle", 8},
        .rule = {.algorithm = HR_TOKEN_BUCKET, .capacity = 5, .rate = 5, .period_ns = 1000000000000},
    };
    struct hr_request request = hr_params_request(params, node->serial++);
    enum hr_err err = hr_limiter_throttle_key(node->limiter, &limit, (struct hr_throttle_key){.text = params->key},
                                              &request, node->sim->now, decision);
    assert_int_equal(err, HR_OK);
}

static void serve(struct sim_node *node, const struct hr_local_job *local)
{
    static struct hr_params params;
    static struct hr_decision decision;
    struct hr_fault fault;
    struct hr_packer out = {.at = node->sim->answer, .room = sizeof(node->sim->answer)};
    const struct hr_decision_form form = {.origin = &node->origin, .detail = true};
    int64_t ttl_ms = 0;
    assert_true(hr_params_decode(local->method, local->params, &params, &fault));
    struct hr_request request = hr_params_request(&params, node->serial++);
    switch ((int)local->method) {
    case HR_METHOD_THROTTLE:
        throttle(node, &params, &decision);
        hr_pack_decision(&out, &decision, &form);
        break;
    case HR_METHOD_CHECK: {
        enum hr_err err = hr_limiter_check(node->limiter, &request, node->sim->now, &decision);
        if (err == HR_E_INVALID && params.limit_count > 0) {
            hr_router_fail(node->router, local->job, HR_CODE_NOT_FOUND, "no such limit");
            return;
        }
        assert_int_equal(err, HR_OK);
        hr_pack_decision(&out, &decision, &form);
        break;
    }
    case HR_METHOD_REFUND:
        hr_pack_bool(&out, hr_limiter_adjust(node->limiter, &request, (struct hr_adjustment){.kind = HR_ADJUST_REFUND},
                                             node->sim->now) == HR_OK);
        break;
    case HR_METHOD_RELEASE:
        hr_pack_bool(&out, hr_limiter_release(node->limiter, params.lease, node->sim->now));
        break;
    case HR_METHOD_RENEW:
        hr_pack_bool(&out, hr_limiter_renew(node->limiter, params.lease, node->sim->now, &ttl_ms));
        break;
    default:
        fail();
    }
    hr_router_done(node->router, local->job, hr_packer_bytes(&out), false, node->sim->now.steady);
}

static void coordinator(struct sim_node *node, const struct hr_local_job *local)
{
    if (hr_holds_coordinate(node->holds, &local->coordinator, node->sim->now) != HR_OK) {
        const bool falls_back = local->coordinator.unanswered.members[0] != 0;
        hr_router_await_coordinator(node->router, local->job, falls_back, node->sim->now.steady);
    }
}

static void done(struct sim_node *node, const struct hr_coordinator_done *result)
{
    struct hr_packer out = {.at = node->sim->answer, .room = sizeof(node->sim->answer)};
    if (result->is_moving) {
        hr_router_defer(node->router, result->job, "its counters are being moved", node->sim->now);
        return;
    }
    if (result->is_fault) {
        hr_router_fail(node->router, result->job, result->code, result->error_text);
        return;
    }
    if (result->verb == HR_HOLD_REFUND) {
        hr_pack_bool(&out, result->refunded);
    } else {
        const struct hr_decision_form form = {&node->origin, true, result->degraded};
        hr_pack_decision(&out, result->decision, &form);
    }
    hr_router_done(node->router, result->job, hr_packer_bytes(&out), false, node->sim->now.steady);
}

static void read_decision(struct sim_request *request, struct hr_span result)
{
    struct hr_unpacker in = {result};
    assert_int_equal(hr_unpack_decision(&in, &request->decision), HR_OK);
    for (uint32_t i = 0; i < request->decision.row_count && i < SIM_ROWS_MAX; i++) {
        request->rows[i] = request->decision.rows[i];
    }
    struct hr_span name = request->decision.decided_by;
    memcpy(request->decided_by, name.at, name.bytes);
    request->decided_by[name.bytes] = '\0';
}

static void note_answer(struct sim *sim, const struct hr_asker *asker, struct hr_span frame)
{
    struct hr_message message;
    struct hr_fault fault;
    struct sim_request *request = &sim->requests[asker->msgid];
    assert_true(asker->msgid < sim->request_count);
    assert_int_equal(hr_message_decode(frame, &message), HR_OK);
    request->answers++;
    request->is_answered = true;
    request->answered_at = sim->now.steady;
    request->is_fault = hr_unpack_error(message.error, &fault);
    if (request->is_fault) {
        request->code = fault.code;
        request->is_overload = hr_fault_is_overload(&fault);
        return;
    }
    struct hr_unpacker in = {message.result};
    switch ((int)asker->method) {
    case HR_METHOD_CHECK:
    case HR_METHOD_THROTTLE:
        read_decision(request, message.result);
        return;
    case HR_METHOD_CHECK_MANY:
        request->text_bytes = message.result.bytes < sizeof(request->text) ? message.result.bytes : 0;
        memcpy(request->text, message.result.at, request->text_bytes);
        return;
    default:
        assert_int_equal(hr_unpack_bool(&in, &request->flag), HR_OK);
    }
}

/* Every other check is read beforehand: either way must come to the same. */
static const struct hr_decoded_check *prepare(struct sim_node *node, enum hr_method method, struct hr_span bytes)
{
    static struct hr_decoded_check known;
    static struct hr_params params;
    struct hr_fault fault;
    if (method != HR_METHOD_CHECK || hr_rng_chance(&node->sim->rng, 1, 2)) {
        return NULL;
    }
    assert_true(hr_params_decode(method, bytes, &params, &fault));
    struct hr_request request = hr_params_request(&params, 0);
    hr_limiter_prepare(node->limiter, &request, &known.counters);
    known.cost = params.cost;
    known.has_id = params.id.bytes > 0;
    known.id_ttl_ms = params.id_ttl_ms;
    known.peek = params.peek;
    known.detail = params.detail;
    return known.counters.is_known ? &known : NULL;
}

/* Sends some requests. False: there are none. */
static bool go_on(struct sim_node *node)
{
    struct hr_ready_request ready[3];
    struct hr_local_job local;
    uint32_t count = hr_router_next_ready(node->router, ready, sizeof(ready) / sizeof(ready[0]));
    for (uint32_t i = 0; i < count; i++) {
        const struct hr_decoded_check *known =
            ready[i].is_known ? NULL : prepare(node, ready[i].method, ready[i].params);
        if (!hr_router_route(node->router, ready[i].job, known, node->sim->now, &local)) {
            continue;
        }
        if (local.kind == HR_LOCAL_SERVE) {
            serve(node, &local);
        } else {
            coordinator(node, &local);
        }
    }
    return count > 0;
}

/* Does all there is to do at a node just now. */
static void turn(struct sim_node *node)
{
    struct sim *sim = node->sim;
    struct hr_coordinator_done result;
    struct hr_asker asker;
    struct hr_peer_message message;
    bool any = true;
    while (any) {
        any = false;
        while (go_on(node)) {
            any = true;
        }
        while (hr_holds_next_done(node->holds, sim->now, &result)) {
            any = true;
            done(node, &result);
        }
    }
    struct hr_packer out = {.at = sim->answer, .room = sizeof(sim->answer)};
    for (; hr_router_next_answer(node->router, &out, &asker); out.wanted = 0) {
        note_answer(sim, &asker, hr_packer_bytes(&out));
    }
    while (hr_outbox_next(&node->outbox, &message) || hr_router_next_message(node->router, sim->now, &message)) {
        post(sim, node, &message);
    }
}

/* --- clients --- */

static void set_time(struct sim *sim, hr_ns at)
{
    sim->now = (struct hr_now){at, {at}};
}

void sim_allow_refusals(struct sim *sim)
{
    sim->allows_refusals = true;
}

void sim_stall_next(struct sim *sim, hr_ns ns)
{
    sim->stall_ns = ns;
}

static uint32_t ask(struct sim *sim, uint32_t node, enum hr_method method, struct hr_span params)
{
    uint32_t number = sim->request_count++;
    struct sim_request *request = &sim->requests[number];
    assert_true(number < SIM_REQUESTS_MAX && sim->nodes[node].is_up);
    request->is_asked = true;
    request->node = node;
    request->asked_at = sim->now.steady;
    const struct hr_asker asker = {1, number, method};
    /* Also what could be decided at once goes this way, for all ways must come to the same. */
    (void)hr_router_is_here(sim->nodes[node].router, method, params, false, sim->now);
    const struct hr_decoded_check *known = prepare(&sim->nodes[node], method, params);
    if ((known != NULL && hr_router_sheds(sim->nodes[node].router, &known->counters, sim->now.steady)) ||
        !hr_router_take(sim->nodes[node].router, &asker, params, known, sim->now)) {
        assert_true(sim->allows_refusals);
        request->is_answered = request->is_fault = request->is_overload = true;
        request->answered_at = sim->now.steady;
    }
    set_time(sim, sim->now.steady + sim->stall_ns);
    sim->stall_ns = 0;
    turn(&sim->nodes[node]);
    return number;
}

/* Splits "a=x b=y"; the spans point into text. */
static void read_attributes(const char *text, struct hr_params *params)
{
    for (const char *at = text; *at != '\0';) {
        const char *equals = strchr(at, '='), *end = strchr(at, ' ');
        assert_non_null(equals);
        if (end == NULL) {
            end = at + strlen(at);
        }
        params->attributes[params->attribute_count++] =
            (struct hr_attribute){{at, (size_t)(equals - at)}, {equals + 1, (size_t)(end - equals - 1)}};
        at = *end == ' ' ? end + 1 : end;
    }
    params->present |= HR_PARAM_BIT(HR_PARAM_ATTRIBUTES);
}

static void make_params(const char *attributes, uint64_t cost, bool peek, struct hr_params *params)
{
    *params = (struct hr_params){.cost = cost, .detail = true, .peek = peek};
    params->present = HR_PARAM_BIT(HR_PARAM_COST) | (peek ? HR_PARAM_BIT(HR_PARAM_PEEK) : 0);
    read_attributes(attributes, params);
}

static uint32_t ask_with(struct sim *sim, uint32_t node, enum hr_method method, const struct hr_params *params)
{
    static char bytes[65536];
    struct hr_packer out = {.at = bytes, .room = sizeof(bytes)};
    hr_params_encode(params, &out);
    assert_true(hr_packer_fits(&out));
    return ask(sim, node, method, hr_packer_bytes(&out));
}

uint32_t sim_check(struct sim *sim, uint32_t node, const char *attributes, uint64_t cost, bool peek)
{
    static struct hr_params params;
    make_params(attributes, cost, peek, &params);
    struct sim_request *request = &sim->requests[sim->request_count];
    request->cost = cost;
    (void)snprintf(request->attributes, sizeof(request->attributes), "%s", attributes);
    return ask_with(sim, node, HR_METHOD_CHECK, &params);
}

uint32_t sim_check_with(struct sim *sim, uint32_t node, const char *attributes, struct hr_params params)
{
    read_attributes(attributes, &params);
    return ask_with(sim, node, HR_METHOD_CHECK, &params);
}

uint32_t sim_refund(struct sim *sim, uint32_t node, const char *attributes, uint64_t cost)
{
    static struct hr_params params;
    make_params(attributes, cost, false, &params);
    return ask_with(sim, node, HR_METHOD_REFUND, &params);
}

uint32_t sim_lease(struct sim *sim, uint32_t node, enum hr_method method, struct hr_id128 lease)
{
    static struct hr_params params;
    params = (struct hr_params){.lease = lease, .present = HR_PARAM_BIT(HR_PARAM_LEASE)};
    return ask_with(sim, node, method, &params);
}

uint32_t sim_throttle(struct sim *sim, uint32_t node, const char *key)
{
    static struct hr_params params;
    params = (struct hr_params){.key = hr_span_of(key), .rate = HR_SPAN("5 per 1000s")};
    params.present = HR_PARAM_BIT(HR_PARAM_KEY) | HR_PARAM_BIT(HR_PARAM_RATE);
    return ask_with(sim, node, HR_METHOD_THROTTLE, &params);
}

uint32_t sim_check_many(struct sim *sim, uint32_t node, const char *const *attributes, uint32_t count)
{
    static char bytes[65536];
    static struct hr_params params;
    struct hr_packer out = {.at = bytes, .room = sizeof(bytes)};
    pack_requests_head(&out, count);
    for (uint32_t i = 0; i < count; i++) {
        make_params(attributes[i], 1, false, &params);
        hr_params_encode(&params, &out);
    }
    assert_true(hr_packer_fits(&out));
    return ask(sim, node, HR_METHOD_CHECK_MANY, hr_packer_bytes(&out));
}

const struct sim_request *sim_request(const struct sim *sim, uint32_t number)
{
    return &sim->requests[number];
}

uint32_t sim_request_count(const struct sim *sim)
{
    return sim->request_count;
}

/* --- time --- */

static void deliver(struct sim *sim)
{
    struct hr_sim_message message;
    assert_true(hr_net_receive_message(sim->network, sim->now.steady, &message));
    struct sim_node *node = &sim->nodes[message.to];
    uint64_t from = 1000 + message.from;
    if (node->is_up && node->boot == message.to_generation) {
        if (message.kind == HR_PEER_MESSAGE_CALL || message.kind == HR_PEER_MESSAGE_ANSWER) {
            hr_router_receive(node->router, from, message.kind, message.body, sim->now);
        } else {
            hr_holds_receive(node->holds, from, message.kind, message.body, sim->now);
        }
        turn(node);
    }
}

static void tick_all(struct sim *sim)
{
    for (uint32_t i = 0; i < sim->node_count; i++) {
        if (sim->nodes[i].is_up) {
            hr_router_tick(sim->nodes[i].router, sim->now);
            hr_holds_tick(sim->nodes[i].holds, sim->now);
            turn(&sim->nodes[i]);
        }
    }
}

void sim_run(struct sim *sim, hr_ns ns)
{
    hr_ns end = sim->now.steady + ns, tick_at = (sim->now.steady / TICK_NS + 1) * TICK_NS;
    for (;;) {
        hr_ns arrival = hr_net_deadline(sim->network), next = arrival < tick_at ? arrival : tick_at;
        if (next > end) {
            set_time(sim, end);
            return;
        }
        set_time(sim, next);
        if (next == tick_at) {
            tick_all(sim);
            tick_at += TICK_NS;
        } else {
            deliver(sim);
        }
    }
}

void sim_drain(struct sim *sim, uint32_t node)
{
    hr_holds_drain(sim->nodes[node].holds, sim->now);
}

void sim_crash(struct sim *sim, uint32_t node)
{
    end_boot(&sim->nodes[node]);
}

void sim_restart(struct sim *sim, uint32_t node)
{
    begin_boot(&sim->nodes[node]);
}

bool sim_is_up(const struct sim *sim, uint32_t node)
{
    return sim->nodes[node].is_up;
}

void sim_cut(struct sim *sim, uint32_t from, uint32_t to, bool is_cut)
{
    sim->is_cut[from][to] = is_cut;
}

void sim_set_net(struct sim *sim, struct sim_net net)
{
    sim->net = net;
}

/* --- looking at counters --- */

static const struct hr_touch *touch_of(struct sim *sim, uint32_t node, uint32_t limit, const char *attributes)
{
    static struct hr_params params;
    static struct hr_touches touches;
    make_params(attributes, 0, true, &params);
    struct hr_request request = hr_params_request(&params, 0);
    assert_int_equal(hr_limiter_touches(sim->nodes[node].limiter, &request, &touches), HR_OK);
    for (uint32_t i = 0; i < touches.count; i++) {
        if (touches.at[i].limit == &sim->limits[limit]) {
            return &touches.at[i];
        }
    }
    fail_msg("limit %u is not touched by %s", limit, attributes);
    return NULL;
}

static uint32_t any_up(const struct sim *sim)
{
    uint32_t node = 0;
    while (!sim->nodes[node].is_up) {
        node++;
    }
    return node;
}

uint32_t sim_partition(struct sim *sim, uint32_t limit, const char *attributes)
{
    return hr_place_partition(touch_of(sim, any_up(sim), limit, attributes)->counter);
}

uint64_t sim_remaining(struct sim *sim, uint32_t limit, const char *attributes)
{
    static struct hr_params params;
    static struct hr_decision decision;
    uint32_t owner = sim->owner[sim_partition(sim, limit, attributes)];
    make_params(attributes, 0, true, &params);
    struct hr_request request = hr_params_request(&params, 0);
    assert_int_equal(hr_limiter_check(sim->nodes[owner].limiter, &request, sim->now, &decision), HR_OK);
    for (uint32_t i = 0; i < decision.row_count; i++) {
        if (decision.rows[i].limit == &sim->limits[limit]) {
            return decision.rows[i].remaining;
        }
    }
    fail_msg("limit %u is not touched by %s", limit, attributes);
    return 0;
}

const struct hr_holds *sim_holds(const struct sim *sim, uint32_t node)
{
    return sim->nodes[node].holds;
}

const struct hr_router *sim_router(const struct sim *sim, uint32_t node)
{
    return sim->nodes[node].router;
}

struct hr_limiter *sim_limiter(const struct sim *sim, uint32_t node)
{
    return sim->nodes[node].limiter;
}
