/* Inbound: the connections that others made to this node. So many may stay; when one more comes, the one that was
 * silent longest gives way. So those that say nothing keep nobody out, and a node that was sent away while it had
 * nothing to say comes back with its next packet.
 *
 * Thread: one at a time. Pure. Memory: the struct; all zero is empty. */
#ifndef HR_GOSSIP_TRANSPORT_INBOUND_H
#define HR_GOSSIP_TRANSPORT_INBOUND_H

#include <stdint.h>

#define HR_INBOUND_MAX 2048

struct hr_inbound_connection {
    uint64_t heard; /* when it came or last said something, by a count of both */
    uint32_t id;
};

struct hr_inbound {
    uint64_t heard;
    uint32_t count;
    struct hr_inbound_connection all[HR_INBOUND_MAX];
};

/* Takes in a new one, of an id above 0. Returns the id of who is to leave for it; 0: nobody. */
uint32_t hr_inbound_enter(struct hr_inbound *inbound, uint32_t id);

/* It said something. Of who is not there, as one that was just sent away, nothing is noted. */
void hr_inbound_hear(struct hr_inbound *inbound, uint32_t id);

/* It is gone, if it was there. */
void hr_inbound_leave(struct hr_inbound *inbound, uint32_t id);

#endif
