/* Reload barrier: makes the nodes of a region switch to a changed limits file together.
 *
 * A ConfigMap reaches its pods up to 90 s apart, and a request whose nodes disagree on which limits exist gets a
 * degraded answer or none. So a node that has read new limits polls the region's live members until each has read the
 * same, for at most HR_RELOAD_WAIT_NS_MAX. The last node's question releases all the others at once.
 *
 * Message (HR_PEER_MESSAGE_RELOAD): 1 for a question or 0 for an answer (1 byte), and the digest of the sender's newest
 * limits (8, little-endian). A node that does not watch its file echoes the digest of the question.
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
    uint64_t digest; /* of the limits' identities (node/admin/limits/identity.c) */
    hr_ns wait_until, ask_at;
    bool has_it[HR_MEMBERS_MAX]; /* by member index */
};

/* This node has read limits with this digest. If it is new, a wait begins. */
void hr_reload_barrier_set(struct hr_reload_barrier *barrier, uint64_t digest, hr_ns now);

/* Call in each turn while waiting; sends the questions that are due. Returns a member that is still awaited, or NULL if
 * the wait is over. members may be NULL: the node is alone. */
const struct hr_member *hr_reload_barrier_poll(struct hr_reload_barrier *barrier, const struct hr_members *members,
                                               struct hr_outbox *outbox, hr_ns now);

/* `from` is the sender's index in the members. A malformed message is ignored. */
void hr_reload_barrier_receive(struct hr_reload_barrier *barrier, const struct hr_members *members,
                               struct hr_outbox *outbox, uint32_t from, struct hr_span body);

#endif
