#include <inttypes.h>
#include <stdlib.h>
#include <string.h>
#include <uv.h>

#include "base/assert.h"
#include "chaos/live/run.h"
#include "cli/load/loadgen_uv.h"
#include "node/text/cmd.h"
#include "rpc/api/response.h"

#define LIMIT "chaos-flood"
#define ATTRIBUTE "flooder"
#define RATE "12/h"
#define BURST 12
#define REFILL_NS (3600 * HR_NS_PER_S / BURST)
#define SPENT_KEYS 200 /* the first ones */
#define MANY_KEYS 100000
#define SPENT_EVERY_OF_ONE 1000 /* so few that the other spent keys are no flood themselves */
#define SPENT_EVERY_OF_MANY 10
#define ASK_MS 2000
#define SPEND_NS_MAX (60 * HR_NS_PER_S)
#define RETRY_NS (50 * HR_NS_PER_MS)

struct hr_flood {
    bool has_many_keys;
    struct hr_rng rng;
    struct hr_load_request request;
    struct hr_load_nodes nodes;
    struct hr_load *generator;
    uv_thread_t thread;
    struct hr_flood_counts counts;
    pid_t pids[HR_LOCAL_NODES_MAX]; /* of the flooded nodes; 0: another one */
    struct hr_flood_cpu cpu_before[HR_LOCAL_NODES_MAX];
};

static int fail(const struct hr_run *run, const char *what)
{
    struct hr_problem problem;
    hr_problem_set(&problem, run->scenario.name, what);
    (void)hr_cmd_fail(&problem);
    return HR_EXIT_UNREACHABLE;
}

/* It names its limit, so that it touches none of the run's. */
static void make_check(struct hr_span key, struct hr_params *ret_params)
{
    *ret_params = (struct hr_params){.present = HR_PARAM_BIT(HR_PARAM_ATTRIBUTES) | HR_PARAM_BIT(HR_PARAM_LIMITS),
                                     .attribute_count = 1,
                                     .attributes = {{HR_SPAN(ATTRIBUTE), key}},
                                     .limit_count = 1,
                                     .limits = {HR_SPAN(LIMIT)}};
}

/* --- spent keys --- */

static bool put_limit(struct hr_client *client)
{
    static const char *const texts[] = {"name", LIMIT, "key", ATTRIBUTE, "algorithm", "token_bucket", "rate", RATE};
    const uint32_t count = sizeof(texts) / sizeof(texts[0]);
    char bytes[128];
    struct hr_packer out = {.at = bytes, .room = sizeof(bytes)};
    struct hr_span result;
    hr_pack_map(&out, count / 2);
    for (uint32_t i = 0; i < count; i++) {
        hr_pack_text(&out, hr_span_of(texts[i]));
    }
    const struct hr_params params = {.limit = hr_packer_bytes(&out)};
    return hr_client_call(client, HR_METHOD_LIMITS_PUT, &params, &result) == HR_CLIENT_ANSWERED;
}

/* True if the key's owner says that nothing is left. */
static bool spend(struct hr_client *client, uint32_t key)
{
    char name[16];
    struct hr_params params;
    (void)snprintf(name, sizeof(name), "k%010" PRIu32, key);
    make_check(hr_span_of(name), &params);
    params.present |= HR_PARAM_BIT(HR_PARAM_COST);
    params.cost = BURST;

    struct hr_unpacker result = {0};
    struct hr_response_decision decision;
    return hr_client_call(client, HR_METHOD_CHECK, &params, &result.left) == HR_CLIENT_ANSWERED &&
           hr_unpack_decision(&result, &decision) == HR_OK && !decision.degraded && decision.row_count == 1 &&
           decision.rows[0].remaining == 0;
}

int hr_run_flood_prepare(struct hr_run *run, uint32_t region)
{
    const struct hr_local_plan *plan = &run->local.plan;
    const hr_ns begin = hr_clock_steady();
    struct hr_client client;
    if (!hr_client_open(&client, &plan->nodes[region * plan->nodes_each].rpc, ASK_MS)) {
        (void)hr_cmd_fail(&client.problem);
        return HR_EXIT_UNREACHABLE;
    }
    bool has_limit = false;
    uint32_t key = 0;
    while (key < SPENT_KEYS && hr_clock_steady() - begin < SPEND_NS_MAX) {
        has_limit = has_limit || put_limit(&client);
        if (has_limit && spend(&client, key)) {
            key++;
        } else if (hr_local_wait(&run->local, RETRY_NS)) {
            break;
        }
    }
    hr_client_close(&client);

    if (run->floods.spent_keys == 0) {
        run->floods.spent_at = begin;
    }
    run->floods.spent_keys += key;
    return key == SPENT_KEYS || run->local.is_stopping ? HR_EXIT_DONE
                                                       : fail(run, "the keys of the flood could not be spent");
}

/* --- the flood's thread --- */

static uint64_t next_key(void *user, uint32_t node, uint64_t due_ns)
{
    struct hr_flood *flood = user;
    (void)node;
    (void)due_ns;
    if (hr_rng_below(&flood->rng, flood->has_many_keys ? SPENT_EVERY_OF_MANY : SPENT_EVERY_OF_ONE) == 0) {
        return hr_rng_below(&flood->rng, SPENT_KEYS);
    }
    return flood->has_many_keys ? SPENT_KEYS + hr_rng_below(&flood->rng, MANY_KEYS) : 0;
}

