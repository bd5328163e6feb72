/* The same requests get the same answers by every route: replay, the fast path, the general path, another worker,
 * another node, and several owners. Messages arrive in no time, so that even the waits in the answers must agree. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>

#include <cmocka.h>

#include "base/rng.h"
#include "gossip/protocol_level.h"
#include "limiter/limiter_state.h"
#include "node/cli/replay/replay.h"
#include "node/core/core.h"
#include "node/shard/shard_state.h"
#include "rpc/api/response.h"

#define COUNT(array) (sizeof(array) / sizeof((array)[0]))
#define CORES_MAX 3

/* A new limit field or algorithm belongs in here. */
static const char limits_text[] =
    "limits:\n"
    "- {name: bucket, key: [a], algorithm: token_bucket, rate: 7/s, burst: 9}\n"
    "- {name: gcra, key: [b], algorithm: gcra, rate: 200/m, burst: 6}\n"
    "- {name: leaky, key: [c], algorithm: leaky_bucket, rate: 3/s, burst: 5}\n"
    "- {name: fixed, key: [d], algorithm: fixed_window, rate: 5/s}\n"
    "- {name: sliding, key: [e], algorithm: sliding_window, rate: 6/s}\n"
    "- {name: log, key: [f], algorithm: sliding_log, rate: 4/s}\n"
    "- {name: quota, key: [g], algorithm: quota, quota: 30/day}\n"
    "- {name: slots, key: [h], algorithm: concurrency, slots: 4, ttl: 900ms}\n"
    "- {name: shadow, key: [a], when: {a: x}, algorithm: token_bucket, rate: 1/s, mode: shadow}\n";

enum route { FAST, GENERAL, WORKERS, NODES };

struct cluster {
    enum route route;
    uint32_t count;
    struct hr_now now;
    struct hr_rng rng;
    struct hr_core *cores[CORES_MAX];
    void *memory[CORES_MAX];
    size_t bytes[CORES_MAX];
    char frame[HR_FRAME_BYTES_MAX];
    struct hr_packer answer;
    uint32_t fast, waited; /* requests that the fast path answered, and that went to another core */
};

static void open_core(struct cluster *cluster, uint32_t index, const struct hr_limit_set *set)
{
    bool are_nodes = cluster->route == NODES;
    struct hr_core_config config = {
        .shard = {.sizes = {.counters_max = 1024, .leases_max = 256, .log_blocks_max = 64, .limits_max = 32},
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
        .calls_max = 256,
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
            hr_core_receive_letter(cluster->cores[packet.member], index, packet.kind, packet.bytes, cluster->now);
        } else {
            int to = packet.address.at[packet.address.bytes - 1] - '0';
            hr_core_receive(cluster->cores[to], packet.bytes, cluster->now);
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
            any |= drain(cluster, i);
        }
    }
}

static void advance(struct cluster *cluster, uint64_t us)
{
    cluster->now.wall.ns = cluster->now.steady += (hr_ns)us * 1000;
    run_until_quiet(cluster);
}

/* Asks a random core, the way a connection does. */
static void ask(struct cluster *cluster, const struct hr_params *params, struct hr_response_decision *ret_decision)
{
    char bytes[512];
    struct hr_packer encoded = {.at = bytes, .room = sizeof(bytes)};
    hr_params_encode(params, &encoded);
    struct hr_call call = {.connection = 1, .method = HR_METHOD_CHECK, .params = hr_packer_bytes(&encoded)};
    struct hr_core *core = cluster->cores[hr_rng_below(&cluster->rng, cluster->count)];
    cluster->answer = (struct hr_packer){.at = cluster->frame, .room = sizeof(cluster->frame)};
    hr_core_prepare(core, &call, 1);
    if (hr_core_admit(core, &call, 1, cluster->now, &cluster->answer) == 1) {
        cluster->fast += cluster->answer.wanted > 0;
    } else if (hr_core_serve(core, &call, cluster->now, &cluster->answer) != HR_SERVED_ANSWERED) {
        cluster->answer.wanted = 0;
        cluster->waited++;
    }
    run_until_quiet(cluster);
    struct hr_message message;
    assert_int_equal(hr_message_decode(hr_packer_bytes(&cluster->answer), &message), HR_OK);
    assert_int_equal(hr_unpack_decision(&(struct hr_unpacker){message.result}, ret_decision), HR_OK);
}

static void draw_request(struct hr_rng *rng, struct hr_params *params)
{
    static const uint64_t costs[] = {1, 1, 1, 1, 1, 2, 3, 0, 7};
    *params = (struct hr_params){.cost = costs[hr_rng_below(rng, COUNT(costs))]};
    params->detail = hr_rng_chance(rng, 1, 2);
    params->peek = hr_rng_chance(rng, 1, 10);
    params->present = HR_PARAM_BIT(HR_PARAM_ATTRIBUTES) | HR_PARAM_BIT(HR_PARAM_COST) | HR_PARAM_BIT(HR_PARAM_DETAIL) |
                      HR_PARAM_BIT(HR_PARAM_PEEK);
    while (params->attribute_count == 0) {
        for (const char *name = "abcdefgh"; *name != '\0'; name++) {
            if (hr_rng_chance(rng, 1, 5)) {
                params->attributes[params->attribute_count++] =
                    (struct hr_attribute){{name, 1}, {&"xyz"[hr_rng_below(rng, 3)], 1}};
            }
        }
    }
}

