/* The C client's agent for clients/conformance/. It has the calls check, charge, refund and report. */
#include <jansson.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "clients/c/headroom.h"

enum { ATTRIBUTES_MAX = 32, NODES_BYTES_MAX = 1024 };

static bool is_text(const json_t *value, const char *text)
{
    return json_is_string(value) && strcmp(json_string_value(value), text) == 0;
}

static struct headroom *open_client(const json_t *given)
{
    char nodes[NODES_BYTES_MAX] = "";
    const json_t *listed = json_object_get(given, "nodes");
    for (size_t i = 0; i < json_array_size(listed); i++) {
        size_t used = strlen(nodes);
        (void)snprintf(nodes + used, sizeof(nodes) - used, "%s%s", i > 0 ? "," : "",
                       json_string_value(json_array_get(listed, i)));
    }
    const struct headroom_options options = {
        .size = sizeof(options),
        .nodes = nodes,
        .token = json_string_value(json_object_get(given, "token")),
        .tls_ca = json_string_value(json_object_get(given, "tls_ca")),
        .timeout_ms = (uint32_t)json_integer_value(json_object_get(given, "timeout_ms")),
        .flags = (is_text(json_object_get(given, "fail"), "closed") ? HEADROOM_FAIL_CLOSED : 0) |
                 (json_is_false(json_object_get(given, "direct")) ? HEADROOM_NO_DIRECT : 0) |
                 (json_is_false(json_object_get(given, "remember_denials")) ? HEADROOM_NO_REMEMBER : 0),
    };
    struct headroom *client = NULL;
    if (headroom_open(&options, &client) != HEADROOM_OK) {
        headroom_close(client);
        return NULL;
    }
    return client;
}

static json_t *decision_json(const struct headroom_decision *decision)
{
    json_t *remaining = json_object();
    for (size_t i = 0; i < decision->limit_count; i++) {
        json_object_set_new(remaining, decision->limits[i]->name, json_integer(decision->limits[i]->remaining));
    }
    return json_pack("{sb sb sb sb sb ss? so}", "allowed", decision->allowed, "failed",
                     decision->failure != HEADROOM_OK, "degraded", decision->degraded, "remembered",
                     decision->remembered, "refundable", decision->refundable, "decided_by", decision->decided_by,
                     "remaining", remaining);
}

static json_t *run(struct headroom *client, const json_t *call)
{
    static const char *const refusals[] = {[HEADROOM_INVALID_ARGUMENT] = "INVALID_ARGUMENT",
                                           [HEADROOM_NOT_FOUND] = "NOT_FOUND",
                                           [HEADROOM_UNAUTHENTICATED] = "UNAUTHENTICATED",
                                           [HEADROOM_PERMISSION_DENIED] = "PERMISSION_DENIED",
                                           [HEADROOM_UNIMPLEMENTED] = "UNIMPLEMENTED"};
    struct headroom_attribute attributes[ATTRIBUTES_MAX];
    struct headroom_request request = {.size = sizeof(request), .attributes = attributes};
    json_t *given = json_object_get(call, "attributes");
    for (void *at = json_object_iter(given); at != NULL && request.attribute_count < ATTRIBUTES_MAX;
         at = json_object_iter_next(given, at)) {
        attributes[request.attribute_count++] =
            (struct headroom_attribute){json_object_iter_key(at), json_string_value(json_object_iter_value(at))};
    }
    const json_t *name = json_object_get(call, "call");
    const struct headroom_decision *decision = NULL;
    uint64_t cost = (uint64_t)json_integer_value(json_object_get(call, "cost"));
    int outcome = (int)json_integer_value(json_object_get(call, "status"));
    bool done = false;
    request.id = json_string_value(json_object_get(call, "id"));
    request.age_ms = (uint64_t)json_integer_value(json_object_get(call, "age_ms"));
    enum headroom_status status = is_text(name, "check")    ? headroom_check(client, &request, cost, &decision)
                                  : is_text(name, "charge") ? headroom_charge(client, &request, cost, &done)
                                  : is_text(name, "refund") ? headroom_refund(client, &request, cost, &done)
                                  : request.id != NULL      ? headroom_report_cost(client, &request, outcome, cost)
                                  : is_text(name, "report") ? headroom_report(client, &request, outcome)
                                                            : HEADROOM_UNIMPLEMENTED;
    if (status != HEADROOM_OK && status <= HEADROOM_UNIMPLEMENTED) {
        return json_pack("{ss}", "error", refusals[status]);
    }
    return decision != NULL ? decision_json(decision) : json_pack("{sb}", "done", done);
}

int main(int argc, char **argv)
{
    json_t *options = argc == 3 ? json_loads(argv[2], 0, NULL) : NULL;
    struct headroom *client = options != NULL ? open_client(options) : NULL;
    json_decref(options);
    if (client == NULL) {
        (void)fputs("usage: adapter agent OPTIONS\n", stderr);
        return 2;
    }
    char *line = NULL;
    size_t capacity = 0;
    while (getline(&line, &capacity, stdin) > 0) {
        json_t *call = json_loads(line, 0, NULL), *output = run(client, call);
        (void)json_dumpf(output, stdout, JSON_COMPACT);
        (void)puts("");
        (void)fflush(stdout);
        json_decref(output);
        json_decref(call);
    }
    free(line);
    headroom_close(client);
    return 0;
}
