/* Peers: this node's connections to the rpc addresses of others, for the packets between nodes (peer_wire.h).
 *
 * Two nodes use one connection, both ways: what is acknowledged then rides along with what is said, which spares two of
 * four packets of a forwarded request. It is the one that the node of the lower id has opened; until that is there, or
 * where the other node is of a version that does not listen, each writes on its own.
 *
 * A member's connection is opened when there is first something to send, and is kept. All packets that are
 * put for a member in one turn of the loop leave as one write. Nothing waits long for a peer: what could not be sent
 * within HR_PEER_WAIT_NS_MAX, or finds its queue full, is dropped and counted, for the protocols between nodes are made
 * for loss. After a failure it is not tried again for a while, which doubles each time up to HR_PEER_PAUSE_NS_MAX, and
 * begins small again when the peer is heard: a node that comes back is reached before its callers' deadlines.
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

#include <stdbool.h>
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

/* What packets for that member are encrypted with at present; borrowed for the call. NULL: they are not. */
typedef const struct hr_tls_context *hr_peers_tls(void *user, uint32_t member);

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
    uint64_t connects, failures; /* connections that were opened; that could not be, or broke */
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

/* A packet of this member has come. `inbound`: the connection that what is for it is to go by from now on, while that
 * is open and the member has not moved; 0: as before. */
void hr_peers_heard(struct hr_peers *peers, uint32_t member, uint64_t inbound, struct hr_now now);

/* To be called in each turn of the loop, before it waits: sends what was put, and tries again where something waits;
 * the loop is to turn at least each HR_PEER_PAUSE_NS_MAX. */
void hr_peers_turn(struct hr_peers *peers, struct hr_now now);

/* Closes all; what was not sent is dropped, and nothing can be put any more. */
void hr_peers_close(struct hr_peers *peers);

/* No handle is left on the loop. */
bool hr_peers_are_gone(const struct hr_peers *peers);

/* Borrowed, and kept up to date. */
const struct hr_peers_stats *hr_peers_stats(const struct hr_peers *peers);

#endif
