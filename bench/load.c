/* The load generator with a choice of codec (codec.h), so that servers of different protocols are asked for the
 * same keys, over as many connections, as deep, at the same cost to the client.
 *
 * usage: load SERVER[,SERVER]... CODEC REQUEST_FILE CONNECTIONS DEPTH KEYS MS RATE
 *             [TIMEOUT_MS [REQUEST_FILE KEYS PPM]...]
 *
 *   SERVER        HOST:PORT, or a port of 127.0.0.1. They get the connections in turn
 *   REQUEST_FILE  a request as it is sent; each k0000000000 in it becomes a key: k and ten digits, below KEYS, drawn
 *                 evenly. Several make it a batch: a request is then so many checks. A t0000000000 becomes the
 *                 key's tenant, one of 2,000, and an i0000000000 the request's number.
 *   MS            for how long; 0: each key once, in order, and nothing more
 *   RATE          requests a second; 0: as answers come. A request that has to wait counts its latency from when it was
 *                 due. What is due at one time goes to one connection, as far as DEPTH allows, and what is due next to
 *                 the next: as from clients that pipeline. The client does not sleep then.
 *   TIMEOUT_MS    counts what the answers say (struct tally), for a caller with this timeout. Requests then go to the
 *                 connections strictly in turn, every 5 ms; one whose connection is full or down is not sent.
 *   PPM           a further group of requests, which takes so many millionths of them from the first.
 *
 * Prints one line of JSON. Exit status: 0 done, 1 the server failed, 2 wrong usage. */
#include <arpa/inet.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/minmax.h"
#include "bench/codec.h"
#include "cli/load/loadgen_uv.h"
#include "node/text/json_stream.h"

#define INPUT_BYTES ((size_t)512 * 1024)
#define REQUEST_BYTES_MAX ((size_t)64 * 1024)
#define BATCH_MAX 1024
#define GROUPS_MAX 4
#define ARGUMENTS 9 /* without the optional ones */
#define TENANTS 2000
#define MILLION 1000000
#define NS_PER_MS UINT64_C(1000000)
#define NS_PER_S UINT64_C(1000000000)
#define SILENCE_NS (30 * NS_PER_S)
#define SEED UINT64_C(1)

struct request {
    size_t bytes;
    uint32_t key_count;
    uint32_t keys[BATCH_MAX]; /* where their digits are */
    uint32_t tenant, id;      /* the same; 0: it has none */
    char at[REQUEST_BYTES_MAX];
};

/* The codecs number requests in sequence; the generator names them by slot. */
struct connection {
    struct codec_stream stream;
    struct codec_answer answer;
    uint32_t sent;
    uint16_t slots[CODEC_FLIGHT_MAX]; /* by number: the slot plus 1; 0: not in flight */
};

struct tally {
    uint64_t due, sent;
    uint64_t in_time[CODEC_OUTCOME_COUNT]; /* answers that came within the timeout */
    uint64_t admitted_late;
    /* Decisions that are not degraded, within the timeout and after it. Those that come after the end of the load are
     * left out, so that these give a rate. */
    uint64_t exact, exact_late;
};

struct group {
    struct request request;
    struct hr_load_keys keys;
    uint64_t ppm;
    struct tally tally;
};

/* The `key` of a call is the index of its group. */
struct load {
    struct codec codec;
    struct hr_load_nodes nodes;
    struct group groups[GROUPS_MAX];
    uint32_t group_count;
    size_t request_bytes_max;
    struct hr_rng rng;
    uint64_t sent;
    uint64_t timeout_ns, end_ns; /* timeout_ns 0: answers are not judged */
    bool in_order;
    uint64_t keys_in_order; /* the next one, where they are not drawn */
};

static void write_key(char *digits, uint64_t key)
{
    for (int i = HR_LOAD_KEY_DIGITS - 1; i >= 0; i--, key /= 10) {
        digits[i] = (char)('0' + key % 10);
    }
}

static uint64_t next_key(struct load *load, struct group *group)
{
    return load->in_order ? load->keys_in_order++ % group->keys.count : hr_load_keys_next(&group->keys);
}

static uint64_t next_group(void *user, uint32_t node, uint64_t due_ns)
{
    struct load *load = user;
    uint64_t drawn = hr_rng_below(&load->rng, MILLION);
    uint32_t index = load->group_count - 1;
    (void)node;
    (void)due_ns;
    for (; index > 0 && drawn >= load->groups[index].ppm; index--) {
        drawn -= load->groups[index].ppm;
    }
    load->groups[index].tally.due++;
    return index;
}

