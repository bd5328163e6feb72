/* `headroom audit` on nodes: each has logged what it decided, so one node is asked for the log of each in turn. */
#include <stdlib.h>
#include <string.h>

#include "node/cli/audit/audit.h"
#include "rpc/api/reply.h"
#include "rpc/msgpack/reader.h"

/* Who has answered. */
struct identity {
    char node[HR_NODE_NAME_BYTES_MAX + 1], region[HR_NODE_NAME_BYTES_MAX + 1];
};

static int take_lines(const struct hr_client *client, struct hr_items lines, struct hr_audit_found *found)
{
    for (struct hr_span item, line; hr_items_next(&lines, &item);) {
        if (hr_unpack_text(&(struct hr_unpacker){item}, &line) != HR_OK) {
            return hr_ask_garbage(client);
        }
        if (!hr_audit_found_add(found, line)) {
            return HR_EXIT_INVALID;
        }
    }
    return HR_EXIT_DONE;
}

/* Returns an exit status. */
static int search_node(const struct hr_audit_request *request, struct hr_client *client, struct hr_audit_source source,
                       struct hr_audit_found *found, struct identity *ret_identity)
{
    char reached[HR_INSTANT_TEXT_BYTES] = "";
    size_t before = found->count;
    int status = HR_EXIT_DONE;
    do {
        struct hr_span result;
        const struct hr_params params = {.limit = hr_audit_request_pack(request, &source)}; /* sent as it is */
        enum hr_client_end end = hr_client_call(client, HR_METHOD_AUDIT_SEARCH, &params, &result);
        if (end != HR_CLIENT_ANSWERED) {
            return hr_ask_fail(client, end);
        }
        struct hr_items lines = {0};
        const struct hr_map_field fields[] = {
            {"node", HR_COPY_TO(ret_identity->node)},        {"region", HR_COPY_TO(ret_identity->region)},
            {"cursor", HR_COPY_TO(source.cursor)},           {"reached", HR_COPY_TO(reached)},
            {"lines", .items = &lines, .is_required = true}, {0},
        };
        *ret_identity = (struct identity){"", ""};
        source.cursor[0] = '\0'; /* the last answer has none */
        status = hr_map_read(result, fields) == HR_OK ? take_lines(client, lines, found) : hr_ask_garbage(client);
        source.taken = found->count - before;
    } while (status == HR_EXIT_DONE && source.cursor[0] != '\0' &&
             (request->last == 0 || source.taken < request->last));
    hr_audit_found_note_reach(found, ret_identity->node, reached);
    return status;
}

static int report_missing(const char *node, const char *why)
{
    struct hr_problem problem;
    hr_problem_what(&problem, "the entries of node %s are missing: %s", node, why);
    hr_problem_where(&problem, "%s", "");
    (void)hr_cmd_fail(&problem);
    return HR_EXIT_UNREACHABLE;
}

/* One that has left was stopped on purpose, and may be gone for good: that is said, but is no failure. */
static int search_member(const struct hr_audit_request *request, struct hr_client *client, struct hr_span member,
                         const struct identity *first, struct hr_audit_found *found)
{
    struct identity identity = {"", ""};
    char state[16] = "";
    const struct hr_map_field fields[] = {
        {"name", HR_COPY_TO(identity.node)},
        {"region", HR_COPY_TO(identity.region)},
        {"state", HR_COPY_TO(state)},
        {0},
    };
    hr_map_read_optional(member, fields);
    bool is_neighbour = strcmp(identity.region, first->region) == 0;
    if (is_neighbour ? strcmp(identity.node, first->node) == 0 : request->reach != HR_AUDIT_CLUSTER) {
        found->skips_regions |= !is_neighbour;
        return HR_EXIT_DONE;
    }
    if (strcmp(state, "left") == 0) {
        (void)report_missing(identity.node, "it has left the cluster");
        return HR_EXIT_DONE;
    }
    const struct hr_audit_source source = {.node = identity.node, .region = identity.region};
    int status = search_node(request, client, source, found, &(struct identity){"", ""});
    return status == HR_EXIT_DONE ? status : report_missing(identity.node, "its search failed");
}

static int search_others(const struct hr_audit_request *request, struct hr_client *client, const struct identity *first,
                         struct hr_audit_found *found)
{
    struct hr_span result, member;
    int status = hr_ask_call(client, HR_METHOD_MEMBERS, NULL, &result);
    if (status != HR_EXIT_DONE) {
        return status;
    }
    char *copy = malloc(result.bytes); /* the next call overwrites the result */
    if (copy == NULL) {
        return hr_cmd_fail_errno("cannot hold the list of members", "");
    }
    memcpy(copy, result.at, result.bytes);
    struct hr_items members = {0};
    const struct hr_map_field fields[] = {{"members", .items = &members, .is_required = true}, {0}};
    if (hr_map_read((struct hr_span){copy, result.bytes}, fields) != HR_OK) {
        status = hr_ask_garbage(client);
    }
    while (hr_items_next(&members, &member)) {
        int own_status = search_member(request, client, member, first, found);
        status = status == HR_EXIT_DONE ? own_status : status;
    }
    free(copy);
    return status;
}

int hr_audit_search_nodes(const struct hr_audit_request *request, struct hr_audit_found *found)
{
    struct hr_client client;
    struct identity first;
    int status = hr_ask_open(&request->ask, &client);
    if (status != HR_EXIT_DONE) {
        return status;
    }
    status = search_node(request, &client, (struct hr_audit_source){0}, found, &first);
    if (status == HR_EXIT_DONE && request->reach != HR_AUDIT_NODE) {
        status = search_others(request, &client, &first, found);
    }
    hr_client_close(&client);
    return status;
}
