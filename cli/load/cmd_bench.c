#include <inttypes.h>
#include <math.h>
#include <stdio.h>
#include <stdlib.h>

#include "base/units.h"
#include "cli/client/client.h"
#include "cli/commands.h"
#include "cli/load/loadgen_uv.h"
#include "node/text/json_stream.h"
#include "rpc/api/message.h"
#include "rpc/api/response.h"

#define SECONDS_MAX 86400
#define REQUESTS_MAX UINT64_C(1000000000000)
#define RATE_MAX UINT64_C(1000000000)
#define DRAWS_MAX 64     /* of a key, until one suits the node */
#define SEED UINT64_C(1) /* each run asks for the same keys */

static const struct hr_help help = {
    .before = "usage: headroom bench [OPTION...]\n"
              "\n"
              "Sends checks to a node from one thread, and prints throughput and latency.\n",
    .after = "Latencies are in microseconds; a quantile is at most an eighth too high.\n"
             "\n"
             "Exit status: 0 done, 2 wrong usage or a wrong file, 3 the node did not answer.\n",
};

struct options {
    struct hr_ask ask;
    uint64_t connections, pipeline, requests, seconds, rate, keys;
    double skew;
    bool spread, route;
    const char *file;
    struct hr_input_format format;
    const char *detail_option; /* NULL: --detail was not given */
    struct hr_load_check check;
};

static bool parse_skew(const char *text, void *to)
{
    double *skew = to;
    char *end = NULL;
    *skew = strtod(text, &end);
    return end != text && *end == '\0' && isfinite(*skew) && *skew >= 0.0 && *skew <= HR_LOAD_SKEW_MAX;
}

static bool parse_detail(const char *text, void *to)
{
    bool *is_on = to;
    *is_on = strcmp(text, "on") == 0;
    return *is_on || strcmp(text, "off") == 0;
}

static bool parse_attribute(const char *text, void *to)
{
    struct hr_span *name = to;
    *name = hr_span_of(text);
    return hr_attribute_name_is_valid(*name);
}

/* Returns an exit status. */
static int parse(int argc, char **argv, struct options *options)
{
    const char *shaping = NULL; /* an option that only applies to generated requests */
    const struct hr_option table[] = {
        {"file", "FILE",
         "send the checks of this file in a cycle, to measure your own policy; - is standard input. Their times and "
         "ids are ignored. They are charged like any other, so do not use nodes that serve customers",
         .text = &options->file},
        {"format", "F", "of the file: jsonl (default), or combined for an access log", .parse = hr_input_format_parse,
         .to = &options->format, .must = "be jsonl or combined"},
        HR_INPUT_IP_FIELD_OPTION(&options->format),
        {"connections", "N", "connections (default 50)", .number = &options->connections, .min = 1,
         .max = HR_LOAD_CONNECTIONS_MAX},
        {"pipeline", "D", "requests in flight on each of them (default 1)", .number = &options->pipeline, .min = 1,
         .max = HR_LOAD_PIPELINE_MAX},
        /* --profile would make this abbreviation ambiguous. */
        {"p", "D", "", .number = &options->pipeline, .min = 1, .max = HR_LOAD_PIPELINE_MAX},
        {"requests", "N", "stop after N requests", .number = &options->requests, .min = 1, .max = REQUESTS_MAX},
        {"seconds", "S", "stop after S seconds (default 5)", .number = &options->seconds, .min = 1, .max = SECONDS_MAX},
        {"rate", "R",
         "send R requests a second, open loop (default: closed loop). Latency counts from when a request was due; "
         "requests that are still queued at the end are reported as unsent",
         .number = &options->rate, .min = 1, .max = RATE_MAX},
        {"keys", "N", "number of distinct keys (default 1000000)", .number = &options->keys, .min = 1,
         .max = HR_LOAD_KEYS_MAX, .given = &shaping},
        {"skew", "S", "Zipf exponent of the keys, such as 0.99 (default 0: uniform)", .parse = parse_skew,
         .to = &options->skew, .must = "be a number from 0 to " HR_LITERAL(HR_LOAD_SKEW_MAX), .given = &shaping},
        {"attribute", "NAME", "the attribute that holds the key (default api_key)", .parse = parse_attribute,
         .to = &options->check.attribute, .must = "be 1 to 64 of a-z, 0-9, _ . -", .given = &shaping},
        {"cost", "N", "what each request costs (default 1)", .number = &options->check.cost, .max = HR_COST_MAX,
         .given = &shaping},
        {"spread", NULL, "spread the connections over all nodes of the node's region", .flag = &options->spread},
        {"route", NULL,
         "like --spread, but send each key to its owner, as learned from the answers (at most 16777216 keys)",
         .flag = &options->route, .given = &shaping},
        {"detail", "on|off", "ask for the numbers of each limit touched (default off; with --file, on)",
         .parse = parse_detail, .to = &options->check.detail, .must = "be on or off", .given = &options->detail_option},
        {0},
    };
    const struct hr_operands operands = hr_ask_parse(argc, argv, &help, table, &options->ask);
    if (operands.count > 0) {
        return hr_cmd_usage("bench takes no argument, not %s; a file of requests goes after --file", operands.at[0]);
    }
    if (options->requests > 0 && options->seconds > 0) {
        return hr_cmd_usage("either --requests or --seconds");
    }
    if (options->file != NULL && shaping != NULL) {
        return hr_cmd_usage("either --file or --keys, --skew, --attribute, --cost and --route");
    }
    if (options->route && options->keys > HR_LOAD_ROUTED_KEYS_MAX) {
        return hr_cmd_usage("--route takes at most 16777216 --keys");
    }
    return HR_EXIT_DONE;
}

