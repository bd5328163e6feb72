#include "tests/lib/cluster.h"

#include <sys/mman.h>

#include "node/core/core_state.h"
#include "region/transfer/recovery.h"

#define PACKETS_MAX 65536
#define NEAR_NS (HR_NS_PER_MS / 5)
#define FAR_NS (40 * HR_NS_PER_MS)
#define FAR_JITTER_NS (10 * HR_NS_PER_MS)

struct packet {
    hr_ns at;
    uint32_t from, to, boots; /* boots: of the receiver, since a restart loses the packet */
    size_t bytes;
    char *data;
};

struct hr_now cluster_now(const struct cluster *cluster, uint32_t index)
{
    const struct node *node = &cluster->nodes[index];
    return (struct hr_now){cluster->now.steady + node->steady_off_ns, {cluster->now.wall.ns + node->wall_off_ns}};
}

void cluster_set_time(struct cluster *cluster, hr_ns at)
{
    cluster->now = (struct hr_now){at, {at}};
}

/* --- boots --- */

void cluster_describe(struct cluster *cluster, uint32_t index, struct hr_core_config *ret_config)
{
    const struct node *node = &cluster->nodes[index];
    struct hr_core_config config = cluster->config;
    config.shard.first_serial = (uint64_t)index << 56 | (uint64_t)node->boots << 40;
    config.is_alone = cluster->are_workers || cluster->count == 1;
    config.seed_count = !config.is_alone;
    config.seeds[0] = hr_span_of(cluster->nodes[index == 0 ? 1 : 0].gossip);
    if (cluster->are_workers) {
        config.shard.slice = (struct hr_slice){index, cluster->count};
        config.first = cluster->cores[0];
    }
    (void)snprintf(config.self.name, sizeof(config.self.name), "%s", node->name);
    (void)snprintf(config.self.gossip, sizeof(config.self.gossip), "%s", node->gossip);
    (void)snprintf(config.self.rpc, sizeof(config.self.rpc), "%s", node->rpc);
    if (cluster->configure != NULL) {
        cluster->configure(cluster, index, &config);
    }
    if (config.rng_seed == 0) {
        config.rng_seed = hr_rng_next(&cluster->rng);
    }
    *ret_config = config;
}

struct restoring {
    struct hr_core *core;
    struct hr_now now;
    enum hr_record_kind kind;
    struct hr_store_batch unwanted;
};

/* Like headroomd, a node that knows no other region deletes the records of strict caps once it has read them. */
static enum hr_err restore_record(void *user, const struct hr_record *record)
{
    struct restoring *restoring = user;
    if (restoring->kind == HR_RECORD_COUNTER) {
        return hr_shard_restore_counters(hr_core_shard(restoring->core), record, 0, restoring->now);
    }
    if (restoring->kind == HR_RECORD_OWNERSHIP || restoring->kind == HR_RECORD_CUSTODY) {
        return hr_core_restore_ownership(restoring->core, record, (struct hr_now){0});
    }
    if (hr_core_caps(restoring->core) == NULL) {
        struct hr_store_key key = {.bytes = (uint8_t)record->key.bytes};
        memcpy(key.at, record->key.at, key.bytes);
        assert_int_equal(hr_batch_delete(&restoring->unwanted, &key), HR_OK);
    }
    return hr_core_restore_cap(restoring->core, record, restoring->now);
}

static void ignore_results(void *user, const struct hr_store_result *results, size_t count)
{
    (void)user;
    (void)results;
    (void)count;
}

