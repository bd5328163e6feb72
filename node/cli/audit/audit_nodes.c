/* `headroom audit` on nodes: each has logged what it decided, so all of the region are asked in turn. */
#include <stdlib.h>
#include <string.h>

#include "node/cli/audit/audit.h"
#include "rpc/api/hex.h"
#include "rpc/api/reply.h"
#include "rpc/msgpack/pairs.h"

/* Who has answered. */
struct identity {
    char node[HR_NODE_NAME_BYTES_MAX + 1], region[HR_NODE_NAME_BYTES_MAX + 1];
};

/* Empty: the map has no such key. */
static struct hr_unpacker field_of(struct hr_span map, const char *key)
{
    struct hr_pairs pairs;
    struct hr_pair pair;
    for (enum hr_err err = hr_pairs_begin(&pairs, map); err == HR_OK && hr_pairs_next(&pairs, &pair) == HR_OK;) {
        if (hr_span_equal(pair.key, hr_span_of(key))) {
            return (struct hr_unpacker){pair.value};
        }
    }
    return (struct hr_unpacker){HR_SPAN("")};
}

/* Empty if it is no text. */
static void copy_field(struct hr_span map, const char *key, char *ret_text, size_t room)
{
    struct hr_unpacker in = field_of(map, key);
    struct hr_span text;
    if (hr_unpack_text(&in, &text) != HR_OK) {
        text = HR_SPAN("");
    }
    (void)snprintf(ret_text, room, "%.*s", (int)text.bytes, text.at);
}

static int take_lines(const struct hr_client *client, struct hr_span result, struct hr_audit_found *found)
{
    struct hr_unpacker in = field_of(result, "lines");
    struct hr_span line;
    uint32_t count = 0;
    if (hr_unpack_array(&in, &count) != HR_OK) {
        return hr_ask_garbage(client);
    }
    for (uint32_t i = 0; i < count; i++) {
        if (hr_unpack_text(&in, &line) != HR_OK) {
            return hr_ask_garbage(client);
        }
        if (!hr_audit_found_add(found, line)) {
            return HR_EXIT_INVALID;
        }
    }
    return HR_EXIT_DONE;
}

static int search_node(const struct hr_audit_request *request, struct hr_client *client, struct hr_audit_found *found,
                       struct identity *ret_identity)
{
    char cursor[HR_LEASE_TEXT_BYTES + 1] = "";
    size_t before = found->count;
    int status = HR_EXIT_DONE;
    do {
        struct hr_span result;
        const struct hr_params params = {/* sent as it is, as a limit would be */
                                         .limit =
                                             hr_audit_request_pack(request, found->count - before, hr_span_of(cursor))};
        status = hr_ask_call(client, HR_METHOD_AUDIT_SEARCH, &params, &result);
        if (status != HR_EXIT_DONE) {
            return status;
        }
        copy_field(result, "node", ret_identity->node, sizeof(ret_identity->node));
        copy_field(result, "region", ret_identity->region, sizeof(ret_identity->region));
        copy_field(result, "cursor", cursor, sizeof(cursor));
        status = take_lines(client, result, found);
    } while (status == HR_EXIT_DONE && cursor[0] != '\0' &&
             (request->last == 0 || found->count - before < request->last));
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
static int search_member(const struct hr_audit_request *request, struct hr_span member, const struct identity *first,
                         struct hr_audit_found *found)
{
    struct identity identity;
    struct hr_client client;
    struct hr_ask ask = request->ask;
    char state[16], address[HR_ADDRESS_TEXT_BYTES];
    copy_field(member, "name", identity.node, sizeof(identity.node));
    copy_field(member, "region", identity.region, sizeof(identity.region));
    copy_field(member, "state", state, sizeof(state));
    copy_field(member, "rpc", address, sizeof(address));
    bool is_neighbour = strcmp(identity.region, first->region) == 0;
    if (is_neighbour ? strcmp(identity.node, first->node) == 0 : request->reach != HR_AUDIT_CLUSTER) {
        found->skips_regions |= !is_neighbour;
        return HR_EXIT_DONE;
    }
    if (strcmp(state, "left") == 0) {
        (void)report_missing(identity.node, "it has left the cluster");
        return HR_EXIT_DONE;
    }
    ask.node = address;
    if (hr_ask_open(&ask, &client) != HR_EXIT_DONE) {
        return report_missing(identity.node, "it cannot be asked");
    }
    int status = search_node(request, &client, found, &(struct identity){"", ""});
    hr_client_close(&client);
    return status == HR_EXIT_DONE ? status : report_missing(identity.node, "its search failed");
}

static int search_others(const struct hr_audit_request *request, struct hr_client *client, const struct identity *first,
                         struct hr_audit_found *found)
{
    struct hr_span result, member;
    uint32_t count = 0;
    int status = hr_ask_call(client, HR_METHOD_MEMBERS, NULL, &result);
    if (status != HR_EXIT_DONE) {
        return status;
    }
    struct hr_unpacker in = field_of(result, "members");
    if (hr_unpack_array(&in, &count) != HR_OK) {
        return hr_ask_garbage(client);
    }
    for (uint32_t i = 0; i < count && hr_unpack_skip(&in, &member) == HR_OK; i++) {
        int own_status = search_member(request, member, first, found);
        status = status == HR_EXIT_DONE ? own_status : status;
    }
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
    status = search_node(request, &client, found, &first);
    if (status == HR_EXIT_DONE && request->reach != HR_AUDIT_NODE) {
        status = search_others(request, &client, &first, found);
    }
    hr_client_close(&client);
    return status;
}