static void print_result(const struct hr_load_result *result, uint32_t node_count)
{
    (void)printf("%" PRIu64 " answers in %.3f s: %" PRIu64 " a second\n", result->latency.count,
                 (double)result->elapsed_ns / 1e9, hr_load_per_second(result));
    (void)printf("allowed %" PRIu64 ", denied %" PRIu64 ", errors %" PRIu64 ", unsent %" PRIu64 "\n", result->allowed,
                 result->denied, result->errors, result->unsent);
    if (result->degraded > 0) {
        (void)printf("degraded, because an owner did not answer in time: %" PRIu64 "\n", result->degraded);
    }
    if (node_count > 1) {
        (void)printf("of %" PRIu32 " nodes; forwarded to another node: %" PRIu64 "\n", node_count, result->elsewhere);
    }
    (void)printf("latency in us: p50 %" PRIu64 ", p90 %" PRIu64 ", p99 %" PRIu64 ", p99.9 %" PRIu64 ", max %" PRIu64
                 "\n",
                 hr_load_quantile_us(result, 500), hr_load_quantile_us(result, 900), hr_load_quantile_us(result, 990),
                 hr_load_quantile_us(result, 999), hr_load_quantile_us(result, 1000));
}

static void print_result_json(const struct hr_load_result *result)
{
    struct hr_json json = hr_json_stream(stdout);
    hr_json_begin_object(&json);
    hr_json_whole(&json, "requests", result->latency.count);
    hr_json_real(&json, "seconds", (double)result->elapsed_ns / 1e9, 6);
    hr_json_whole(&json, "requests_per_second", hr_load_per_second(result));
    hr_json_whole(&json, "allowed", result->allowed);
    hr_json_whole(&json, "denied", result->denied);
    hr_json_whole(&json, "errors", result->errors);
    hr_json_whole(&json, "unsent", result->unsent);
    hr_json_whole(&json, "elsewhere", result->elsewhere);
    hr_json_whole(&json, "degraded", result->degraded);
    hr_json_begin_object_at(&json, "latency_us");
    hr_json_whole(&json, "p50", hr_load_quantile_us(result, 500));
    hr_json_whole(&json, "p90", hr_load_quantile_us(result, 900));
    hr_json_whole(&json, "p99", hr_load_quantile_us(result, 990));
    hr_json_whole(&json, "p99_9", hr_load_quantile_us(result, 999));
    hr_json_whole(&json, "max", hr_load_quantile_us(result, 1000));
    hr_json_end_object(&json);
    hr_json_end_object(&json);
    hr_json_end_line(&json);
}