static void restore(struct cluster *cluster, uint32_t index)
{
    static const enum hr_record_kind kinds[] = {HR_RECORD_COUNTER, HR_RECORD_OWNERSHIP, HR_RECORD_CUSTODY,
                                                HR_RECORD_CAP};
    static uint8_t memory[1U << 18];
    struct node *node = &cluster->nodes[index];
    struct restoring restoring = {.core = cluster->cores[index], .now = cluster_now(cluster, index)};
    hr_batch_init(&restoring.unwanted, memory, sizeof(memory));
    node->store = hr_store_memory_open(node->disk, ignore_results, NULL);
    assert_non_null(node->store);
    for (size_t i = 0; i < COUNT(kinds); i++) {
        struct hr_store_loaded loaded;
        restoring.kind = kinds[i];
        assert_int_equal(hr_store_load(node->store, kinds[i], restore_record, &restoring, &loaded), HR_OK);
        assert_int_equal(loaded.bad, 0);
    }
    if (restoring.core->ownership != NULL) {
        hr_recovery_note_crash(hr_ownership_recovery(restoring.core->ownership));
    }
    assert_int_equal(hr_store_commit(node->store, 1, &restoring.unwanted), HR_OK);
    hr_store_drain(node->store);
}

void cluster_boot(struct cluster *cluster, uint32_t index)
{
    struct node *node = &cluster->nodes[index];
    struct hr_core_config config;
    node->boots++;
    node->ticket = 0;
    cluster_describe(cluster, index, &config);
    node->bytes = hr_core_bytes(&config);
    assert_true(node->bytes > 0);
    node->memory = mmap(NULL, node->bytes, PROT_READ | PROT_WRITE, MAP_PRIVATE | MAP_ANONYMOUS | MAP_NORESERVE, -1, 0);
    assert_ptr_not_equal(node->memory, MAP_FAILED);
    cluster->cores[index] = hr_core_init(&config, cluster_now(cluster, index), node->memory, node->bytes);
    assert_non_null(cluster->cores[index]);
    assert_int_equal(hr_core_load(cluster->cores[index], node->set, cluster_now(cluster, index)), HR_OK);
    if (node->disk != NULL) {
        restore(cluster, index);
    }
}

void cluster_crash(struct cluster *cluster, uint32_t index)
{
    struct node *node = &cluster->nodes[index];
    if (cluster->cores[index] == NULL) {
        return;
    }
    if (node->disk != NULL) {
        hr_store_memory_crash(node->store);
    }
    (void)munmap(node->memory, node->bytes);
    cluster->cores[index] = NULL;
}

/* --- the network --- */

static uint32_t receiver_of(const struct cluster *cluster, const struct hr_packet *packet)
{
    for (uint32_t i = 0; i < cluster->count; i++) {
        const struct node *node = &cluster->nodes[i];
        if (hr_span_equal(hr_span_of(packet->channel == HR_CHANNEL_PEER ? node->rpc : node->gossip), packet->address)) {
            return i;
        }
    }
    fail_msg("no node has the address %.*s", (int)packet->address.bytes, packet->address.at);
    return 0;
}

static bool is_reachable(const struct cluster *cluster, uint32_t from, uint32_t to)
{
    return cluster->cores[to] != NULL && !cluster->is_cut[cluster->nodes[from].region][cluster->nodes[to].region];
}

static void post(struct cluster *cluster, uint32_t from, const struct hr_packet *packet)
{
    uint32_t to = receiver_of(cluster, packet);
    cluster->sent[packet->kind]++;
    if (!is_reachable(cluster, from, to) || cluster->is_link_cut[from][to] || cluster->is_mute[from] ||
        cluster->is_deaf[to] || (cluster->loses_answers && packet->kind == HR_PEER_MESSAGE_ANSWER)) {
        return;
    }
    if (cluster->loses_clocks && packet->kind == HR_PEER_MESSAGE_CLOCK) {
        return;
    }
    if (cluster->misses_requests[to] &&
        (packet->kind == HR_PEER_MESSAGE_CALL || packet->kind == HR_PEER_MESSAGE_HOLD)) {
        return;
    }
    if (cluster->is_instant) {
        hr_core_receive(cluster->cores[to], packet->bytes, cluster_now(cluster, to));
        return;
    }
    hr_ns delay_ns = cluster->nodes[from].region == cluster->nodes[to].region
                         ? NEAR_NS + cluster->lag_ns
                         : FAR_NS + (hr_ns)hr_rng_below(&cluster->rng, FAR_JITTER_NS);
    delay_ns += cluster->far_lag_ns[cluster->nodes[from].region][cluster->nodes[to].region];
    char *data = malloc(packet->bytes.bytes);
    assert_non_null(data);
    memcpy(data, packet->bytes.at, packet->bytes.bytes);
    assert_true(cluster->packet_count < PACKETS_MAX);
    cluster->packets[cluster->packet_count++] =
        (struct packet){cluster->now.steady + delay_ns, from, to, cluster->nodes[to].boots, packet->bytes.bytes, data};
}

