/* Route cluster: one core, three workers or three nodes in one process, whose messages arrive in no time. */
#ifndef HR_TESTS_UNIT_NODE_CORE_ROUTE_CLUSTER_H
#define HR_TESTS_UNIT_NODE_CORE_ROUTE_CLUSTER_H

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>

#include <cmocka.h>

#include "base/rng.h"
#include "gossip/message/protocol_level.h"
#include "limiter/limiter_state.h"
#include "node/config/limits/limits_yaml.h"
#include "node/core/core.h"
#include "node/shard/shard_state.h"
#include "rpc/api/response.h"

#define COUNT(array) (sizeof(array) / sizeof((array)[0]))
#define CORES_MAX 3

#define BIT(param) HR_PARAM_BIT(HR_PARAM_##param)

enum route { FAST, GENERAL, WORKERS, NODES };

struct cluster {
    enum route route;
    struct hr_limits_file *file;
    struct hr_limit_set set;
    void *set_memory;
    uint32_t count;
    struct hr_now now;
    struct hr_rng rng;
    struct hr_core *cores[CORES_MAX];
    void *memory[CORES_MAX];
    size_t bytes[CORES_MAX];
    bool is_mute[CORES_MAX], is_deaf[CORES_MAX]; /* a node's packets are lost in flight out, or in */
    bool loses_answers;                          /* to forwarded calls */
    char frame[HR_FRAME_BYTES_MAX];
    struct hr_packer answer;
    uint32_t fast, waited; /* requests that the fast path answered, and that went to another core */
};

static const struct hr_limiter_sizes sizes = {
    .counters_max = 1024, .leases_max = 256, .log_blocks_max = 256, .limits_max = 32};

static void open_core(struct cluster *cluster, uint32_t index)
{
    const struct hr_limit_set *set = &cluster->set;
    bool are_nodes = cluster->route == NODES;
    struct hr_core_config config = {
        .shard = {.sizes = sizes,
                  .secret = {{1}},
                  .node = HR_SPAN("node"),
                  .region = HR_SPAN("eu"),
                  .first_serial = (uint64_t)index << 56,
                  .flush_interval_ns = 100 * HR_NS_PER_MS,
                  .waiting_max = 16,
                  .replies_bytes = 4U << 20,
                  .replies_max = 256,
                  .hot_keys_max = 8,
                  .slice = {are_nodes ? 0 : index, are_nodes ? 1 : cluster->count}},
        .secret = {{1}},
        .cluster = HR_SPAN("test"),
        .self = {.incarnation = hr_first_incarnation(1, HR_PROTOCOL_LEVEL), .weight = 1, .region = "eu"},
        .seed_count = are_nodes,
        .seeds = {hr_span_of(index == 0 ? "tcp://node:1" : "tcp://node:0")},
        .is_alone = !are_nodes,
        .first = are_nodes ? NULL : cluster->cores[0],
        .rng_seed = hr_rng_next(&cluster->rng),
        .calls_max = 2048,
    };
    (void)snprintf(config.self.name, sizeof(config.self.name), "eu-%u", index);
    (void)snprintf(config.self.gossip, sizeof(config.self.gossip), "tcp://node:%u", index);
    (void)snprintf(config.self.rpc, sizeof(config.self.rpc), "node:%u", index);
    size_t bytes = cluster->bytes[index] = hr_core_bytes(&config);
    cluster->memory[index] = mmap(NULL, bytes, PROT_READ | PROT_WRITE, MAP_PRIVATE | MAP_ANONYMOUS, -1, 0);
    assert_ptr_not_equal(cluster->memory[index], MAP_FAILED);
    cluster->cores[index] = hr_core_init(&config, cluster->now, cluster->memory[index], bytes);
    assert_non_null(cluster->cores[index]);
    assert_int_equal(hr_core_load(cluster->cores[index], set, cluster->now), HR_OK);
    struct hr_versions *versions = &hr_core_shard(cluster->cores[index])->limiter->versions;
    for (uint32_t i = 0; cluster->route == GENERAL && i < set->limit_count; i++) {
        versions->versions[versions->of_limit[i]].path = HR_PATH_GENERAL;
    }
}

/* Takes a core's answer and delivers its messages. Returns whether there were any messages. */
static bool drain(struct cluster *cluster, uint32_t index)
{
    struct hr_core *core = cluster->cores[index];
    struct hr_packer out = {.at = cluster->frame, .room = sizeof(cluster->frame)};
    struct hr_call call;
    struct hr_packet packet;
    bool any = false;
    while (hr_core_next_answer(core, cluster->now, &out, &call)) {
        assert_int_equal(cluster->answer.wanted, 0);
        cluster->answer = out;
    }
    for (; hr_core_next_packet(core, cluster->now, &packet); any = true) {
        if (packet.is_inside) {
            hr_core_receive_message(cluster->cores[packet.member], index, packet.kind, packet.bytes, cluster->now);
        } else {
            int to = packet.address.at[packet.address.bytes - 1] - '0';
            bool is_lost = cluster->loses_answers && packet.kind == HR_PEER_MESSAGE_ANSWER;
            if (!is_lost && !cluster->is_mute[index] && !cluster->is_deaf[to]) {
                hr_core_receive(cluster->cores[to], packet.bytes, cluster->now);
            }
        }
    }
    return any;
}