static struct hr_load_plan plan_of(const struct options *options)
{
    return (struct hr_load_plan){
        .connections = (uint32_t)options->connections,
        .pipeline = (uint32_t)options->pipeline,
        .requests = options->requests > 0 ? options->requests : UINT64_MAX,
        .duration_ns = options->requests > 0 ? UINT64_MAX : options->seconds * (uint64_t)HR_NS_PER_S,
        .per_second = options->rate,
        .timeout_ns = (uint64_t)options->ask.timeout_ms * (uint64_t)HR_NS_PER_MS,
    };
}

struct workload {
    struct hr_load_nodes nodes;
    struct hr_load_keys keys;
    struct hr_load_owners owners; /* only with --route */
    struct hr_load_file file;     /* only with --file */
    uint64_t elsewhere, degraded;
    struct hr_problem first_error; /* empty: none */
};

/* With --route, a key that the node owns or whose owner is unknown. The draws are bounded: it may own none. */
static uint64_t next_key(void *user, uint32_t node, uint64_t due_ns)
{
    struct workload *workload = user;
    const struct hr_load_owners *owners = &workload->owners;
    uint64_t key = hr_load_keys_next(&workload->keys);
    (void)due_ns;
    for (uint32_t i = 0; owners->of != NULL && i < DRAWS_MAX && !hr_load_owners_suits(owners, key, node); i++) {
        key = hr_load_keys_next(&workload->keys);
    }
    return key;
}

static void note_error(struct workload *workload, const struct hr_load_answer *answer)
{
    struct hr_unpacker error = {answer->error};
    struct hr_span text;
    if (answer->is_error && workload->first_error.what[0] == '\0' && hr_unpack_text(&error, &text) == HR_OK) {
        hr_problem_what(&workload->first_error, "the first error was %.*s", (int)text.bytes, text.at);
    }
}

static void note_answer(void *user, const struct hr_load_call *call, const struct hr_load_answer *answer,
                        uint64_t now_ns)
{
    struct workload *workload = user;
    struct hr_span name;
    bool is_degraded = false;
    (void)now_ns;
    note_error(workload, answer);
    workload->degraded += hr_unpack_flag(answer->result, HR_SPAN("degraded"), &is_degraded) == HR_OK && is_degraded;
    if (workload->nodes.count < 2 || hr_unpack_word(answer->result, HR_SPAN("node"), &name) != HR_OK) {
        return;
    }
    uint32_t node = hr_load_nodes_find(&workload->nodes, name);
    workload->elsewhere += node != call->node;
    if (workload->owners.of != NULL && node != HR_LOAD_NO_NODE) {
        hr_load_owners_learn(&workload->owners, call->key, node);
    }
}

/* `auth` as a notification. The node has accepted the token before, so it fits. */
static struct hr_span pack_login(struct hr_span token, struct hr_packer *out)
{
    const struct hr_params params = {.present = HR_PARAM_BIT(HR_PARAM_TOKEN), .token = token};
    if (token.bytes > 0) {
        hr_pack_array(out, 3);
        hr_pack_whole(out, HR_MESSAGE_NOTIFICATION);
        hr_pack_text(out, hr_method_name(HR_METHOD_AUTH));
        hr_pack_array(out, 1);
        hr_params_encode(&params, out);
    }
    return hr_packer_fits(out) ? hr_packer_bytes(out) : HR_SPAN("");
}

