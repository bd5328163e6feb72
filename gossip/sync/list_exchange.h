/* List exchange: brings the run-time list edits (limiter/signal/list_edits.h) to every node of every region.
 *
 * A node sends its own edits to all live members at once. What that misses is found by anti-entropy: each second it
 * compares one checksum with a random member; if they differ, the two compare the checksums of their segments, and each
 * sends the segments that differ. A node without lists or edits sends nothing.
 *
 * Messages are HR_PEER_MESSAGE_LISTS on the gossip channel; bodies as in list_exchange.c. Thread: the only one that
 * uses the edits at the time. Pure. Memory: handed in. */
#ifndef HR_GOSSIP_SYNC_LIST_EXCHANGE_H
#define HR_GOSSIP_SYNC_LIST_EXCHANGE_H

#include <stdbool.h>
#include <stdint.h>

#include "base/bump.h"
#include "base/rng.h"
#include "gossip/message/outbox.h"
#include "gossip/swim/member.h"
#include "limiter/signal/list_edits.h"

#define HR_LIST_COMPARE_NS HR_NS_PER_S

struct hr_list_exchange {
    struct hr_list_edits *edits;
    struct hr_outbox *outbox;
    uint8_t *message; /* buffer for one outgoing message */
    struct hr_rng rng;
    bool has_lists;        /* the policy has lists; set by the caller */
    uint64_t sent_version; /* this node's edits up to this one were sent */
    hr_ns compare_at;
    uint64_t malformed; /* messages */
};

void hr_list_exchange_init(struct hr_list_exchange *exchange, struct hr_list_edits *edits, struct hr_outbox *outbox,
                           uint64_t rng_seed, struct hr_bump *bump);

void hr_list_exchange_receive(struct hr_list_exchange *exchange, uint64_t from, struct hr_span body,
                              struct hr_wall now);

/* Sends this node's new edits. Once a second it also drops expired edits, and compares with a peer. */
void hr_list_exchange_tick(struct hr_list_exchange *exchange, const struct hr_members *members, struct hr_now now);

#endif
