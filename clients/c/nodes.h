/* Nodes: the ring of addresses that a client fails over in, and its place there. Each address of a name is one stop.
 *
 * A client has a home, which is random by default, and returns to it. Otherwise a rolling restart would leave the last
 * node without clients. */
#ifndef HR_CLIENTS_C_NODES_H
#define HR_CLIENTS_C_NODES_H

#include <stdint.h>

#include "clients/c/error.h"
#include "clients/c/lookup.h"

#define HRC_NODES_MAX 256

struct hrc_node {
    char text[HRC_HOST_BYTES_MAX + sizeof("[]:65535")]; /* as it was written */
    struct hrc_host host;
    struct hrc_addresses addresses; /* of the last lookup that succeeded */
    struct hrc_lookup *lookup;
};

/* All zero is the home. */
struct hrc_place {
    unsigned node, address; /* counted from the home's */
};

struct hrc_nodes {
    struct hrc_node *all;
    unsigned count;
    uint32_t seed; /* selects the home; 0: the first node */
    struct hrc_place place;
};

/* `list` is "HOST:PORT,HOST:PORT", with or without spaces. Deinit after a failure too. */
bool hrc_nodes_init(struct hrc_nodes *nodes, const char *list, uint32_t seed, struct hrc_error *error);
void hrc_nodes_deinit(struct hrc_nodes *nodes);

const struct hrc_node *hrc_nodes_current(const struct hrc_nodes *nodes);

/* Its index in `all`. */
unsigned hrc_nodes_index(const struct hrc_nodes *nodes);

/* The address to connect to for the node at this index. A name is looked up anew; if that fails or is slow, its earlier
 * addresses serve. */
bool hrc_nodes_resolve(struct hrc_nodes *nodes, unsigned index, int64_t deadline_ms, union hrc_address *ret_address,
                       struct hrc_error *error);

void hrc_nodes_advance(struct hrc_nodes *nodes);

/* How many stops the ring has, as far as is known. */
unsigned hrc_nodes_stops(const struct hrc_nodes *nodes);

static inline bool hrc_place_equal(struct hrc_place a, struct hrc_place b)
{
    return a.node == b.node && a.address == b.address;
}

#endif
