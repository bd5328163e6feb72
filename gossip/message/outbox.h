/* Outbox: messages of one node to others, waiting to be sealed and sent. The effects of every protocol between nodes.
 *
 * A message is a kind, whom it is for, on which channel it goes, and a body of plain bytes. Messages on one channel to
 * one member leave in order; any may be lost, doubled or late, and every protocol is made for that. When the outbox is
 * full a message is dropped and counted: nothing ever waits for a peer.
 *
 * Thread: the owner's. Pure. Memory: handed in, a ring of bytes. */
#ifndef HR_GOSSIP_MESSAGE_OUTBOX_H
#define HR_GOSSIP_MESSAGE_OUTBOX_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "base/bump.h"
#include "base/span.h"

/* The longest body. One sealed message is at most HR_PEER_MESSAGE_BYTES_MAX and what the envelope adds (envelope.h). */
#define HR_PEER_MESSAGE_BYTES_MAX (256U << 10)

/* HR_CHANNEL_GOSSIP: nng, to any region. HR_CHANNEL_PEER: the connection between two nodes of one region. */
enum hr_peer_channel { HR_CHANNEL_GOSSIP, HR_CHANNEL_PEER };

/* On the wire: never renumbered. What a message is about, and so which protocol reads it. */
enum hr_peer_message_kind {
    HR_PEER_MESSAGE_SWIM = 1,      /* gossip/swim/swim.h */
    HR_PEER_MESSAGE_CAPS = 2,      /* region/global/strict/caps.h: shares of global caps */
    HR_PEER_MESSAGE_HEARTBEAT = 3, /* region/ownership/quorum.h: who hears whom within the region */
    HR_PEER_MESSAGE_STREAM = 4,    /* region/transfer/stream.h: hand-over and standby copies */
    HR_PEER_MESSAGE_CALL = 5,      /* region/routing/router.h: a request for the owner of its counters */
    HR_PEER_MESSAGE_ANSWER = 6,    /* ... and its answer */
    HR_PEER_MESSAGE_HOLD = 7,      /* region/commit/holds.h: one owner's part of a request with several owners */
    HR_PEER_MESSAGE_HELD = 8,      /* ... and what became of it */
    HR_PEER_MESSAGE_SETTLE = 9,    /* ... commit or give back */
    HR_PEER_MESSAGE_CLOCK =
        10, /* region/ownership/clocks.h: the sender's wall clock. Older nodes take no notice of it */
    HR_PEER_MESSAGE_CATALOG = 11,     /* limits that were put at run time */
    HR_PEER_MESSAGE_OWNERSHIP = 12,   /* region/ownership/ownership.h: votes on who owns what */
    HR_PEER_MESSAGE_NUDGE = 13,       /* between the workers of one node only: there is something to be looked at */
    HR_PEER_MESSAGE_CROSS_SHARD = 14, /* likewise: node/core/cross_shard.h */
    HR_PEER_MESSAGE_CROSS_SHARD_DONE = 15,
    HR_PEER_MESSAGE_USAGE = 16,        /* usage of loose caps. This and later kinds need protocol level 1 */
    HR_PEER_MESSAGE_STANDBY_HOLD = 17, /* region/fallback/unavailable.h: a request for a silent owner's standby */
    HR_PEER_MESSAGE_STANDBY_HELD = 18, /* ... and its answer */
    HR_PEER_MESSAGE_LEDGER = 19,   /* region/fallback/late_charges.h: charges for what was admitted without the owner */
    HR_PEER_MESSAGE_SIGNALS = 20,  /* gossip/sync/signal_exchange.h */
    HR_PEER_MESSAGE_LISTS = 21,    /* gossip/sync/list_exchange.h */
    HR_PEER_MESSAGE_ACTIVITY = 22, /* node/admin/dashboard/exchange.h. From here on: protocol level 2 */
    HR_PEER_MESSAGE_HOT = 23,      /* region/hot/hot_wire.h */
    HR_PEER_MESSAGE_RELOAD = 24,   /* gossip/sync/reload_barrier.h */
    HR_PEER_MESSAGE_KIND_MAX = 24, /* no kind is greater */
};

struct hr_peer_message {
    uint64_t to; /* a member's id; 0: to `address`, where nobody is known yet */
    enum hr_peer_channel channel;
    enum hr_peer_message_kind kind;
    struct hr_span address; /* of a seed; else empty */
    struct hr_span body;
};

struct hr_outbox {
    uint8_t *ring;
    size_t bytes_max, first, used;
    uint32_t count;
    uint64_t dropped; /* messages for which there was no room */
};

void hr_outbox_init(struct hr_outbox *outbox, size_t bytes_max, struct hr_bump *bump);

/* Copies the message. False, and counted: there is no room. */
bool hr_outbox_put(struct hr_outbox *outbox, const struct hr_peer_message *message);

/* Takes the oldest message out; its spans are good until the next call on the outbox. False: there is none. */
bool hr_outbox_next(struct hr_outbox *outbox, struct hr_peer_message *ret_message);

#endif
