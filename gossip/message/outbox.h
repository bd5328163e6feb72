/* Outbox: the messages that a node's protocols have produced, waiting to be sealed and sent.
 *
 * Messages to one member on one channel leave in order, but every protocol must tolerate loss, duplication and delay. A
 * message that does not fit is dropped and counted, so nothing ever waits for a peer.
 *
 * Thread: the owner's. Pure. Memory: handed in, a ring of bytes. */
#ifndef HR_GOSSIP_MESSAGE_OUTBOX_H
#define HR_GOSSIP_MESSAGE_OUTBOX_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "base/bump.h"
#include "base/span.h"

/* The longest body. The envelope adds to it (envelope.h). */
#define HR_PEER_MESSAGE_BYTES_MAX (256U << 10)

/* HR_CHANNEL_GOSSIP: nng, to any region. HR_CHANNEL_PEER: the connection between two nodes of one region. */
enum hr_peer_channel { HR_CHANNEL_GOSSIP, HR_CHANNEL_PEER };

/* Selects the protocol that reads a message. On the wire: never renumbered. */
enum hr_peer_message_kind {
    HR_PEER_MESSAGE_SWIM = 1,         /* gossip/swim/swim.h */
    HR_PEER_MESSAGE_CAPS = 2,         /* region/global/strict/caps.h: shares of global caps */
    HR_PEER_MESSAGE_HEARTBEAT = 3,    /* region/ownership/quorum.h: ownership leases */
    HR_PEER_MESSAGE_STREAM = 4,       /* region/transfer/stream.h: hand-over and standby copies */
    HR_PEER_MESSAGE_CALL = 5,         /* region/routing/router.h: a request for the owner of its counters */
    HR_PEER_MESSAGE_ANSWER = 6,       /* ... and its answer */
    HR_PEER_MESSAGE_HOLD = 7,         /* region/commit/holds.h: one owner's part of a request with several owners */
    HR_PEER_MESSAGE_HELD = 8,         /* ... and its result */
    HR_PEER_MESSAGE_OUTCOME = 9,      /* ... commit or abort */
    HR_PEER_MESSAGE_CLOCK = 10,       /* region/ownership/clocks.h: wall clock; older nodes ignore it */
    HR_PEER_MESSAGE_CATALOG = 11,     /* gossip/sync/replicated_map.h: limits put at run time */
    HR_PEER_MESSAGE_OWNERSHIP = 12,   /* region/ownership/ballot.h: votes on the partition map */
    HR_PEER_MESSAGE_NUDGE = 13,       /* only between the workers of a node: a wake-up */
    HR_PEER_MESSAGE_CROSS_SHARD = 14, /* likewise: node/core/cross_shard.h */
    HR_PEER_MESSAGE_CROSS_SHARD_DONE = 15,
    HR_PEER_MESSAGE_USAGE = 16,        /* usage of loose caps. This and later kinds need protocol level 1 */
    HR_PEER_MESSAGE_STANDBY_HOLD = 17, /* region/fallback/unavailable.h: a request for a silent owner's standby */
    HR_PEER_MESSAGE_STANDBY_HELD = 18, /* ... and its answer */
    HR_PEER_MESSAGE_LATE_CHARGES = 19, /* region/fallback/late_charges.h */
    HR_PEER_MESSAGE_SIGNALS = 20,      /* gossip/sync/signal_exchange.h */
    HR_PEER_MESSAGE_LISTS = 21,        /* gossip/sync/list_exchange.h */
    HR_PEER_MESSAGE_ACTIVITY = 22,     /* node/admin/dashboard/exchange.h. From here on: protocol level 2 */
    HR_PEER_MESSAGE_HOT = 23,          /* region/hot/hot_wire.h */
    HR_PEER_MESSAGE_RELOAD = 24,       /* gossip/sync/reload_barrier.h */
    HR_PEER_MESSAGE_KIND_MAX = 24,
};

struct hr_peer_message {
    uint64_t to; /* a member's id; 0: to whichever node is at `address` */
    enum hr_peer_channel channel;
    enum hr_peer_message_kind kind;
    struct hr_span address; /* of a seed; else empty */
    struct hr_span body;
};

struct hr_outbox {
    uint8_t *ring;
    size_t bytes_max, first, used;
    uint32_t count;
    uint64_t dropped; /* for lack of room */
};

void hr_outbox_init(struct hr_outbox *outbox, size_t bytes_max, struct hr_bump *bump);

/* Copies the message. False: it does not fit, and is counted as dropped. */
bool hr_outbox_put(struct hr_outbox *outbox, const struct hr_peer_message *message);

/* Removes the oldest message; its spans are valid until the next call on the outbox. False: there is none. */
bool hr_outbox_next(struct hr_outbox *outbox, struct hr_peer_message *ret_message);

#endif
