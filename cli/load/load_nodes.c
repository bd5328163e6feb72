#include "cli/load/load_nodes.h"

#include <arpa/inet.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/assert.h"
#include "rpc/msgpack/reader.h"

static_assert(HR_LOAD_NODES_MAX < UINT8_MAX, "an owner is a byte");

/* --- finding --- */

/* The first connection looks a name up and finds the one of its addresses that answers. */
static int reach(const struct hr_ask *ask, struct hr_load_node *node)
{
    struct hr_client client;
    socklen_t bytes = sizeof(node->at);
    int status = hr_ask_open(ask, &client);
    if (status != HR_EXIT_DONE) {
        return status;
    }
    memcpy(node->where, client.where, sizeof(client.where));
    (void)getpeername(client.fd, (struct sockaddr *)&node->at, &bytes); /* where not, connecting will say so */
    hr_client_close(&client);
    return HR_EXIT_DONE;
}

int hr_load_nodes_one(const struct hr_ask *ask, struct hr_load_nodes *ret_nodes)
{
    ret_nodes->count = 1;
    ret_nodes->all[0].name[0] = '\0';
    return reach(ask, &ret_nodes->all[0]);
}

/* Adds the region's members that are alive. */
static void read_members(struct hr_load_nodes *nodes, struct hr_span answer, struct hr_span region)
{
    struct hr_items members = {0};
    hr_map_read_optional(answer, (struct hr_map_field[]){{"members", .items = &members}, {0}});
    for (struct hr_span member; nodes->count < HR_LOAD_NODES_MAX && hr_items_next(&members, &member);) {
        struct hr_load_node node = {.name = ""};
        struct hr_span its_region = HR_SPAN(""), state = HR_SPAN("");
        const struct hr_map_field fields[] = {
            {"name", HR_COPY_TO(node.name)},
            {"rpc", HR_COPY_TO(node.where)},
            {"region", .text = &its_region},
            {"state", .text = &state},
            {0},
        };
        hr_map_read_optional(member, fields);
        if (hr_span_equal(its_region, region) && hr_span_equal(state, HR_SPAN("alive"))) {
            nodes->all[nodes->count++] = node;
        }
    }
}

/* Asks which region it is, and who is in it; there must be somebody. */
static int list(const struct hr_ask *ask, struct hr_load_nodes *nodes)
{
    struct hr_client client;
    struct hr_span answer;
    char region[HR_LIMIT_NAME_BYTES_MAX + 1] = "";
    int status = hr_ask_open(ask, &client);
    if (status != HR_EXIT_DONE) {
        return status;
    }
    status = hr_ask_call(&client, HR_METHOD_STATUS, NULL, &answer);
    if (status == HR_EXIT_DONE) {
        hr_map_read_optional(answer, (struct hr_map_field[]){{"region", HR_COPY_TO(region)}, {0}});
        status = hr_ask_call(&client, HR_METHOD_MEMBERS, NULL, &answer);
    }
    if (status == HR_EXIT_DONE) {
        read_members(nodes, answer, hr_span_of(region));
    }
    if (status == HR_EXIT_DONE && nodes->count == 0) {
        struct hr_problem problem;
        hr_problem_what(&problem, "the node reports no live node in its region");
        hr_problem_where(&problem, "%s", client.where);
        (void)hr_cmd_fail(&problem);
        status = HR_EXIT_UNREACHABLE;
    }
    hr_client_close(&client);
    return status;
}

int hr_load_nodes_region(const struct hr_ask *ask, struct hr_load_nodes *ret_nodes)
{
    ret_nodes->count = 0;
    int status = list(ask, ret_nodes);
    for (uint32_t i = 0; status == HR_EXIT_DONE && i < ret_nodes->count; i++) {
        struct hr_ask other = *ask;
        char where[HR_ADDRESS_TEXT_BYTES];
        memcpy(where, ret_nodes->all[i].where, sizeof(where));
        other.node = where;
        status = reach(&other, &ret_nodes->all[i]);
    }
    return status;
}

void hr_load_nodes_add(struct hr_load_nodes *nodes, struct hr_span name, const char *host, uint16_t port)
{
    hr_assert(nodes->count < HR_LOAD_NODES_MAX);
    struct hr_load_node *node = &nodes->all[nodes->count++];
    const struct sockaddr_in at = {.sin_family = AF_INET, .sin_port = htons(port), .sin_addr = {inet_addr(host)}};
    (void)snprintf(node->name, sizeof(node->name), "%.*s", (int)name.bytes, name.at);
    (void)snprintf(node->where, sizeof(node->where), "%s:%u", host, port);
    memcpy(&node->at, &at, sizeof(at));
}

uint32_t hr_load_nodes_find(const struct hr_load_nodes *nodes, struct hr_span name)
{
    for (uint32_t i = 0; i < nodes->count; i++) {
        if (hr_span_equal(hr_span_of(nodes->all[i].name), name)) {
            return i;
        }
    }
    return HR_LOAD_NO_NODE;
}

/* --- owners --- */

enum hr_err hr_load_owners_init(struct hr_load_owners *owners, uint64_t key_count)
{
    owners->key_count = key_count;
    owners->of = calloc((size_t)key_count, 1);
    return owners->of == NULL ? HR_E_MEMORY : HR_OK;
}

void hr_load_owners_free(struct hr_load_owners *owners)
{
    free(owners->of);
    owners->of = NULL;
}
