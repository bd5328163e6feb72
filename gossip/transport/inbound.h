/* Guests: the connections that others made to this node. So many may stay; when one more comes, the one that was silent
 * longest gives way. So those that say nothing keep nobody out, and a node that was sent away while it had nothing to
 * say comes back with its next packet.
 *
 * Thread: one at a time. Pure. Memory: the struct; all zero is empty. */
#ifndef HR_GOSSIP_TRANSPORT_INBOUND_H
#define HR_GOSSIP_TRANSPORT_INBOUND_H

#include <stdint.h>

#define HR_GUESTS_MAX 2048

struct hr_guest {
    uint64_t heard; /* when it came or last said something, by a count of both */
    uint32_t id;
};

struct hr_guests {
    uint64_t heard;
    uint32_t count;
    struct hr_guest all[HR_GUESTS_MAX];
};

/* Takes in a new one, of an id above 0. Returns the id of who is to leave for it; 0: nobody. */
uint32_t hr_guests_enter(struct hr_guests *guests, uint32_t id);

/* It said something. Of who is not there, as one that was just sent away, nothing is noted. */
void hr_guests_hear(struct hr_guests *guests, uint32_t id);

/* It is gone, if it was there. */
void hr_guests_leave(struct hr_guests *guests, uint32_t id);

#endif