static int run(const struct options *options, struct workload *workload, const struct hr_tls_context *tls)
{
    char login_bytes[HR_TOKEN_BYTES_MAX + 32];
    struct hr_packer login = {.at = login_bytes, .room = sizeof(login_bytes)};
    struct hr_load_plan plan = plan_of(options);
    struct hr_load_request request = {.bytes = 0};
    struct hr_load_result result;
    struct hr_problem problem;
    if (hr_load_request_init(&request, &options->check) != HR_OK) {
        return HR_EXIT_INVALID; /* the name was valid */
    }
    plan.nodes = &workload->nodes;
    plan.tls = tls;
    plan.login = pack_login(hr_credentials_token(&options->ask.credentials), &login);
    plan.codec = options->file != NULL ? hr_load_codec_file(&workload->file) : hr_load_codec_rpc(&request);
    plan.workload = (struct hr_load_workload){workload, next_key, note_answer, NULL};
    struct hr_load *load = hr_load_open(&plan, &problem);
    bool is_done = load != NULL && hr_load_run(load, &result, &problem);
    hr_load_close(load);
    if (!is_done) {
        (void)hr_cmd_fail(&problem);
        return HR_EXIT_UNREACHABLE;
    }
    result.elsewhere = workload->elsewhere;
    result.degraded = workload->degraded;
    if (options->ask.json) {
        print_result_json(&result);
    } else {
        print_result(&result, plan.nodes->count);
    }
    if (!options->ask.json && workload->first_error.what[0] != '\0') {
        (void)hr_cmd_fail(&workload->first_error); /* prints it; the exit status stays */
    }
    return HR_EXIT_DONE;
}

static int bench(const struct options *options, struct workload *workload)
{
    bool is_region = options->spread || options->route;
    int status = is_region ? hr_load_nodes_region(&options->ask, &workload->nodes)
                           : hr_load_nodes_one(&options->ask, &workload->nodes);
    if (status != HR_EXIT_DONE) {
        return status;
    }
    if (options->route && hr_load_owners_init(&workload->owners, options->keys) != HR_OK) {
        return hr_cmd_usage("no memory for so many keys");
    }
    hr_load_keys_init(&workload->keys, options->keys, options->skew, SEED);
    struct hr_tls_context *tls = NULL;
    status = hr_credentials_tls(&options->ask.credentials, &tls);
    if (status == HR_EXIT_DONE) {
        status = run(options, workload, tls);
    }
    hr_tls_context_free(tls);
    hr_load_owners_free(&workload->owners);
    return status;
}

static void print_warnings(const struct hr_input *input, const struct hr_load_file *file)
{
    struct hr_problem warnings[HR_INPUT_WARNINGS_MAX];
    uint32_t count = hr_input_warnings(input, warnings);
    for (uint32_t i = 0; i < count; i++) {
        (void)hr_cmd_fail(&warnings[i]); /* prints it; the exit status stays */
    }
    if (file->other_count > 0) {
        (void)fprintf(stderr, "headroom: lines that are not checks are left out: %" PRIu64 "\n", file->other_count);
    }
}

static int read_file(const struct options *options, struct hr_load_file *file)
{
    struct hr_problem problem;
    const char *path = strcmp(options->file, "-") != 0 ? options->file : NULL;
    struct hr_input *input = hr_input_open(path, options->format, &problem);
    if (input == NULL) {
        return hr_cmd_fail(&problem);
    }
    hr_input_make_time_optional(input, HR_OP_CHECK);
    bool is_read = hr_load_file_read(file, input, options->check.detail || options->detail_option == NULL, &problem);
    if (is_read && file->count == 0) {
        (void)hr_problem_set(&problem, options->file, "it has no checks");
        is_read = false;
    }
    if (is_read) {
        print_warnings(input, file);
    }
    hr_input_close(input);
    return is_read ? HR_EXIT_DONE : hr_cmd_fail(&problem);
}

int hr_cmd_bench(int argc, char **argv)
{
    struct options options = {
        .connections = 50,
        .pipeline = 1,
        .keys = 1000000,
        .check = {.attribute = HR_SPAN("api_key"), .cost = 1},
    };
    int status = parse(argc, argv, &options);
    if (status != HR_EXIT_DONE) {
        return status;
    }
    if (options.requests == 0 && options.seconds == 0) {
        options.seconds = 5;
    }
    static struct workload workload;
    status = options.file != NULL ? read_file(&options, &workload.file) : HR_EXIT_DONE;
    if (status == HR_EXIT_DONE) {
        status = bench(&options, &workload);
    }
    hr_load_file_free(&workload.file);
    return status;
}