static void count_answer(void *user, const struct hr_load_call *call, const struct hr_load_answer *answer,
                         uint64_t now_ns)
{
    struct load *load = user;
    struct tally *tally = &load->groups[call->key].tally;
    enum codec_outcome outcome = codec_outcome(&load->codec, answer->result);
    bool is_exact = (outcome == CODEC_ADMITTED || outcome == CODEC_DENIED) && now_ns <= load->end_ns;
    if (now_ns - call->due_ns <= load->timeout_ns) {
        tally->in_time[outcome]++;
        tally->exact += is_exact;
    } else {
        tally->admitted_late += outcome == CODEC_ADMITTED || outcome == CODEC_ADMITTED_DEGRADED;
        tally->exact_late += is_exact;
    }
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
    struct group *group = &load->groups[call->key];
    const struct request *request = &group->request;
    memcpy(ret_bytes, request->at, request->bytes);
    if (*slot != 0 || !codec_number(&connection->stream, ret_bytes, connection->sent)) {
        return 0;
    }
    uint64_t key = 0;
    for (uint32_t i = 0; i < request->key_count; i++) {
        key = next_key(load, group);
        write_key(ret_bytes + request->keys[i], key);
    }
    if (request->tenant != 0) {
        write_key(ret_bytes + request->tenant, key % TENANTS);
    }
    if (request->id != 0) {
        write_key(ret_bytes + request->id, load->sent);
    }
    *slot = (uint16_t)(call->slot + 1);
    connection->sent++;
    load->sent++;
    group->tally.sent++;
    return request->bytes;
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
        answer->result = (struct hr_span){arrived.at, answer->consumed}; /* all of it, for count_answer */
        answer->slot = (uint64_t)*slot - 1;
        *slot = 0;
    }
    return HR_LOAD_READ_DONE;
}

/* Where the digits of a placeholder begin; 0: the request has none. */
static uint32_t find_digits(const struct request *request, const char *placeholder)
{
    const char *at = memmem(request->at, request->bytes, placeholder, strlen(placeholder));
    return at != NULL ? (uint32_t)(at + 1 - request->at) : 0;
}

static bool read_request(struct request *request, const char *path)
{
    static const char key[] = "k0000000000";
    FILE *file = fopen(path, "rb");
    if (file == NULL) {
        return false;
    }
    request->bytes = fread(request->at, 1, sizeof(request->at), file);
    (void)fclose(file); /* it was only read */
    const char *at = request->at, *end = at + request->bytes;
    request->tenant = find_digits(request, "t0000000000");
    request->id = find_digits(request, "i0000000000");
    while (request->key_count < BATCH_MAX && (at = memmem(at, (size_t)(end - at), key, strlen(key))) != NULL) {
        request->keys[request->key_count++] = (uint32_t)(at + 1 - request->at);
        at += strlen(key);
    }
    return request->bytes > 0 && request->bytes < sizeof(request->at) && request->key_count > 0;
}

static void put_tally(struct hr_json *json, const struct tally *tally)
{
    static const char *const names[CODEC_OUTCOME_COUNT] = {"admitted",        "denied",  "admitted_degraded",
                                                           "denied_degraded", "refused", "failed"};
    hr_json_begin_object(json);
    hr_json_whole(json, "due", tally->due);
    hr_json_whole(json, "sent", tally->sent);
    hr_json_whole(json, "exact", tally->exact);
    hr_json_whole(json, "exact_late", tally->exact_late);
    hr_json_whole(json, "admitted_late", tally->admitted_late);
    for (int i = 0; i < CODEC_OUTCOME_COUNT; i++) {
        hr_json_whole(json, names[i], tally->in_time[i]);
    }
    hr_json_end_object(json);
}

static void print_result(const struct load *load, const struct hr_load_result *result)
{
    uint64_t elapsed_ns = result->elapsed_ns, batch = load->groups[0].request.key_count;
    uint64_t checks = (result->latency.count - result->errors) * batch; /* an error decides nothing */
    struct hr_json json = hr_json_stream(stdout);
    json.is_spaced = true;
    hr_json_begin_object(&json);
    hr_json_whole(&json, "checks", checks);
    hr_json_real(&json, "per_second", (double)checks * 1e9 / (double)(elapsed_ns > 0 ? elapsed_ns : 1), 0);
    hr_json_whole(&json, "errors", result->errors);
    hr_json_whole(&json, "unsent", result->unsent);
    hr_json_begin_object_at(&json, "latency_us");
    hr_json_whole(&json, "p50", hr_load_quantile_us(result, 500));
    hr_json_whole(&json, "p99", hr_load_quantile_us(result, 990));
    hr_json_whole(&json, "p99_9", hr_load_quantile_us(result, 999));
    hr_json_whole(&json, "max", hr_load_quantile_us(result, 1000));
    hr_json_end_object(&json);
    hr_json_begin_array_at(&json, "groups");
    for (uint32_t i = 0; load->timeout_ns > 0 && i < load->group_count; i++) {
        put_tally(&json, &load->groups[i].tally);
    }
    hr_json_end_array(&json);
    hr_json_end_object(&json);
    hr_json_end_line(&json);
}

static bool read_number(const char *text, uint64_t least, uint64_t most, uint64_t *ret_number)
{
    char *end;
    *ret_number = strtoull(text, &end, 10);
    return end != text && *end == '\0' && *ret_number >= least && *ret_number <= most;
}

