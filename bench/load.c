/* The load generator with a choice of codec (codec.h), so that servers of different protocols are asked for the
 * same keys, over as many connections, as deep, at the same cost to the client.
 *
 * usage: load PORT[,PORT] CODEC REQUEST_FILE CONNECTIONS DEPTH KEYS MS RATE
 *
 *   PORT          of two, each gets every other connection
 *   REQUEST_FILE  a request as it is sent; each k0000000000 in it becomes a key: k and ten digits, below KEYS, drawn
 *                 evenly. Several make it a batch: a request is then so many checks. A t0000000000 becomes the
 *                 key's tenant, one of 2,000.
 *   MS            for how long; 0: each key once, in order, and nothing more
 *   RATE          requests a second; 0: as answers come. A request that has to wait counts its latency from when it was
 *                 due. What is due at one time goes to one connection, as far as DEPTH allows, and what is due next to
 *                 the next: as from clients that pipeline. The client does not sleep then.
 *
 * Prints one line of JSON. Exit status: 0 done, 1 the server failed, 2 wrong usage. */
#include <inttypes.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "bench/codec.h"
#include "cli/load/loadgen_uv.h"

#define INPUT_BYTES ((size_t)512 * 1024)
#define REQUEST_BYTES_MAX ((size_t)64 * 1024)
#define BATCH_MAX 1024
#define TENANTS 2000
#define NS_PER_S UINT64_C(1000000000)
#define SILENCE_NS (30 * NS_PER_S)
#define SEED UINT64_C(1)

struct request {
    size_t bytes;
    uint32_t key_count;
    uint32_t keys[BATCH_MAX]; /* where their digits are */
    uint32_t tenant;          /* the same; 0: it has none */
    char at[REQUEST_BYTES_MAX];
};

/* The codecs number requests in sequence; the generator names them by slot. */
struct connection {
    struct codec_stream stream;
    struct codec_answer answer;
    uint32_t sent;
    uint16_t slots[CODEC_FLIGHT_MAX]; /* by number: the slot plus 1; 0: not in flight */
};

struct load {
    struct codec codec;
    struct request request;
    struct hr_load_nodes nodes;
    struct hr_load_keys keys;
    bool in_order;
    uint64_t keys_in_order; /* the next one, where they are not drawn */
};

static void write_key(char *digits, uint64_t key)
{
    for (int i = HR_LOAD_KEY_DIGITS - 1; i >= 0; i--, key /= 10) {
        digits[i] = (char)('0' + key % 10);
    }
}

static uint64_t next_key(struct load *load)
{
    return load->in_order ? load->keys_in_order++ % load->keys.count : hr_load_keys_next(&load->keys);
}

static struct hr_span open_connection(void *user, void *state)
{
    const struct load *load = user;
    struct connection *connection = memset(state, 0, sizeof(*connection));
    codec_stream_init(&connection->stream, &load->codec);
    return codec_hello(&load->codec);
}

static size_t write_request(void *user, void *state, const struct hr_load_call *call, char *ret_bytes)
{
    struct load *load = user;
    struct connection *connection = state;
    uint16_t *slot = &connection->slots[connection->sent % CODEC_FLIGHT_MAX];
    memcpy(ret_bytes, load->request.at, load->request.bytes);
    if (*slot != 0 || !codec_number(&connection->stream, ret_bytes, connection->sent)) {
        return 0;
    }
    uint64_t key = 0;
    for (uint32_t i = 0; i < load->request.key_count; i++) {
        key = next_key(load);
        write_key(ret_bytes + load->request.keys[i], key);
    }
    if (load->request.tenant != 0) {
        write_key(ret_bytes + load->request.tenant, key % TENANTS);
    }
    *slot = (uint16_t)(call->slot + 1);
    connection->sent++;
    return load->request.bytes;
}

static enum hr_load_read read_answer(void *state, struct hr_span arrived, struct hr_load_answer *answer)
{
    struct connection *connection = state;
    struct codec_answer *decoded = &connection->answer;
    enum codec_took took = codec_take(&connection->stream, arrived, &answer->consumed, decoded);
    if (took != CODEC_TOOK) {
        return took == CODEC_MORE ? HR_LOAD_READ_MORE : HR_LOAD_READ_BROKEN;
    }
    answer->reply = (struct hr_span){(const char *)decoded->reply, decoded->reply_bytes};
    if (decoded->is_answer) {
        uint16_t *slot = &connection->slots[decoded->number % CODEC_FLIGHT_MAX];
        answer->is_answer = true;
        answer->is_error = decoded->is_error;
        answer->slot = (uint64_t)*slot - 1;
        *slot = 0;
    }
    return HR_LOAD_READ_DONE;
}

