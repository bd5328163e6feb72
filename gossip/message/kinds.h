/* Peer message kinds: the one table of all messages between nodes and between the workers of a node.
 *
 * The enum, the envelope's validation, the senders' channel and level checks, and the core's routing all follow from
 * it. node/core/core_messages.c has the handler of each kind.
 *
 * Pure. */
#ifndef HR_GOSSIP_MESSAGE_KINDS_H
#define HR_GOSSIP_MESSAGE_KINDS_H

#include <stdint.h>

#include "base/assert.h"

/* HR_CHANNEL_GOSSIP: nng, to any region. HR_CHANNEL_PEER: the connection between two nodes of one region. */
enum hr_peer_channel { HR_CHANNEL_GOSSIP, HR_CHANNEL_PEER };

/* The nodes that may send a kind. A message from any other node is ignored. */
enum hr_peer_senders {
    HR_SENDERS_ANYONE,        /* also nodes that are not members yet */
    HR_SENDERS_CLUSTER,       /* all members */
    HR_SENDERS_REGION,        /* members of this region */
    HR_SENDERS_OTHER_REGIONS, /* members of other regions */
    HR_SENDERS_OWN_NODE,      /* only this node's workers: the kind is never sealed */
};

enum hr_peer_receiver {
    HR_RECEIVER_NODE,   /* the first worker, while the others are paused */
    HR_RECEIVER_WORKER, /* the worker that it is addressed to; the node's other workers may send it too */
};

/* Name, wire number, protocol level (protocol_level.h), channel, senders, receiver; and where the body is defined.
 * Numbers are consecutive, and a released row never changes. SWIM and CATCH_UP may take either channel. */
