/* Net: the links between simulated nodes, one for each direction. A packet that is sent is lost, or delivered once or
 * twice, later, perhaps behind packets that were sent after it.
 *
 * Two channels, as the product has (gossip/message/outbox.h): on the gossip channel a packet may be lost, doubled and
 * overtaken; the peer channel is a TCP connection: in order, nothing twice, a loss costs a retransmission's time, and
 * only a cut loses what is under way.
 *
 * Thread: one at a time. Memory: heap. */
#ifndef HR_CHAOS_WORLD_NET_H
#define HR_CHAOS_WORLD_NET_H

#include <stdint.h>

#include "base/err.h"
#include "base/rng.h"
#include "base/span.h"
#include "base/units.h"
#include "chaos/world/random.h"
#include "gossip/message/outbox.h"

#define HR_SIM_PPM_PER_PERCENT 10000U
#define HR_SIM_PPM_PER_MILLE 1000U

/* All zero: a perfect link. */
struct hr_sim_link {
    hr_ns delay_ns;                    /* the least there is */
    hr_ns jitter_ns;                   /* on top of it, exponential with this mean */
    hr_ns spread_ns;                   /* on top of both, uniform from 0 to this */
    uint32_t loss_ppm;                 /* of packets */
    uint32_t twice_ppm;                /* delivered a second time, later */
    uint32_t overtake_ppm;             /* held back for up to overtake_ns */
    hr_ns overtake_ns;                 /* 0: ten times delay and jitter */
    bool keeps_order;                  /* the gossip channel loses and doubles packets, but does not reorder them */
    uint64_t bytes_per_s;              /* 0: no bound */
    uint32_t queue_bytes;              /* a packet that would put more under way is dropped; 0: 8 MiB */
    bool is_dead[HR_CHANNEL_PEER + 1]; /* this channel loses everything, and the other one works */
    uint32_t cuts;                     /* faults that cut it now; 0: none does */
    uint32_t clogs; /* faults that hold all packets back; they are delivered when none does any more */
};

struct hr_sim_packet {
    uint32_t from, to;
    enum hr_peer_channel channel;
    struct hr_span bytes;
};

struct hr_sim_net_counts {
    uint64_t sent, delivered, lost, doubled, cut, refused;
};

struct hr_net;

/* NULL: no memory. */
struct hr_net *hr_net_new(uint32_t node_count, uint64_t seed);
void hr_net_free(struct hr_net *net);

/* For reading, and for faults to change. */
struct hr_sim_link *hr_net_link(struct hr_net *net, uint32_t from, uint32_t to);

/* How long the link's delay and its losses can hold up a packet of the peer channel. */
hr_ns hr_net_delay_ns(const struct hr_net *net, uint32_t from, uint32_t to);

/* Copies the packet. It is lost without a word where the link loses it, or more than the link holds is under way. */
void hr_net_send(struct hr_net *net, const struct hr_sim_packet *packet, hr_ns now);

/* When the next packet arrives; INT64_MAX: none is under way but on clogged links. */
hr_ns hr_net_deadline(const struct hr_net *net);

/* The next packet that has arrived; its bytes are good until the next call. False: none has. */
bool hr_net_receive(struct hr_net *net, hr_ns now, struct hr_sim_packet *ret_packet);

/* What was held back on this link leaves now. */
void hr_net_unclog(struct hr_net *net, uint32_t from, uint32_t to, hr_ns now);

/* The link is wider than it was: what queued up before it goes on at once. */
void hr_net_widen(struct hr_net *net, uint32_t from, uint32_t to, hr_ns now);

/* If this link's packets would hold up new ones beyond that time, they arrive at that time, in their order. */
void hr_net_hasten(struct hr_net *net, uint32_t from, uint32_t to, hr_ns by);

/* Packets that arrive at a paused node wait, as in its kernel, and are received in order when it resumes. */
void hr_net_pause(struct hr_net *net, uint32_t node, bool is_paused);

/* Ends every cut. */
void hr_net_heal(struct hr_net *net);

/* All that is under way to or from a node is lost, as its connections are. */
void hr_net_drop_node(struct hr_net *net, uint32_t node);

struct hr_sim_net_counts hr_net_counts(const struct hr_net *net);

#endif