static bool is_same(const struct hr_response_decision *got, const struct hr_decision *expected, bool detail)
{
    struct hr_span denier = expected->decided_by == NULL ? HR_SPAN("") : expected->decided_by->name;
    bool is = !got->degraded && got->allowed == expected->allowed && got->action == expected->action &&
              hr_span_equal(got->decided_by, denier) && got->retry_after_ms == expected->retry_after_ms &&
              got->delay_ms == expected->delay_ms && (!detail || got->row_count == expected->row_count);
    for (uint32_t i = 0; is && detail && i < got->row_count; i++) {
        const struct hr_response_row *a = &got->rows[i];
        const struct hr_row *b = &expected->rows[i];
        is = hr_span_equal(a->name, b->limit->name) && a->allowed == b->allowed && a->has_lease == b->has_lease &&
             a->remaining == b->remaining && a->retry_after_ms == b->retry_after_ms &&
             a->reset_after_ms == b->reset_after_ms;
    }
    return is;
}

static void compare_with_replay(struct cluster *cluster, const struct hr_limits_file *file, uint64_t seed)
{
    static struct hr_params params;
    static struct hr_response_decision got;
    struct hr_problem problem;
    struct hr_rng rng = {seed};
    struct hr_replay *replay = hr_replay_open(file, 4096, &problem);
    assert_non_null(replay);
    uint32_t actions[HR_DENY + 1] = {0};
    for (uint32_t i = 1; i <= 2000; i++) {
        advance(cluster, hr_rng_below(&rng, 20000));
        draw_request(&rng, &params);
        const struct hr_request request = hr_params_request(&params, i);
        const struct hr_decision *expected;
        assert_int_equal(hr_replay_check(replay, &request, cluster->now.steady / 1000, &expected, &problem), HR_OK);
        ask(cluster, &params, &got);
        if (!is_same(&got, expected, params.detail)) {
            fail_msg("seed %u, request %u: the answer differs from replay's", (unsigned)seed, i);
        }
        actions[got.action]++;
    }
    assert_true(actions[HR_ALLOW] > 100 && actions[HR_DELAY] > 10 && actions[HR_DENY] > 100);
    hr_replay_close(replay);
}

static void run_seed(enum route route, const struct hr_limits_file *file, const struct hr_limit_set *set, uint64_t seed)
{
    static struct cluster cluster;
    memset(&cluster, 0, sizeof(cluster));
    cluster.route = route;
    cluster.count = route == WORKERS || route == NODES ? CORES_MAX : 1;
    cluster.rng.state = ~seed;
    cluster.now.wall.ns = cluster.now.steady = INT64_C(1700006380) * HR_NS_PER_S; /* 20 s before midnight */
    for (uint32_t i = 0; i < cluster.count; i++) {
        open_core(&cluster, i, set);
    }
    for (uint32_t i = 0; i < 1000; i++) { /* the region forms */
        advance(&cluster, 10000);
    }
    compare_with_replay(&cluster, file, seed);
    assert_int_equal(cluster.fast > 0, route != GENERAL);
    assert_int_equal(cluster.waited > 0, cluster.count > 1);
    for (uint32_t i = 0; i < cluster.count; i++) {
        (void)munmap(cluster.memory[i], cluster.bytes[i]);
    }
}

static void run_route(enum route route)
{
    struct hr_problem problem;
    struct hr_limit_set set;
    struct hr_limits_file *file = hr_limits_file_parse(hr_span_of(limits_text), "limits.yaml", &problem);
    assert_non_null(file);
    size_t bytes = hr_limit_set_bytes(file->limits, file->limit_count);
    void *memory = malloc(bytes);
    assert_int_equal(hr_limit_set_build(&set, file->limits, file->limit_count, memory, bytes), HR_OK);
    for (uint64_t seed = 1; seed <= 4; seed++) {
        run_seed(route, file, &set, seed);
    }
    free(memory);
    hr_limits_file_free(file);
}

static void the_fast_path_answers_as_replay_does(void **state)
{
    (void)state;
    run_route(FAST);
}

static void the_general_path_answers_as_replay_does(void **state)
{
    (void)state;
    run_route(GENERAL);
}

static void three_workers_answer_as_replay_does(void **state)
{
    (void)state;
    run_route(WORKERS);
}

static void three_nodes_answer_as_replay_does(void **state)
{
    (void)state;
    run_route(NODES);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(the_fast_path_answers_as_replay_does),
        cmocka_unit_test(the_general_path_answers_as_replay_does),
        cmocka_unit_test(three_workers_answer_as_replay_does),
        cmocka_unit_test(three_nodes_answer_as_replay_does),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