static bool read_servers(char *text, struct hr_load_nodes *nodes)
{
    while (text != NULL) {
        char *port_text = strsep(&text, ",");
        const char *host = strchr(port_text, ':') != NULL ? strsep(&port_text, ":") : "127.0.0.1";
        struct in_addr address;
        uint64_t port;
        if (nodes->count == HR_LOAD_NODES_MAX || inet_pton(AF_INET, host, &address) != 1 ||
            !read_number(port_text, 1, UINT16_MAX, &port)) {
            return false;
        }
        hr_load_nodes_add(nodes, HR_SPAN(""), host, (uint16_t)port);
    }
    return true;
}

static bool add_group(struct load *load, const char *codec, const char *path, const char *keys_text)
{
    struct group *group = &load->groups[load->group_count++];
    uint64_t keys;
    if (!read_number(keys_text, 1, HR_LOAD_KEYS_MAX, &keys)) {
        return false;
    }
    if (!read_request(&group->request, path) ||
        !codec_init(&load->codec, codec, (struct hr_span){group->request.at, group->request.bytes})) {
        (void)fprintf(stderr, "load: %s holds no request in %s\n", path, codec);
        return false;
    }
    hr_load_keys_init(&group->keys, keys, 0, SEED);
    load->request_bytes_max = hr_max(load->request_bytes_max, group->request.bytes);
    return true;
}

/* The arguments from TIMEOUT_MS on. */
static bool read_judging(struct load *load, const char *codec, int count, char **arguments)
{
    uint64_t timeout_ms;
    if (count % 3 != 1 || count / 3 >= GROUPS_MAX || load->codec.kind == CODEC_FIXED ||
        load->codec.kind == CODEC_GRPC || !read_number(arguments[0], 1, SILENCE_NS / NS_PER_MS, &timeout_ms)) {
        return false;
    }
    load->timeout_ns = timeout_ms * NS_PER_MS;
    for (int i = 1; i < count; i += 3) {
        if (!read_number(arguments[i + 2], 0, MILLION, &load->groups[load->group_count].ppm) ||
            !add_group(load, codec, arguments[i], arguments[i + 1])) {
            return false;
        }
    }
    return true;
}

static int run(struct load *load, const struct hr_load_plan *plan)
{
    struct hr_load_result result;
    struct hr_problem problem;
    (void)signal(SIGPIPE, SIG_IGN);
    struct hr_load *generator = hr_load_open(plan, &problem);
    load->end_ns = generator != NULL ? hr_load_start_ns(generator) + plan->duration_ns : 0;
    bool is_done = generator != NULL && hr_load_run(generator, &result, &problem);
    hr_load_close(generator);
    if (!is_done) {
        (void)hr_cmd_fail(&problem);
        return 1;
    }
    print_result(load, &result);
    return 0;
}

int main(int argc, char **argv)
{
    static struct load load = {.rng = {SEED + 1}};
    const bool is_judging = argc > ARGUMENTS;
    uint64_t connections, depth, ms, rate;
    if (argc < ARGUMENTS || !read_servers(argv[1], &load.nodes) || !add_group(&load, argv[2], argv[3], argv[6]) ||
        !read_number(argv[4], 1, HR_LOAD_CONNECTIONS_MAX, &connections) ||
        !read_number(argv[5], 1, CODEC_FLIGHT_MAX, &depth) || !read_number(argv[7], 0, 86400000, &ms) ||
        !read_number(argv[8], 0, NS_PER_S, &rate) || (ms == 0 && (rate > 0 || is_judging)) ||
        (is_judging && !read_judging(&load, argv[2], argc - ARGUMENTS, argv + ARGUMENTS))) {
        (void)fprintf(stderr, "usage: load SERVER[,SERVER]... CODEC REQUEST_FILE CONNECTIONS DEPTH KEYS MS RATE "
                              "[TIMEOUT_MS [REQUEST_FILE KEYS PPM]...]\n");
        return 2;
    }
    const uint64_t keys = load.groups[0].keys.count, batch = load.groups[0].request.key_count;
    load.in_order = ms == 0;
    const struct hr_load_workload judging = {&load, next_group, count_answer, NULL};
    const struct hr_load_plan plan = {
        .nodes = &load.nodes,
        .codec = {&load, sizeof(struct connection), load.request_bytes_max, INPUT_BYTES, open_connection, write_request,
                  read_answer},
        .workload = is_judging ? judging : (struct hr_load_workload){0},
        .pacing = is_judging ? HR_LOAD_STEADY : HR_LOAD_BURSTS,
        .connections = (uint32_t)connections,
        .pipeline = (uint32_t)depth,
        .requests = ms > 0 ? UINT64_MAX : (keys + batch - 1) / batch,
        .duration_ns = ms > 0 ? ms * NS_PER_MS : UINT64_MAX,
        .per_second = rate,
        .timeout_ns = SILENCE_NS,
    };
    return run(&load, &plan);
}