bool cluster_send_packets(struct cluster *cluster, uint32_t index)
{
    struct hr_packet packet;
    bool any = false;
    for (; hr_core_next_packet(cluster->cores[index], cluster_now(cluster, index), &packet); any = true) {
        if (packet.is_inside) {
            hr_core_receive_message(cluster->cores[packet.member], index, packet.kind, packet.bytes, cluster->now);
        } else {
            post(cluster, index, &packet);
        }
    }
    return any;
}

/* Delivers the packets that arrive until `end`, those that they cause included, and moves the time there. */
static void deliver(struct cluster *cluster, hr_ns end)
{
    for (size_t i = 0; i < cluster->packet_count;) {
        const struct packet packet = cluster->packets[i];
        if (packet.at > end) {
            i++;
            continue;
        }
        cluster->packet_count--;
        if (cluster->reorders) {
            cluster->packets[i] = cluster->packets[cluster->packet_count];
        } else {
            memmove(&cluster->packets[i], &cluster->packets[i + 1], (cluster->packet_count - i) * sizeof(packet));
        }
        cluster_set_time(cluster, cluster->reorders ? end : hr_max(packet.at, cluster->now.steady));
        if (is_reachable(cluster, packet.from, packet.to) && cluster->nodes[packet.to].boots == packet.boots) {
            hr_core_receive(cluster->cores[packet.to], (struct hr_span){packet.data, packet.bytes},
                            cluster_now(cluster, packet.to));
            (void)cluster_drain(cluster, packet.to);
        }
        free(packet.data);
    }
    cluster_set_time(cluster, end);
}

/* --- turns --- */

bool cluster_tick(struct cluster *cluster, uint32_t index)
{
    const struct hr_now now = cluster_now(cluster, index);
    if (hr_core_deadline(cluster->cores[index]) > now.steady) {
        return false;
    }
    hr_core_tick_region(cluster->cores[index], now);
    hr_core_tick(cluster->cores[index], now);
    return true;
}

void cluster_take_answers(struct cluster *cluster, uint32_t index, cluster_answer_handler *handler)
{
    struct hr_packer out = {.at = cluster->frame, .room = sizeof(cluster->frame)};
    struct hr_call call;
    for (; hr_core_next_answer(cluster->cores[index], cluster_now(cluster, index), &out, &call); out.wanted = 0) {
        handler(cluster, &call, hr_packer_bytes(&out));
    }
}

bool cluster_drain(struct cluster *cluster, uint32_t index)
{
    cluster_take_answers(cluster, index, cluster->on_answer);
    return cluster_send_packets(cluster, index);
}

bool cluster_finish_write(struct cluster *cluster, uint32_t index)
{
    struct node *node = &cluster->nodes[index];
    uint64_t ticket = node->ticket;
    if (ticket == 0 || cluster->now.steady < node->stored_at) {
        return false;
    }
    node->ticket = 0;
    if (node->disk != NULL) {
        hr_store_drain(node->store);
    }
    enum hr_err err = cluster->store_fails && hr_rng_chance(&cluster->rng, 1, 50) ? HR_E_IO : HR_OK;
    hr_core_persisted(cluster->cores[index], ticket, err, cluster_now(cluster, index));
    return true;
}

void cluster_start_write(struct cluster *cluster, uint32_t index)
{
    struct node *node = &cluster->nodes[index];
    uint64_t ticket;
    const struct hr_store_batch *batch =
        hr_core_next_batch(cluster->cores[index], cluster_now(cluster, index), false, &ticket);
    if (batch == NULL) {
        return;
    }
    assert_int_equal(node->ticket, 0); /* a core has one batch in flight at most */
    assert_int_equal(ticket >> HR_CORE_TICKET_BITS, 0);
    node->ticket = ticket;
    node->stored_at = cluster->now.steady + cluster->store_ns;
    if (node->disk != NULL) {
        assert_int_equal(hr_store_commit(node->store, ticket, batch), HR_OK);
    }
}

