#include <stdatomic.h>
#include <stdlib.h>
#include <uv.h>

#include "chaos/live/run_load.h"
#include "cli/load/loadgen_uv.h"
#include "node/net/clock.h"
#include "rpc/api/response.h"

#define IN_FLIGHT_MAX 8192 /* at one node: what is due beyond that gets no answer */
#define LATE_SLOTS 100     /* for answers that come after the end */

static_assert(HR_LOCAL_NODES_MAX <= HR_LOAD_NODES_MAX, "every node is asked");
static_assert(HR_LOCAL_NODES_MAX <= 64, "a mask has a bit for each node");

struct hr_run_load {
    struct hr_run_load_plan plan;
    struct hr_load_request request;
    struct hr_player player;
    uint32_t turns[HR_LOCAL_REGIONS_MAX]; /* a region's nodes take its requests in turn */
    struct hr_load_nodes nodes;
    struct hr_load *generator;
    uv_thread_t thread;
    uint64_t start_ns;
    struct hr_wall start; /* the same instant */
    _Atomic uint32_t owners[HR_LOCAL_REGIONS_MAX];
    _Atomic uint64_t avoided;
    struct hr_histogram latency[HR_PHASE_COUNT];
    uint32_t slot_count;
    struct hr_run_slot slots[]; /* slot_count for each node */
};

static struct hr_run_slot *slot_at(struct hr_run_load *load, uint32_t node, hr_ns elapsed)
{
    size_t slot = (size_t)(elapsed / HR_RUN_SLOT_NS);
    return &load->slots[(size_t)node * load->slot_count + (slot < load->slot_count ? slot : load->slot_count - 1)];
}

static void offer(struct hr_run_load *load, uint32_t node, uint64_t key, hr_ns due)
{
    slot_at(load, node, due)->offered++;
    if (load->plan.on_due != NULL) {
        load->plan.on_due(load->plan.user, key, due);
    }
}

static uint64_t next_key(void *user, uint32_t node, uint64_t due_ns)
{
    struct hr_run_load *load = user;
    hr_ns due = (hr_ns)(due_ns - load->start_ns);
    uint64_t key = load->plan.next_key != NULL ? load->plan.next_key(load->plan.user, node, due) : 0;
    offer(load, node, key, due);
    return key;
}

static uint32_t choose_node(struct hr_run_load *load, uint32_t home)
{
    const struct hr_local_plan *cluster = load->plan.cluster;
    uint64_t avoided = atomic_load(&load->avoided);
    for (uint32_t i = 0; i < cluster->region_count; i++) {
        uint32_t region = (home + i) % cluster->region_count, size = hr_local_plan_size(cluster, region);
        for (uint32_t tries = 0; tries < size; tries++) {
            uint32_t node = hr_local_plan_first(cluster, region) + load->turns[region]++ % size;
            if ((avoided >> node & 1) == 0) {
                return node;
            }
        }
    }
    return hr_local_plan_first(cluster, home);
}

static bool next_call(void *user, uint64_t until_ns, struct hr_load_call *ret_call)
{
    struct hr_run_load *load = user;
    const struct hr_local_plan *cluster = load->plan.cluster;
    for (uint32_t region = 0; region < cluster->region_count; region++) {
        hr_ns due = hr_player_due(&load->player, region);
        if (due < (hr_ns)(until_ns - load->start_ns)) {
            uint32_t node = choose_node(load, region);
            *ret_call = (struct hr_load_call){
                .node = node, .key = hr_player_take(&load->player, region), .due_ns = load->start_ns + (uint64_t)due};
            offer(load, node, ret_call->key, due);
            return true;
        }
    }
    return false;
}

static size_t write_check(void *user, void *session, const struct hr_load_call *call, char *ret_bytes)
{
    const struct hr_span check = ((const struct hr_run_load *)user)->plan.traffic->checks[call->key];
    struct hr_packer out = {.at = ret_bytes, .room = HR_LOAD_REQUEST_BYTES_MAX + check.bytes};
    (void)session;
    hr_load_pack_check_head(&out);
    hr_pack_raw(&out, check.at, check.bytes);
    hr_load_set_msgid(ret_bytes, call->slot);
    return out.wanted;
}

static void note_owner(struct hr_run_load *load, struct hr_span result)
{
    struct hr_span name;
    bool has_name = hr_unpack_word(result, HR_SPAN("node"), &name) == HR_OK;
    uint32_t node = has_name ? hr_load_nodes_find(&load->nodes, name) : HR_LOAD_NO_NODE;
    if (node != HR_LOAD_NO_NODE) {
        atomic_store(&load->owners[load->plan.cluster->nodes[node].region], node);
    }
}

static void count_outcome(struct hr_run_load *load, const struct hr_run_outcome *outcome)
{
    struct hr_run_slot *slot = slot_at(load, outcome->node, outcome->answered);
    slot->errors += outcome->is_error;
    slot->admitted += outcome->allowed;
    slot->denied += !outcome->allowed && !outcome->is_error;
    slot->degraded += outcome->allowed && outcome->degraded;

    struct hr_run_slot *due = slot_at(load, outcome->node, outcome->due);
    bool is_in_time = outcome->answered - outcome->due <= HR_RUN_TIMEOUT_NS;
    due->due_admitted += outcome->allowed;
    due->due_decided += !outcome->is_error;
    due->due_served += is_in_time && !outcome->is_error && (outcome->allowed || !outcome->degraded);
    hr_histogram_add(&load->latency[hr_phase_at(load->plan.timing, outcome->answered)],
                     (uint64_t)(outcome->answered - outcome->due));
}

