/* Reload barrier: lets the nodes of a region take a watched limits file together.
 *
 * A ConfigMap reaches its pods up to a minute and a half apart, and a request whose nodes disagree on which limits
 * exist gets a degraded answer or none. So a node that has read other limits asks the region's live members until each
 * has read the same, or for HR_RELOAD_WAIT_NS_MAX. The last one's question releases all others at once.
 *
 * Message (HR_PEER_MESSAGE_RELOAD): 1 for a question or 0 for an answer (1 byte), and the digest of the sender's newest
 * limits (8, little-endian). A node that does not watch its file answers with the digest that it was asked about.
 *
 * Thread: the first worker's. Pure. Memory: the struct, zero-filled at first. */
#ifndef HR_GOSSIP_SYNC_RELOAD_BARRIER_H
#define HR_GOSSIP_SYNC_RELOAD_BARRIER_H

#include "base/units.h"
#include "gossip/message/outbox.h"
#include "gossip/swim/member.h"

#define HR_RELOAD_WAIT_NS_MAX (120 * HR_NS_PER_S)

struct hr_reload_barrier {
    bool is_watching;
    uint64_t digest;
    hr_ns wait_until, ask_at;
    bool has_it[HR_MEMBERS_MAX]; /* by index in the members */
};

/* This node has read limits with that digest. Unless they are the same as before, a new wait begins. */
void hr_reload_barrier_set(struct hr_reload_barrier *barrier, uint64_t digest, hr_ns now);

/* In each turn while the node waits; asks when that is due. Returns a member that is still waited for; NULL: the wait
 * is over. members may be NULL: the node is alone. */
const struct hr_member *hr_reload_barrier_poll(struct hr_reload_barrier *barrier, const struct hr_members *members,
                                               struct hr_outbox *outbox, hr_ns now);

/* `from` is the sender's index in the members. A malformed message is ignored. */
void hr_reload_barrier_receive(struct hr_reload_barrier *barrier, const struct hr_members *members,
                               struct hr_outbox *outbox, uint32_t from, struct hr_span body);

#endif