static void take_turn(struct cluster *cluster, uint32_t index)
{
    if (cluster_finish_write(cluster, index)) {
        (void)cluster_drain(cluster, index);
    }
    if (cluster->config.shard.sizes.saves) {
        cluster_start_write(cluster, index);
    }
    if (cluster_tick(cluster, index)) {
        (void)cluster_drain(cluster, index);
    }
}

void cluster_step(struct cluster *cluster)
{
    deliver(cluster, cluster->now.steady + HR_NS_PER_MS);
    for (uint32_t i = 0; i < cluster->count; i++) {
        struct node *node = &cluster->nodes[i];
        if (cluster->cores[i] == NULL && node->back_at != 0 && cluster->now.steady >= node->back_at) {
            node->back_at = 0;
            cluster_boot(cluster, i);
        }
        if (cluster->cores[i] != NULL) {
            take_turn(cluster, i);
        }
    }
}

void cluster_run(struct cluster *cluster, hr_ns ns)
{
    for (hr_ns end = cluster->now.steady + ns; cluster->now.steady < end;) {
        cluster_step(cluster);
    }
}

/* --- requests --- */

struct hr_span cluster_encode(const struct hr_params *params)
{
    static char bytes[HR_FRAME_BYTES_MAX];
    struct hr_packer encoded = {.at = bytes, .room = sizeof(bytes)};
    hr_params_encode(params, &encoded);
    return hr_packer_bytes(&encoded);
}

void cluster_serve(struct cluster *cluster, uint32_t index, const struct hr_call *call, cluster_answer_handler *handler)
{
    struct hr_packer out = {.at = cluster->frame, .room = sizeof(cluster->frame)};
    enum hr_served served = hr_core_serve(cluster->cores[index], call, cluster_now(cluster, index), &out);
    assert_int_not_equal(served, HR_SERVED_ELSEWHERE);
    if (served == HR_SERVED_ANSWERED) {
        handler(cluster, call, hr_packer_bytes(&out));
    } else {
        cluster->waited++;
    }
}

uint32_t cluster_ask(struct cluster *cluster, uint32_t index, enum hr_method method, struct hr_span params)
{
    uint32_t number = cluster->request_count++;
    assert_true(number < CLUSTER_REQUESTS_MAX);
    struct hr_call call = {.connection = 1, .msgid = number, .method = method, .params = params};
    if (number % 2 == 0) {
        hr_core_prepare(cluster->cores[index], &call, 1);
    }
    cluster_serve(cluster, index, &call, cluster->on_answer);
    return number;
}

static void log_result(struct request *request, enum hr_method method, struct hr_span result)
{
    static struct hr_response_decision decision;
    struct hr_unpacker in = {result};
    uint32_t count;
    if (method == HR_METHOD_CHECK || method == HR_METHOD_THROTTLE) {
        assert_int_equal(hr_unpack_decision(&in, &decision), HR_OK);
        const struct hr_response_row row = decision.row_count > 0 ? decision.rows[0] : (struct hr_response_row){0};
        request->allowed = decision.allowed;
        request->degraded = decision.degraded;
        request->remaining = row.remaining;
        request->reset_after_ms = row.reset_after_ms;
        request->lease = row.has_lease ? row.lease : (struct hr_id128){0};
    } else if (method == HR_METHOD_CHECK_MANY) {
        assert_int_equal(hr_unpack_array(&in, &count), HR_OK);
        for (uint32_t i = 0; i < count; i++) {
            assert_int_equal(hr_unpack_decision(&in, &decision), HR_OK);
            request->allowed_count += decision.allowed;
        }
    } else {
        struct hr_span name = method == HR_METHOD_RELEASE ? HR_SPAN("released") : HR_SPAN("refunded");
        assert_int_equal(hr_unpack_flag(result, name, &request->flag), HR_OK);
    }
}

