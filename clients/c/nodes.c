#include "clients/c/nodes.h"

#include <stdlib.h>
#include <string.h>

#include "clients/c/clock.h"

#define SEPARATORS ", \t\r\n"
#define NAME_BYTES "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789.-_"
#define REFRESH_WAIT_MS 50

static bool parse_port(const char *text, struct hrc_host *host)
{
    size_t size = strlen(text);
    if (size >= sizeof(host->port) || strspn(text, "0123456789") != size) {
        return false;
    }
    memcpy(host->port, text, size + 1);
    unsigned long port = strtoul(text, NULL, 10);
    return port >= 1 && port <= UINT16_MAX;
}

static bool parse_host(const char *text, struct hrc_host *host)
{
    bool has_brackets = text[0] == '[';
    const char *name = text + has_brackets;
    size_t size = strspn(name, has_brackets ? NAME_BYTES ":%" : NAME_BYTES);
    const char *end = has_brackets ? "]:" : ":";
    if (size < 1 || size > HRC_HOST_BYTES_MAX || strncmp(name + size, end, strlen(end)) != 0) {
        return false;
    }
    memcpy(host->name, name, size);
    return parse_port(name + size + strlen(end), host);
}

/* Passes separators, and returns the size of the word that *list is then at; 0 at the end. */
static size_t next_word(const char **list)
{
    *list += strspn(*list, SEPARATORS);
    return strcspn(*list, SEPARATORS);
}

bool hrc_nodes_init(struct hrc_nodes *nodes, const char *list, uint32_t seed, struct hrc_error *error)
{
    size_t count = 0, size = 0;
    *nodes = (struct hrc_nodes){.seed = seed};
    for (const char *at = list; (size = next_word(&at)) > 0; at += size) {
        count++;
    }
    if (count < 1 || count > HRC_NODES_MAX) {
        return hrc_fail(error, HEADROOM_INVALID_ARGUMENT, "nodes must list 1 to %d addresses", HRC_NODES_MAX);
    }
    nodes->all = calloc(count, sizeof(*nodes->all));
    if (nodes->all == NULL) {
        return hrc_fail_memory(error);
    }
    for (const char *at = list; (size = next_word(&at)) > 0; at += size) {
        struct hrc_node *node = &nodes->all[nodes->count++];
        memcpy(node->text, at, size < sizeof(node->text) ? size : sizeof(node->text) - 1);
        if (size >= sizeof(node->text) || !parse_host(node->text, &node->host)) {
            return hrc_fail(error, HEADROOM_INVALID_ARGUMENT,
                            "a node must be HOST:PORT, as 127.0.0.1:7400 or [::1]:7400, not \"%s\"", node->text);
        }
    }
    return true;
}

void hrc_nodes_deinit(struct hrc_nodes *nodes)
{
    for (unsigned i = 0; i < nodes->count; i++) {
        hrc_lookup_abandon(&nodes->all[i].lookup);
    }
    free(nodes->all);
    *nodes = (struct hrc_nodes){0};
}

unsigned hrc_nodes_index(const struct hrc_nodes *nodes)
{
    return (nodes->seed % nodes->count + nodes->place.node) % nodes->count;
}

const struct hrc_node *hrc_nodes_current(const struct hrc_nodes *nodes)
{
    return &nodes->all[hrc_nodes_index(nodes)];
}

bool hrc_nodes_resolve(struct hrc_nodes *nodes, unsigned index, int64_t deadline_ms, union hrc_address *ret_address,
                       struct hrc_error *error)
{
    struct hrc_node *node = &nodes->all[index];
    if (node->addresses.count > 0) {
        int64_t now_ms = hrc_now_ms();
        deadline_ms = now_ms + hrc_min(REFRESH_WAIT_MS, (deadline_ms - now_ms) / 2);
    }
    (void)hrc_lookup(&node->lookup, &node->host, deadline_ms, &node->addresses, error);
    unsigned count = node->addresses.count;
    if (count == 0) {
        return false;
    }
    *ret_address = node->addresses.at[(nodes->seed / nodes->count % count + nodes->place.address) % count];
    return true;
}

void hrc_nodes_advance(struct hrc_nodes *nodes)
{
    if (++nodes->place.address >= hrc_nodes_current(nodes)->addresses.count) {
        nodes->place = (struct hrc_place){.node = (nodes->place.node + 1) % nodes->count};
    }
}

unsigned hrc_nodes_stops(const struct hrc_nodes *nodes)
{
    unsigned stops = 0;
    for (unsigned i = 0; i < nodes->count; i++) {
        stops += nodes->all[i].addresses.count > 0 ? nodes->all[i].addresses.count : 1;
    }
    return stops;
}
