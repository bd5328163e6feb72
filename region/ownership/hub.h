/* Hub: idle nodes exchange their heartbeats through one of them, the hub, so that each sends one packet for all its
 * peers (docs/internals/adr/0063). The heartbeats and their interval are the same on either path.
 *
 * Two nodes use the hub only while both offer to. A node stops offering when it is busy, or when a heartbeat is late.
 * The peers take turns to get their heartbeat directly, so a broken link makes one late.
 *
 * Message (HR_PEER_MESSAGE_RELAY), little-endian, any number of: sender 8, receiver 8, nanoseconds that it has waited
 * 4, and a clock message, which may be empty, and a heartbeat, each after its length 1.
 *
 * Thread: the owner's. Pure. */
#ifndef HR_REGION_OWNERSHIP_HUB_H
#define HR_REGION_OWNERSHIP_HUB_H

#include "base/le.h"
#include "region/ownership/quorum.h"

/* In a smaller region the hub saves little or nothing. */
#define HR_HUB_NODES_MIN 5
#define HR_HUB_BODY_BYTES_MAX (HR_HEARTBEAT_BYTES_MAX - HR_PARTITION_SET_BYTES)

struct hr_relayed {
    uint64_t from, to;
    hr_ns at; /* when it would have arrived without waiting; never before it was sent */
    struct hr_relayed_body {
        uint8_t bytes;
        char at[HR_HUB_BODY_BYTES_MAX];
    } clock, heartbeat;
};

struct hr_hub {
    struct hr_view *view;
    hr_ns busy_until;
    hr_node_set contacts; /* at the last tick, if it was idle */
    uint8_t slot;         /* of the hub; HR_PEER_NONE: this node */
    struct hr_hub_peer {
        hr_ns direct_until;
        bool offers, is_in_step, is_relayed; /* for the due heartbeat: offers the hub; timed by it; sent by it */
        struct hr_relayed_body clock;        /* the clock message to send with that heartbeat */
        uint32_t count;                      /* of its queue */
        hr_ns flush_at;
    } peers[HR_REGION_NODES_MAX];
    struct hr_relayed queues[HR_REGION_NODES_MAX][HR_REGION_NODES_MAX]; /* by the slot of the next hop */
};

/* This node is using its direct links, so its heartbeats go over them for a while. */
void hr_hub_note_busy(struct hr_hub *hub, hr_ns now);

/* In each tick: choose the paths of the due heartbeats, send each one's clock message and then itself, and flush. */
void hr_hub_choose(struct hr_hub *hub, hr_ns now);
void hr_hub_send(struct hr_hub *hub, const struct hr_peer *peer, enum hr_peer_message_kind kind, struct hr_span body,
                 hr_ns now);
void hr_hub_flush(struct hr_hub *hub, hr_ns now);

/* When collected heartbeats are next to be sent on; INT64_MAX: there are none. */
hr_ns hr_hub_deadline(const struct hr_hub *hub);

/* When the peer's next heartbeat is due. Relayed ones go by the hub's clock, so that they reach it together. */
hr_ns hr_hub_next_beat(const struct hr_hub *hub, const struct hr_peer *peer, hr_ns now);

/* Reads a peer's message up to the next entry for this node, and queues those for others. False: there is none. */
bool hr_hub_read(struct hr_hub *hub, const struct hr_peer *sender, struct hr_le_reader *in, hr_ns now,
                 struct hr_relayed *ret_entry);

#endif
