/* Peers: this node's connections to the rpc addresses of others, for the packets between nodes (peer_wire.h).
 *
 * Two nodes share one connection for both directions. TCP's acknowledgements then travel with data, which saves two of
 * the four segments of a forwarded request. They use the connection that the node with the lower id has opened. Until
 * it exists, or if the other node's version does not read from it, each writes on its own connection.
 *
 * A member's connection is opened for its first packet, and stays open. All packets for a member in one iteration of
 * the loop leave in one write. A packet that finds the queue full, or cannot be sent within HR_PEER_WAIT_NS_MAX, is
 * dropped and counted, since the protocols between nodes tolerate loss. Reconnecting backs off exponentially up to
 * HR_PEER_PAUSE_NS_MAX. A packet from the peer resets the back-off, so that a node that comes back is reached before
 * its callers' deadlines. A connection is replaced when the member's name has lost the address that it leads to.
 *
 *   IDLE -> CONNECTING -> OPEN -> CLOSING -> IDLE
 *
 * With cluster.tls, the connection to a member that can do so begins with HR_NODE_TLS_PREFACE and a mutual handshake,
 * which is part of CONNECTING; and no packet for that member goes by a connection in cleartext, whoever opened it.
 *
 * Packets come in as notifications, here and at the listener (connection_uv.h).
 *
 * Thread: the loop's. Memory: heap, for each member at most twice HR_PEER_QUEUE_BYTES_MAX, and for the longest message.
 * The process ignores SIGPIPE. */
#ifndef HR_NODE_NET_PEER_UV_H
#define HR_NODE_NET_PEER_UV_H

#include <stdint.h>
#include <uv.h>

#include "base/err.h"
#include "base/span.h"
#include "base/units.h"
#include "node/net/clock.h"
#include "node/net/connection_uv.h"

#define HR_PEER_QUEUE_BYTES_MAX (4U << 20) /* waiting for one member, while as much again is being written */
#define HR_PEER_CONNECT_NS_MAX HR_NS_PER_S
#define HR_PEER_WAIT_NS_MAX HR_NS_PER_S /* a packet, for a connection */
#define HR_PEER_PAUSE_NS_MIN (2 * HR_NS_PER_MS)
#define HR_PEER_PAUSE_NS_MAX (200 * HR_NS_PER_MS)

/* Takes the params of a notification `peer` that a member has sent back. */
typedef void hr_peers_take(void *user, struct hr_span params);

/* The TLS context at present, borrowed for the call. */
typedef const struct hr_tls_context *hr_peers_tls(void *user);

struct hr_peers_config {
    uv_loop_t *loop;
    const struct hr_clock *clock;       /* borrowed permanently */
    uint32_t peers_max;                 /* members are numbered below it */
    struct hr_connections *connections; /* that others have opened: borrowed permanently. NULL: none is used */
    hr_peers_take *take;
    void *user;
    hr_peers_tls *tls; /* may be NULL */
};

struct hr_peers_stats {
    uint32_t open;
    uint64_t connects, failures; /* connections that were opened; that failed to open, or broke */
    uint64_t packets, bytes;     /* handed to the system */
    uint64_t bytes_in;
    uint64_t writes;
    uint64_t dropped; /* packets */
};

struct hr_peers;

/* NULL: no memory. */
HR_MUST struct hr_peers *hr_peers_new(const struct hr_peers_config *config);

void hr_peers_free(struct hr_peers *peers);

/* Copies one sealed packet for a member, whose rpc address this is: "HOST:PORT". False, and counted: it is dropped. */
bool hr_peers_put(struct hr_peers *peers, uint32_t member, struct hr_span address, struct hr_span packet,
                  struct hr_now now);

/* Opens the connection ahead of the first packet, if there is none. */
void hr_peers_connect(struct hr_peers *peers, uint32_t member, struct hr_span address, struct hr_now now);

/* Reports a packet from this member, which resets the back-off. `inbound`: a connection of the member on which to send
 * its packets, unless one is in use already; 0: none. It is used while it is open and the member keeps its address. */
void hr_peers_heard(struct hr_peers *peers, uint32_t member, uint64_t inbound, struct hr_now now);

/* Call it in each iteration before the loop waits, and at least every HR_PEER_PAUSE_NS_MAX. Sends the queued packets,
 * and reconnects to members for which some are waiting. */
void hr_peers_turn(struct hr_peers *peers, struct hr_now now);

/* Closes all; what was not sent is dropped, and nothing can be put any more. */
void hr_peers_close(struct hr_peers *peers);

/* No handle is left on the loop. */
bool hr_peers_are_gone(const struct hr_peers *peers);

/* Borrowed, and kept up to date. */
const struct hr_peers_stats *hr_peers_stats(const struct hr_peers *peers);

#endif