static bool read_request(struct request *request, const char *path)
{
    static const char key[] = "k0000000000", tenant[] = "t0000000000";
    FILE *file = fopen(path, "rb");
    if (file == NULL) {
        return false;
    }
    request->bytes = fread(request->at, 1, sizeof(request->at), file);
    (void)fclose(file); /* it was only read */
    const char *at = request->at, *end = at + request->bytes;
    const char *tenant_at = memmem(at, request->bytes, tenant, strlen(tenant));
    request->tenant = tenant_at != NULL ? (uint32_t)(tenant_at + 1 - at) : 0;
    while (request->key_count < BATCH_MAX && (at = memmem(at, (size_t)(end - at), key, strlen(key))) != NULL) {
        request->keys[request->key_count++] = (uint32_t)(at + 1 - request->at);
        at += strlen(key);
    }
    return request->bytes > 0 && request->bytes < sizeof(request->at) && request->key_count > 0;
}

static void print_result(const struct hr_load_result *result, uint32_t batch)
{
    uint64_t elapsed_ns = result->elapsed_ns;
    uint64_t checks = (result->latency.count - result->errors) * batch; /* an error decides nothing */
    (void)printf("{\"checks\": %" PRIu64 ", \"per_second\": %.0f, \"errors\": %" PRIu64 ", \"unsent\": %" PRIu64
                 ", \"latency_us\": {\"p50\": %" PRIu64 ", \"p99\": %" PRIu64 ", \"p99_9\": %" PRIu64
                 ", \"max\": %" PRIu64 "}}\n",
                 checks, (double)checks * 1e9 / (double)(elapsed_ns > 0 ? elapsed_ns : 1), result->errors,
                 result->unsent, hr_load_quantile_us(result, 500), hr_load_quantile_us(result, 990),
                 hr_load_quantile_us(result, 999), hr_load_quantile_us(result, 1000));
}

static bool read_number(const char *text, uint64_t least, uint64_t most, uint64_t *ret_number)
{
    char *end;
    *ret_number = strtoull(text, &end, 10);
    return end != text && *end == '\0' && *ret_number >= least && *ret_number <= most;
}

static bool read_ports(char *text, uint64_t ret_ports[2])
{
    const char *first = strsep(&text, ",");
    return read_number(first, 1, UINT16_MAX, &ret_ports[0]) &&
           read_number(text != NULL ? text : first, 1, UINT16_MAX, &ret_ports[1]);
}

static int run(const struct hr_load_plan *plan, uint32_t batch)
{
    struct hr_load_result result;
    struct hr_problem problem;
    (void)signal(SIGPIPE, SIG_IGN);
    struct hr_load *generator = hr_load_open(plan, &problem);
    bool is_done = generator != NULL && hr_load_run(generator, &result, &problem);
    hr_load_close(generator);
    if (!is_done) {
        (void)hr_cmd_fail(&problem);
        return 1;
    }
    print_result(&result, batch);
    return 0;
}

int main(int argc, char **argv)
{
    static struct load load;
    uint64_t ports[2], connections, depth, keys, ms, rate;
    if (argc != 9 || !read_ports(argv[1], ports) || !read_number(argv[4], 1, HR_LOAD_CONNECTIONS_MAX, &connections) ||
        !read_number(argv[5], 1, CODEC_FLIGHT_MAX, &depth) || !read_number(argv[6], 1, HR_LOAD_KEYS_MAX, &keys) ||
        !read_number(argv[7], 0, 86400000, &ms) || !read_number(argv[8], 0, NS_PER_S, &rate) || (ms == 0 && rate > 0)) {
        (void)fprintf(stderr, "usage: load PORT[,PORT] CODEC REQUEST_FILE CONNECTIONS DEPTH KEYS MS RATE\n");
        return 2;
    }
    if (!read_request(&load.request, argv[3]) ||
        !codec_init(&load.codec, argv[2], (struct hr_span){load.request.at, load.request.bytes})) {
        (void)fprintf(stderr, "load: %s holds no request in %s\n", argv[3], argv[2]);
        return 2;
    }
    hr_load_keys_init(&load.keys, keys, 0, SEED);
    load.in_order = ms == 0;
    for (uint32_t i = 0; i < 2; i++) {
        hr_load_nodes_add(&load.nodes, HR_SPAN(""), "127.0.0.1", (uint16_t)ports[i]);
    }
    const struct hr_load_plan plan = {
        .nodes = &load.nodes,
        .codec = {&load, sizeof(struct connection), load.request.bytes, INPUT_BYTES, open_connection, write_request,
                  read_answer},
        .pacing = HR_LOAD_BURSTS,
        .connections = (uint32_t)connections,
        .pipeline = (uint32_t)depth,
        .requests = ms > 0 ? UINT64_MAX : (keys + load.request.key_count - 1) / load.request.key_count,
        .duration_ns = ms > 0 ? ms * (NS_PER_S / 1000) : UINT64_MAX,
        .per_second = rate,
        .timeout_ns = SILENCE_NS,
    };
    return run(&plan, load.request.key_count);
}