static void count_answer(void *user, const struct hr_load_call *call, const struct hr_load_answer *answer,
                         uint64_t now_ns)
{
    struct hr_flood_counts *counts = &((struct hr_flood *)user)->counts;
    bool is_degraded = false;
    (void)now_ns;
    counts->answers++;
    counts->inexact +=
        answer->is_error || (hr_unpack_flag(answer->result, HR_SPAN("degraded"), &is_degraded) == HR_OK && is_degraded);
    if (call->key < SPENT_KEYS) {
        counts->spent_answers++;
        counts->spent_admitted += answer->allowed;
    }
}

static void send_flood(void *generator)
{
    struct hr_load_result result;
    struct hr_problem problem;
    if (!hr_load_run(generator, &result, &problem)) {
        (void)hr_cmd_fail(&problem);
    }
}

/* --- processor time --- */

/* Zeros if the process has ended, or the kernel does not tell. */
static struct hr_flood_cpu cpu_of(pid_t pid)
{
    char path[64], text[128] = "", *rest;
    (void)snprintf(path, sizeof(path), "/proc/%ld/schedstat", (long)pid);
    FILE *file = fopen(path, "re");
    if (file != NULL) {
        text[fread(text, 1, sizeof(text) - 1, file)] = '\0';
        (void)fclose(file); /* it was only read */
    }
    uint64_t running_ns = strtoull(text, &rest, 10);
    return (struct hr_flood_cpu){running_ns, strtoull(rest, NULL, 10)};
}

static void add_cpu(struct hr_run *run, const struct hr_flood *flood)
{
    for (uint32_t i = 0; i < run->local.plan.node_count; i++) {
        const struct hr_flood_cpu before = flood->cpu_before[i], now = cpu_of(flood->pids[i]);
        if (now.running_ns > before.running_ns && now.waiting_ns >= before.waiting_ns) {
            run->floods.cpu.running_ns += now.running_ns - before.running_ns;
            run->floods.cpu.waiting_ns += now.waiting_ns - before.waiting_ns;
        }
    }
}

/* --- begin and end --- */

static void pack_check(struct hr_load_request *request)
{
    const struct hr_span key = HR_SPAN("k0000000000");
    struct hr_packer out = {.at = request->at, .room = sizeof(request->at)};
    struct hr_params params;
    make_check(key, &params);
    hr_load_pack_check_head(&out);
    hr_params_encode(&params, &out);

    const char *key_at = memmem(request->at, out.wanted, key.at, key.bytes);
    hr_assert(key_at != NULL);
    request->bytes = (uint32_t)out.wanted;
    request->key_at = (uint32_t)(key_at + 1 - request->at);
}

static void find_nodes(const struct hr_local *local, uint32_t region, struct hr_flood *flood)
{
    const struct hr_local_plan *plan = &local->plan;
    for (uint32_t i = 0; i < plan->node_count; i++) {
        const struct hr_local_node *node = &plan->nodes[i];
        struct hr_client client;
        if (node->region == region && hr_client_open(&client, &node->rpc, ASK_MS)) {
            hr_client_close(&client);
            hr_load_nodes_add(&flood->nodes, hr_span_of(node->name), node->rpc.host, node->rpc.port);
            flood->pids[i] = local->nodes[i].pid;
            flood->cpu_before[i] = cpu_of(flood->pids[i]);
        }
    }
}

static bool start(struct hr_flood *flood)
{
    struct hr_problem problem;
    pack_check(&flood->request);
    const struct hr_load_plan plan = {
        .nodes = &flood->nodes,
        .codec = hr_load_codec_rpc(&flood->request),
        .workload = {flood, next_key, count_answer, NULL},
        .pacing = HR_LOAD_STEADY,
        .connections = flood->nodes.count,
        .pipeline = HR_LOAD_PIPELINE_MAX,
        .requests = UINT64_MAX,
        .duration_ns = UINT64_MAX,
        .timeout_ns = UINT64_MAX,
    };
    flood->generator = flood->nodes.count > 0 ? hr_load_open(&plan, &problem) : NULL;
    return flood->generator != NULL && uv_thread_create(&flood->thread, send_flood, flood->generator) == 0;
}

int hr_run_flood_begin(struct hr_run *run, uint32_t fault, uint32_t region)
{
    struct hr_flood *flood = calloc(1, sizeof(*flood));
    if (flood == NULL) {
        return fail(run, "no memory for the flood");
    }
    flood->has_many_keys = run->scenario.faults[fault].has_many_keys;
    flood->rng.state = fault;
    find_nodes(&run->local, region, flood);
    if (!start(flood)) {
        hr_load_close(flood->generator);
        free(flood);
        return fail(run, "the flood cannot begin: it needs a running node in its region");
    }
    run->floods.running[fault] = flood;
    return HR_EXIT_DONE;
}

void hr_run_flood_end(struct hr_run *run, uint32_t fault)
{
    struct hr_run_floods *floods = &run->floods;
    struct hr_flood *flood = floods->running[fault];
    if (flood == NULL) {
        return;
    }
    hr_load_stop(flood->generator);
    (void)uv_thread_join(&flood->thread); /* it is ours, and was not joined before */
    hr_load_close(flood->generator);

    if (!flood->has_many_keys) {
        add_cpu(run, flood);
    }
    floods->counts.answers += flood->counts.answers;
    floods->counts.inexact += flood->counts.inexact;
    floods->counts.spent_answers += flood->counts.spent_answers;
    floods->counts.spent_admitted += flood->counts.spent_admitted;
    floods->refilled = floods->spent_keys * (uint64_t)((hr_clock_steady() - floods->spent_at) / REFILL_NS);
    floods->running[fault] = NULL;
    free(flood);
}
