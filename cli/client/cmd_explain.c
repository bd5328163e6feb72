#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "cli/client/client.h"
#include "cli/commands.h"
#include "node/admin/explain/explain.h"
#include "node/config/limits/limits_yaml.h"
#include "node/text/json_stream.h"
#include "node/text/value_text.h"
#include "rpc/msgpack/pairs.h"

static const struct hr_help help = {
    .before = "usage: headroom explain ATTRIBUTE... [--limits FILE] [OPTION...]\n"
              "\n"
              "Shows what the policy makes of a request with these attributes, and why: the attributes\n"
              "after normalising, the rule that matches, and the limits that apply, each with its cost,\n"
              "override, canary and penalty. Nothing is consumed. Without --limits a node answers,\n"
              "by its signals and lists as they are now. headroom peek shows the state of the counters.\n",
    .after = "Exit status: 0 done, 2 wrong usage or an invalid file, 3 the node did not answer.\n",
};

static bool print_json(struct hr_span map)
{
    return hr_value_print_json(stdout, map) == HR_OK && fputc('\n', stdout) != EOF;
}

static int pack_and_print(const struct hr_explain *explain)
{
    struct hr_packer measure = {0};
    hr_explain_pack(explain, HR_SPAN(""), &measure);
    struct hr_packer packer = {.at = malloc(measure.wanted), .room = measure.wanted};
    if (packer.at == NULL) {
        return hr_cmd_fail_errno("cannot explain the request", "");
    }
    hr_explain_pack(explain, HR_SPAN(""), &packer);
    (void)print_json(hr_packer_bytes(&packer)); /* main asks whether all was written */
    free(packer.at);
    return HR_EXIT_DONE;
}

/* Frees the file. */
static int explain_here(const struct hr_ask *ask, struct hr_limits_file *file, const struct hr_params *params)
{
    static struct hr_staged staged;
    const struct hr_request request = hr_params_request(params, 0);
    const struct hr_explain explain = {file->policy, file->limits, file->limit_count, &request, &staged, NULL};
    int status = HR_EXIT_DONE;
    hr_stage_run(file->policy, &request, NULL, (struct hr_now){0}, &staged);
    if (ask->json) {
        status = pack_and_print(&explain);
    } else {
        hr_explain_print(&explain, stdout);
    }
    hr_limits_file_free(file);
    return status;
}

/* A node's array of limits as a limits file, of which JSON is a form. */
static struct hr_limits_file *parse_limits(const struct hr_client *client, struct hr_span limits)
{
    struct hr_problem problem;
    struct hr_limits_file *file = NULL;
    char *text = NULL, path[sizeof(client->where) + 16];
    size_t bytes = 0;
    FILE *out = open_memstream(&text, &bytes);
    (void)snprintf(path, sizeof(path), "limits of %s", client->where);
    if (out == NULL) {
        return NULL;
    }
    struct hr_json json = hr_json_stream(out);
    hr_json_begin_object(&json);
    enum hr_err err = hr_json_value(&json, "limits", limits);
    hr_json_end_object(&json);
    if (fclose(out) == 0 && err == HR_OK) {
        file = hr_limits_file_parse((struct hr_span){text, bytes}, path, &problem);
    }
    free(text);
    return file;
}

/* A node that does not know the method has no policy either, so its limits say all. */
static int explain_by_limits(const struct hr_ask *ask, struct hr_client *client, const struct hr_params *params)
{
    struct hr_span limits;
    int status = hr_ask_call(client, HR_METHOD_LIMITS_LIST, NULL, &limits);
    if (status != HR_EXIT_DONE) {
        return status;
    }
    struct hr_limits_file *file = parse_limits(client, limits);
    return file != NULL ? explain_here(ask, file, params) : hr_ask_garbage(client);
}

/* Line by line, so that no other control byte of the node's reaches the terminal. */
static void print_lines(struct hr_span text)
{
    for (const char *end; text.bytes > 0 && (end = memchr(text.at, '\n', text.bytes)) != NULL;) {
        size_t bytes = (size_t)(end - text.at);
        hr_text_print(stdout, (struct hr_span){text.at, bytes});
        (void)fputc('\n', stdout);
        text = (struct hr_span){end + 1, text.bytes - bytes - 1};
    }
}

static bool print_text(struct hr_span map)
{
    struct hr_span text;
    if (hr_unpack_text(&(struct hr_unpacker){hr_pairs_find(map, HR_SPAN("text"))}, &text) != HR_OK) {
        return false;
    }
    print_lines(text);
    return true;
}

static int explain_at_node(const struct hr_ask *ask, struct hr_params *params)
{
    struct hr_client client;
    struct hr_span result;
    int status = hr_ask_open(ask, &client);
    if (status != HR_EXIT_DONE) {
        return status;
    }
    params->present |= HR_PARAM_BIT(HR_PARAM_DETAIL);
    params->detail = !ask->json;
    enum hr_client_end end = hr_client_call(&client, HR_METHOD_EXPLAIN, params, &result);
    if (client.status == HEADROOM_UNIMPLEMENTED) {
        status = explain_by_limits(ask, &client, params);
    } else if (end != HR_CLIENT_ANSWERED) {
        status = hr_ask_fail(&client, end);
    } else if (!(ask->json ? print_json(result) : print_text(result))) {
        status = hr_ask_garbage(&client);
    }
    hr_client_close(&client);
    return status;
}

int hr_cmd_explain(int argc, char **argv)
{
    struct hr_ask ask;
    struct hr_params params = {.cost = 1};
    struct hr_problem problem;
    const char *path = NULL, *cost_option = NULL, *full_path = NULL;
    const struct hr_option options[] = {
        {"limits", "FILE", "the limits file; no node is asked", .text = &path},
        {"cost", "N", "the request's cost (default 1)", .number = &params.cost, .max = HR_COST_MAX,
         .given = &cost_option},
        {"full-path", "PATH", "the attribute path with its mount or prefix", .text = &full_path},
        hr_request_max_wait_option("show which limits may delay a check with this option", &params),
        {0},
    };
    int status = hr_ask_attributes(hr_ask_parse(argc, argv, &help, options, &ask), &params);
    params.present |= cost_option != NULL ? HR_PARAM_BIT(HR_PARAM_COST) : 0;
    params.full_path = hr_span_of(full_path != NULL ? full_path : "");
    params.present |= params.full_path.bytes > 0 ? HR_PARAM_BIT(HR_PARAM_FULL_PATH) : 0;
    if (status == HR_EXIT_DONE && !hr_attribute_value_is_valid(params.full_path)) {
        return hr_cmd_usage("--full-path must be at most 1024 bytes of UTF-8");
    }
    if (status != HR_EXIT_DONE || path == NULL) {
        return status != HR_EXIT_DONE ? status : explain_at_node(&ask, &params);
    }
    struct hr_limits_file *file = hr_limits_file_load(path, &problem);
    return file != NULL ? explain_here(&ask, file, &params) : hr_cmd_fail(&problem);
}