/* clang-format off */
#define HR_PEER_MESSAGE_LIST(X)                                                                                       \
    X(HR_PEER_MESSAGE_SWIM,              1, 0, GOSSIP, ANYONE,        NODE)   /* gossip/swim/swim_wire.h */           \
    X(HR_PEER_MESSAGE_CAPS,              2, 0, GOSSIP, OTHER_REGIONS, NODE)   /* region/global/strict/cap_wire.h */   \
    X(HR_PEER_MESSAGE_HEARTBEAT,         3, 0, PEER,   REGION,        NODE)   /* region/ownership/quorum.h */         \
    X(HR_PEER_MESSAGE_STREAM,            4, 0, PEER,   REGION,        NODE)   /* region/transfer/stream.h */          \
    X(HR_PEER_MESSAGE_CALL,              5, 0, PEER,   REGION,        WORKER) /* region/routing/call_wire.h */        \
    X(HR_PEER_MESSAGE_ANSWER,            6, 0, PEER,   REGION,        WORKER) /* region/routing/call_wire.h */        \
    X(HR_PEER_MESSAGE_HOLD,              7, 0, PEER,   REGION,        WORKER) /* region/routing/call_wire.h */        \
    X(HR_PEER_MESSAGE_HELD,              8, 0, PEER,   REGION,        WORKER) /* region/routing/call_wire.h */        \
    X(HR_PEER_MESSAGE_OUTCOME,           9, 0, PEER,   REGION,        WORKER) /* region/routing/call_wire.h */        \
    X(HR_PEER_MESSAGE_CLOCK,            10, 0, PEER,   REGION,        NODE)   /* region/ownership/clocks.h */         \
    X(HR_PEER_MESSAGE_CATALOG,          11, 0, GOSSIP, CLUSTER,       NODE)   /* gossip/sync/replicated_map.h */      \
    X(HR_PEER_MESSAGE_OWNERSHIP,        12, 0, PEER,   REGION,        NODE)   /* region/ownership/ballot.h */         \
    X(HR_PEER_MESSAGE_NUDGE,            13, 0, PEER,   OWN_NODE,      WORKER) /* empty: a wake-up */                  \
    X(HR_PEER_MESSAGE_CROSS_SHARD,      14, 0, PEER,   OWN_NODE,      WORKER) /* node/core/cross_shard.h */           \
    X(HR_PEER_MESSAGE_CROSS_SHARD_DONE, 15, 0, PEER,   OWN_NODE,      WORKER) /* node/core/cross_shard.h */           \
    X(HR_PEER_MESSAGE_USAGE,            16, 1, GOSSIP, OTHER_REGIONS, NODE)   /* region/global/loose/wire.h */        \
    X(HR_PEER_MESSAGE_STANDBY_HOLD,     17, 1, PEER,   REGION,        WORKER) /* region/fallback/unavailable.h */     \
    X(HR_PEER_MESSAGE_STANDBY_HELD,     18, 1, PEER,   REGION,        WORKER) /* region/fallback/unavailable.h */     \
    X(HR_PEER_MESSAGE_LATE_CHARGES,     19, 1, PEER,   REGION,        WORKER) /* region/fallback/journal.h */         \
    X(HR_PEER_MESSAGE_SIGNALS,          20, 1, PEER,   REGION,        WORKER) /* gossip/sync/signal_exchange.h */     \
    X(HR_PEER_MESSAGE_LISTS,            21, 1, GOSSIP, CLUSTER,       NODE)   /* gossip/sync/table_exchange.h */      \
    X(HR_PEER_MESSAGE_ACTIVITY,         22, 2, PEER,   REGION,        NODE)   /* node/admin/dashboard/exchange.h */   \
    X(HR_PEER_MESSAGE_HOT,              23, 2, PEER,   REGION,        WORKER) /* region/hot/hot_wire.h */             \
    X(HR_PEER_MESSAGE_RELOAD,           24, 2, PEER,   REGION,        NODE)   /* gossip/sync/reload_barrier.h */      \
    X(HR_PEER_MESSAGE_SEARCH,           25, 3, GOSSIP, CLUSTER,       NODE)   /* node/daemon/daemon.h */              \
    X(HR_PEER_MESSAGE_BACKUP,           26, 3, PEER,   REGION,        NODE)   /* node/core/backup/step.h */           \
    X(HR_PEER_MESSAGE_PLACEMENT,        27, 3, PEER,   REGION,        NODE)   /* node/core/placement_check.h */       \
    X(HR_PEER_MESSAGE_OVERRIDES,        28, 3, GOSSIP, CLUSTER,       NODE)   /* gossip/sync/table_exchange.h */      \
    X(HR_PEER_MESSAGE_CATCH_UP,         29, 4, GOSSIP, CLUSTER,       NODE)   /* node/core/catch_up.h */              \
    X(HR_PEER_MESSAGE_MARKS,            30, 4, GOSSIP, CLUSTER,       NODE)   /* gossip/sync/table_exchange.h */      \
    X(HR_PEER_MESSAGE_RELAY,            31, 4, PEER,   REGION,        NODE)   /* region/ownership/hub.h */            \
    X(HR_PEER_MESSAGE_UNUSED,           32, 6, PEER,   REGION,        NODE)   /* node/admin/status/unused.h */        \
    X(HR_PEER_MESSAGE_DETOUR,           33, 6, GOSSIP, OTHER_REGIONS, NODE)   /* gossip/message/detour.h */           \
    X(HR_PEER_MESSAGE_REMOTE_CLOCK,     34, 6, GOSSIP, OTHER_REGIONS, NODE)   /* region/ownership/remote_clocks.h */  \
    X(HR_PEER_MESSAGE_DRIFT,            35, 6, GOSSIP, CLUSTER,       NODE)   /* node/admin/drift/drift.h */
/* clang-format on */

enum hr_peer_message_kind {
#define X(name, number, ...) name = (number),
    HR_PEER_MESSAGE_LIST(X)
#undef X
};

/* The highest number, which is the count of rows. */
#define HR_PEER_MESSAGE_ONE(...) 1,
#define HR_PEER_MESSAGE_KIND_MAX ((unsigned)sizeof((const char[]){HR_PEER_MESSAGE_LIST(HR_PEER_MESSAGE_ONE)}))

struct hr_peer_message_info {
    uint32_t level; /* only members of this level or higher can read the kind */
    enum hr_peer_channel channel;
    enum hr_peer_senders senders;
    enum hr_peer_receiver receiver;
};

static inline bool hr_peer_message_is_known(unsigned number)
{
    return number >= 1 && number <= HR_PEER_MESSAGE_KIND_MAX;
}

static inline const struct hr_peer_message_info *hr_peer_message_info(enum hr_peer_message_kind kind)
{
    static const struct hr_peer_message_info table[HR_PEER_MESSAGE_KIND_MAX + 1] = {
#define X(name, number, level, channel, senders, receiver) \
    [name] = {level, HR_CHANNEL_##channel, HR_SENDERS_##senders, HR_RECEIVER_##receiver},
        HR_PEER_MESSAGE_LIST(X)
#undef X
    };
    hr_assert(hr_peer_message_is_known(kind));
    return &table[kind];
}

#endif