static void log_answer(struct cluster *cluster, const struct hr_call *call, struct hr_span frame)
{
    struct hr_message message;
    struct hr_fault fault;
    assert_true(call->msgid < cluster->request_count && call->connection == 1);
    struct request *request = &cluster->requests[call->msgid];
    assert_int_equal(hr_message_decode(frame, &message), HR_OK);
    assert_int_equal(message.msgid, call->msgid);
    cluster->answer.wanted = frame.bytes;
    request->answers++;
    request->is_fault = hr_unpack_error(message.error, &fault);
    if (request->is_fault) {
        request->code = fault.code;
        (void)snprintf(request->fault, sizeof(request->fault), "%.*s", (int)fault.bytes, fault.text);
    } else {
        log_result(request, call->method, message.result);
    }
}

struct hr_message cluster_last_answer(const struct cluster *cluster)
{
    struct hr_message message;
    assert_int_equal(hr_message_decode(hr_packer_bytes(&cluster->answer), &message), HR_OK);
    return message;
}

/* --- the cluster --- */

void cluster_init(struct cluster *cluster, uint32_t count, struct hr_rng rng, int64_t start_s)
{
    assert_true(count <= CLUSTER_NODES_MAX);
    memset(cluster, 0, sizeof(*cluster));
    cluster->config = (struct hr_core_config){
        .shard = {.secret = {{1}},
                  .node = HR_SPAN("node"),
                  .region = HR_SPAN("eu"),
                  .flush_interval_ns = 100 * HR_NS_PER_MS,
                  .waiting_max = 16,
                  .replies_bytes = 4U << 20,
                  .replies_max = 256,
                  .hot_keys_max = 8,
                  .slice = {0, 1}},
        .secret = {{1}},
        .cluster = HR_SPAN("prod"),
        .self = {.weight = 1, .region = "eu"},
    };
    cluster->on_answer = log_answer;
    cluster->rng = rng;
    cluster->count = count;
    cluster->answer = (struct hr_packer){.at = cluster->frame, .room = sizeof(cluster->frame)};
    cluster->packets = malloc(PACKETS_MAX * sizeof(*cluster->packets));
    cluster->requests = calloc(CLUSTER_REQUESTS_MAX, sizeof(*cluster->requests));
    assert_true(cluster->packets != NULL && cluster->requests != NULL);
    cluster_set_time(cluster, start_s * HR_NS_PER_S);
    for (uint8_t i = 0; i < CLUSTER_NODES_MAX; i++) {
        struct node *node = &cluster->nodes[i];
        node->set = &cluster->set;
        (void)snprintf(node->name, sizeof(node->name), "eu-%d", i);
        (void)snprintf(node->gossip, sizeof(node->gossip), "tcp://10.0.0.%d:7401", i + 1);
        (void)snprintf(node->rpc, sizeof(node->rpc), "10.0.0.%d:7400", i + 1);
    }
}

void cluster_set_limits(struct cluster *cluster, const struct hr_limit *limits, uint32_t count)
{
    size_t bytes = hr_limit_set_bytes(limits, count);
    cluster->limits = malloc(count * sizeof(*limits));
    cluster->set_memory = malloc(bytes);
    assert_non_null(cluster->limits);
    assert_non_null(cluster->set_memory);
    memcpy(cluster->limits, limits, count * sizeof(*limits));
    assert_int_equal(hr_limit_set_build(&cluster->set, cluster->limits, count, cluster->set_memory, bytes), HR_OK);
}

void cluster_deinit(struct cluster *cluster)
{
    for (uint32_t i = 0; i < cluster->count; i++) {
        cluster_crash(cluster, i);
        if (cluster->nodes[i].disk != NULL) {
            hr_memory_disk_free(cluster->nodes[i].disk);
        }
    }
    for (size_t i = 0; i < cluster->packet_count; i++) {
        free(cluster->packets[i].data);
    }
    free(cluster->packets);
    free(cluster->requests);
    free(cluster->limits);
    free(cluster->set_memory);
}