static void on_answer(void *user, const struct hr_load_call *call, const struct hr_load_answer *answer, uint64_t now_ns)
{
    struct hr_run_load *load = user;
    bool degraded = false;
    const struct hr_run_outcome outcome = {
        .node = call->node,
        .key = call->key,
        .due = (hr_ns)(call->due_ns - load->start_ns),
        .answered = (hr_ns)(now_ns - load->start_ns),
        .start = load->start,
        .is_error = answer->is_error,
        .allowed = answer->allowed,
        .degraded = hr_unpack_flag(answer->result, HR_SPAN("degraded"), &degraded) == HR_OK && degraded,
        .result = answer->result,
    };
    count_outcome(load, &outcome);
    if (!outcome.degraded) {
        note_owner(load, answer->result);
    }
    if (load->plan.on_outcome != NULL) {
        load->plan.on_outcome(load->plan.user, &outcome);
    }
}

static void run(void *generator)
{
    struct hr_load_result result;
    struct hr_problem problem;
    if (!hr_load_run(generator, &result, &problem)) {
        (void)hr_cmd_fail(&problem);
    }
}

static struct hr_load *open_generator(struct hr_run_load *load, struct hr_problem *ret_problem)
{
    const struct hr_local_plan *cluster = load->plan.cluster;
    uint64_t each = load->plan.per_second / cluster->nodes_each;
    for (uint32_t i = 0; i < cluster->node_count; i++) {
        const struct hr_address *rpc = &cluster->nodes[i].rpc;
        hr_load_nodes_add(&load->nodes, hr_span_of(cluster->nodes[i].name), rpc->host, rpc->port);
    }
    struct hr_load_plan plan = {
        .nodes = &load->nodes,
        .codec = hr_load_codec_rpc(&load->request),
        .workload = {load, next_key, on_answer, NULL},
        .pacing = HR_LOAD_STEADY,
        .connections = cluster->node_count,
        .pipeline = IN_FLIGHT_MAX,
        .requests = UINT64_MAX,
        .duration_ns = (uint64_t)load->plan.timing.lasts,
        .per_second = (each > 0 ? each : 1) * cluster->node_count,
        .timeout_ns = UINT64_MAX,
    };
    if (load->plan.traffic != NULL) {
        hr_player_init(&load->player, load->plan.traffic, cluster->region_count, 0);
        plan.workload.next_call = next_call;
        plan.codec.user = load;
        plan.codec.write = write_check;
        plan.codec.request_bytes = HR_LOAD_REQUEST_BYTES_MAX + HR_TRAFFIC_CHECK_BYTES_MAX;
    }
    return hr_load_open(&plan, ret_problem);
}

static struct hr_run_load *fail(struct hr_run_load *load, int status, struct hr_problem *ret_problem)
{
    hr_problem_what(ret_problem, "cannot start the load: %s", uv_strerror(status));
    hr_problem_where(ret_problem, "%s", "");
    hr_run_load_free(load);
    return NULL;
}

struct hr_run_load *hr_run_load_start(const struct hr_run_load_plan *plan, struct hr_problem *ret_problem)
{
    const struct hr_load_check check = {.attribute = HR_SPAN("tenant"), .cost = 1, .detail = plan->wants_detail};
    const uint32_t slot_count = (uint32_t)(plan->timing.lasts / HR_RUN_SLOT_NS) + LATE_SLOTS;
    struct hr_run_load *load =
        calloc(1, sizeof(*load) + sizeof(load->slots[0]) * slot_count * plan->cluster->node_count);
    if (load == NULL || hr_load_request_init(&load->request, &check) != HR_OK) {
        return fail(load, UV_ENOMEM, ret_problem);
    }
    load->plan = *plan;
    load->slot_count = slot_count;
    atomic_init(&load->avoided, 0);
    for (uint32_t i = 0; i < HR_LOCAL_REGIONS_MAX; i++) {
        atomic_init(&load->owners[i], plan->cluster->node_count);
    }
    load->generator = open_generator(load, ret_problem);
    if (load->generator == NULL) {
        hr_run_load_free(load);
        return NULL;
    }
    load->start_ns = hr_load_start_ns(load->generator);
    struct hr_clock clock;
    hr_clock_start(&clock);
    load->start.ns = hr_clock_now(&clock).wall.ns - hr_run_load_elapsed(load);
    int status = uv_thread_create(&load->thread, run, load->generator);
    return status == 0 ? load : fail(load, status, ret_problem);
}

hr_ns hr_run_load_elapsed(const struct hr_run_load *load)
{
    return (hr_ns)(uv_hrtime() - load->start_ns);
}

uint32_t hr_run_load_owner(struct hr_run_load *load, uint32_t region)
{
    return atomic_load(&load->owners[region]);
}

void hr_run_load_avoid(struct hr_run_load *load, uint64_t nodes)
{
    atomic_store(&load->avoided, nodes);
}

void hr_run_load_stop(struct hr_run_load *load)
{
    hr_load_stop(load->generator);
    (void)uv_thread_join(&load->thread);
    hr_load_close(load->generator);
    load->generator = NULL;
}

uint32_t hr_run_load_slot_count(const struct hr_run_load *load)
{
    return load->slot_count;
}

const struct hr_run_slot *hr_run_load_slots(const struct hr_run_load *load, uint32_t node)
{
    return &load->slots[(size_t)node * load->slot_count];
}

const struct hr_histogram *hr_run_load_latency(const struct hr_run_load *load, enum hr_phase time)
{
    return &load->latency[time];
}

void hr_run_load_free(struct hr_run_load *load)
{
    if (load == NULL) {
        return;
    }
    hr_load_close(load->generator);
    hr_player_deinit(&load->player);
    free(load);
}
