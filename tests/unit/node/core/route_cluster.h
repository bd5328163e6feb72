/* Route cluster: one core, three workers or three nodes in one process, whose messages arrive in no time. */
#ifndef HR_TESTS_UNIT_NODE_CORE_ROUTE_CLUSTER_H
#define HR_TESTS_UNIT_NODE_CORE_ROUTE_CLUSTER_H

#include "gossip/message/protocol_level.h"
#include "limiter/limiter_state.h"
#include "node/config/limits/limits_yaml.h"
#include "node/shard/shard_state.h"
#include "tests/lib/cluster.h"

#define CORES_MAX 3

#define BIT(param) HR_PARAM_BIT(HR_PARAM_##param)

enum route { FAST, GENERAL, WORKERS, NODES };

static const struct hr_limiter_sizes sizes = {
    .counters_max = 1024, .leases_max = 256, .log_blocks_max = 256, .limits_max = 32};

/* A test has one call in flight, and reads its answer before the next. */
static void keep_answer(struct cluster *cluster, const struct hr_call *call, struct hr_span frame)
{
    (void)call;
    assert_int_equal(cluster->answer.wanted, 0);
    cluster->answer.wanted = frame.bytes;
}

static void run_until_quiet(struct cluster *cluster)
{
    for (bool any = true; any;) {
        any = false;
        for (uint32_t i = 0; i < cluster->count; i++) {
            (void)cluster_tick(cluster, i);
            any |= cluster_drain(cluster, i) || hr_core_deadline(cluster->cores[i]) <= cluster->now.steady;
        }
    }
}

static void advance(struct cluster *cluster, uint64_t us)
{
    cluster_set_time(cluster, cluster->now.steady + (hr_ns)us * 1000);
    run_until_quiet(cluster);
}

/* It is 10 s before midnight when the region has formed. cluster->user is the parsed limits file. */
static void open_cluster(struct cluster *cluster, enum route route, const char *limits, uint64_t seed)
{
    struct hr_problem problem;
    cluster_init(cluster, route == WORKERS || route == NODES ? CORES_MAX : 1, (struct hr_rng){~seed}, 1700006380);
    const struct hr_limits_file *file = cluster->user =
        hr_limits_file_parse(hr_span_of(limits), "limits.yaml", &problem);
    if (file == NULL) {
        fail_msg("%s", problem.what);
        return;
    }
    cluster_set_limits(cluster, file->limits, file->limit_count);
    cluster->set.policy = file->policy;
    cluster->config.shard.sizes = sizes;
    cluster->config.self.incarnation = hr_first_incarnation(1, HR_PROTOCOL_LEVEL);
    cluster->config.calls_max = 2048;
    cluster->are_workers = route != NODES;
    cluster->is_instant = true;
    cluster->on_answer = keep_answer;
    for (uint32_t i = 0; i < cluster->count; i++) {
        cluster_boot(cluster, i);
    }
    struct hr_versions *versions = &hr_core_shard(cluster->cores[0])->limiter->versions;
    for (uint32_t i = 0; route == GENERAL && i < file->limit_count; i++) {
        versions->versions[versions->of_limit[i]].path = HR_PATH_GENERAL;
    }
    for (uint32_t i = 0; i < 1000; i++) {
        advance(cluster, 10000);
    }
}

static void close_cluster(struct cluster *cluster)
{
    cluster_deinit(cluster);
    hr_limits_file_free(cluster->user);
}

/* Asks a core the way a connection does. The answer is in cluster->answer, at once or when time has passed. */
static inline void send_call(struct cluster *cluster, uint32_t index, enum hr_method method,
                             const struct hr_params *params)
{
    struct hr_call call = {.connection = 1, .method = method, .params = cluster_encode(params)};
    cluster->answer.wanted = 0;
    hr_core_prepare(cluster->cores[index], &call, 1);
    if (hr_core_admit(cluster->cores[index], &call, 1, cluster->now, &cluster->answer) == 1) {
        cluster->fast += cluster->answer.wanted > 0;
    } else {
        cluster_serve(cluster, index, &call, keep_answer);
    }
    run_until_quiet(cluster);
}

static inline const struct hr_response_decision *last_decision(const struct cluster *cluster)
{
    static struct hr_response_decision decision;
    assert_int_equal(hr_unpack_decision(&(struct hr_unpacker){cluster_last_answer(cluster).result}, &decision), HR_OK);
    return &decision;
}

/* False also where the result has no such key. */
static inline bool last_flag(const struct cluster *cluster, struct hr_span key)
{
    bool flag = false;
    struct hr_fault fault;
    assert_false(hr_unpack_error(cluster_last_answer(cluster).error, &fault));
    return hr_unpack_flag(cluster_last_answer(cluster).result, key, &flag) == HR_OK && flag;
}

#endif
