/* Inbound: bounds the connections that others have opened to this node. At the bound, a new one evicts the one that has
 * been silent longest. Idle connections thus cannot lock others out, and an evicted node reconnects with its next
 * packet.
 *
 * Thread: one at a time. Pure. Memory: the struct; all zero is empty. */
#ifndef HR_GOSSIP_TRANSPORT_INBOUND_H
#define HR_GOSSIP_TRANSPORT_INBOUND_H

#include <stdint.h>

#define HR_INBOUND_MAX 2048

struct hr_inbound_connection {
    uint64_t heard; /* logical time of its arrival or last packet */
    uint32_t id;
};

struct hr_inbound {
    uint64_t heard;
    uint32_t count;
    struct hr_inbound_connection all[HR_INBOUND_MAX];
};

/* Adds a connection with an id above 0. Returns the id to evict for it, or 0. */
uint32_t hr_inbound_enter(struct hr_inbound *inbound, uint32_t id);

/* Records a packet. An unknown id, such as one just evicted, is ignored. */
void hr_inbound_hear(struct hr_inbound *inbound, uint32_t id);

/* Removes the connection, if present. */
void hr_inbound_leave(struct hr_inbound *inbound, uint32_t id);

#endif