static void run_until_quiet(struct cluster *cluster)
{
    for (bool any = true; any;) {
        any = false;
        for (uint32_t i = 0; i < cluster->count; i++) {
            if (hr_core_deadline(cluster->cores[i]) <= cluster->now.steady) {
                hr_core_tick_region(cluster->cores[i], cluster->now);
                hr_core_tick(cluster->cores[i], cluster->now);
            }
            any |= drain(cluster, i) || hr_core_deadline(cluster->cores[i]) <= cluster->now.steady;
        }
    }
}

static void advance(struct cluster *cluster, uint64_t us)
{
    cluster->now.wall.ns = cluster->now.steady += (hr_ns)us * 1000;
    run_until_quiet(cluster);
}

/* 10 s before midnight when the region has formed. */
static void open_cluster(struct cluster *cluster, enum route route, const char *limits, uint64_t seed)
{
    struct hr_problem problem;
    memset(cluster, 0, sizeof(*cluster));
    const struct hr_limits_file *file = cluster->file =
        hr_limits_file_parse(hr_span_of(limits), "limits.yaml", &problem);
    if (file == NULL) {
        fail_msg("%s", problem.what);
        return;
    }
    size_t bytes = hr_limit_set_bytes(file->limits, file->limit_count);
    cluster->set_memory = malloc(bytes);
    assert_int_equal(hr_limit_set_build(&cluster->set, file->limits, file->limit_count, cluster->set_memory, bytes),
                     HR_OK);
    cluster->set.policy = file->policy;
    cluster->route = route;
    cluster->count = route == WORKERS || route == NODES ? CORES_MAX : 1;
    cluster->rng.state = ~seed;
    cluster->now.wall.ns = cluster->now.steady = INT64_C(1700006380) * HR_NS_PER_S;
    for (uint32_t i = 0; i < cluster->count; i++) {
        open_core(cluster, i);
    }
    for (uint32_t i = 0; i < 1000; i++) {
        advance(cluster, 10000);
    }
}

static void close_cluster(struct cluster *cluster)
{
    for (uint32_t i = 0; i < cluster->count; i++) {
        (void)munmap(cluster->memory[i], cluster->bytes[i]);
    }
    free(cluster->set_memory);
    hr_limits_file_free(cluster->file);
}

/* Asks a core the way a connection does. The answer is in cluster->answer, at once or when time has passed. */
static inline void send_call(struct cluster *cluster, uint32_t index, enum hr_method method,
                             const struct hr_params *params)
{
    char bytes[512];
    struct hr_packer encoded = {.at = bytes, .room = sizeof(bytes)};
    hr_params_encode(params, &encoded);
    struct hr_call call = {.connection = 1, .method = method, .params = hr_packer_bytes(&encoded)};
    struct hr_core *core = cluster->cores[index];
    cluster->answer = (struct hr_packer){.at = cluster->frame, .room = sizeof(cluster->frame)};
    hr_core_prepare(core, &call, 1);
    if (hr_core_admit(core, &call, 1, cluster->now, &cluster->answer) == 1) {
        cluster->fast += cluster->answer.wanted > 0;
    } else if (hr_core_serve(core, &call, cluster->now, &cluster->answer) != HR_SERVED_ANSWERED) {
        cluster->answer.wanted = 0;
        cluster->waited++;
    }
    run_until_quiet(cluster);
}

static inline struct hr_message last_answer(const struct cluster *cluster)
{
    struct hr_message message;
    assert_int_equal(hr_message_decode(hr_packer_bytes(&cluster->answer), &message), HR_OK);
    return message;
}

static inline const struct hr_response_decision *last_decision(const struct cluster *cluster)
{
    static struct hr_response_decision decision;
    assert_int_equal(hr_unpack_decision(&(struct hr_unpacker){last_answer(cluster).result}, &decision), HR_OK);
    return &decision;
}

/* False also where the result has no such key. */
static inline bool last_flag(const struct cluster *cluster, struct hr_span key)
{
    bool flag = false;
    struct hr_fault fault;
    assert_false(hr_unpack_error(last_answer(cluster).error, &fault));
    return hr_unpack_flag(last_answer(cluster).result, key, &flag) == HR_OK && flag;
}

#endif
