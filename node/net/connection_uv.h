/* Connections: all TCP connections of one worker, from the bytes that arrive to the answers that leave.
 *
 *   read callback -> TLS -> session (rpc/api/session.h) or codec (codec.h) -> role check -> serve -> outbox -> write
 *
 * All requests of one read are answered by one write. Two things wait for the end of the loop's iteration. A read with
 * just one small check, as from a client that does not pipeline, is batched with those of other connections. And if
 * some requests of a read wait for other nodes or for the store, the other answers are held back, so that one write may
 * take them all. In a region, and on a node with several workers, they are held for up to HR_ANSWERS_HELD_NS_MAX while
 * the connection has calls in flight. An idle loop has timers of whole milliseconds, so it may send them a millisecond
 * late.
 *
 * What is shared by all connections is held once: the buffer that is read into, and the outbox that answers are packed
 * into. A connection keeps bytes of its own only while a message is incomplete, or its peer reads too slowly; an idle
 * one is little more than libuv's handle.
 *
 * Back-pressure: from a peer that leaves more than HR_UNSENT_BYTES_HIGH of answers unread, or has as many requests in
 * flight as it may, nothing more is read until that is over (but for other nodes, see hr_connections_send). Answers to
 * what was accepted before may still come; a peer that lets them grow above HR_UNSENT_BYTES_MAX is closed.
 *
 * TLS handshakes get about HR_HANDSHAKES_NS_MAX of each turn, and the others wait in order. A crowd of new clients thus
 * delays neither answers nor heartbeats by more than that.
 *
 * A peer is closed if it takes none of its unread answers for HR_PARTIAL_NS_MAX, or takes that long over a TLS
 * handshake or a request (on the RPC port: over the next part of one). One that is idle between requests stays.
 *
 * A connection proves itself by a valid token or a sealed packet; on a node without tokens, by a request. When slots or
 * memory run out, the oldest unproven connections are closed to make room. The other doors leave an eighth of the slots
 * to the RPC port, where other nodes connect. The operator's port has slots of its own, and closes its least recently
 * used connection to make room. When clients have all slots, the RPC port still has a reserve for nodes and operators.
 *
 * Ending: a connection whose peer does not speak the protocol is sent what is to be sent, then shut down, and what
 * still comes in is thrown away until the peer closes too, or HR_ENDING_NS_MAX has passed: closing at once would reset
 * it, and could cost the peer the last answer.
 *
 * Thread: the loop's. Memory: heap. The process ignores SIGPIPE. */
#ifndef HR_NODE_NET_CONNECTION_UV_H
#define HR_NODE_NET_CONNECTION_UV_H

#include <stdint.h>
#include <uv.h>

#include "base/err.h"
#include "base/histogram.h"
#include "base/units.h"
#include "node/net/clock.h"
#include "node/net/doors.h"
#include "node/shard/shard.h"
#include "region/partition.h"
#include "rpc/api/session.h"

#define HR_CONNECTIONS_BITS 20 /* of a connection's slot, in its id */
#define HR_CONNECTIONS_MAX (UINT32_C(1) << HR_CONNECTIONS_BITS)

/* The reserve of each worker, and how much of it guests may use: operators, and connections not yet identified. The
 * rest is for the other nodes of the region. */
#define HR_RESERVED_GUESTS_MAX 32U
#define HR_RESERVED_MAX (HR_RESERVED_GUESTS_MAX + HR_REGION_NODES_MAX)

/* The longest answer. A longer one becomes an error. */
#define HR_ANSWER_BYTES_MAX (16U << 20)

#define HR_UNSENT_BYTES_LOW (64U << 10)
#define HR_UNSENT_BYTES_HIGH (256U << 10)
#define HR_UNSENT_BYTES_MAX (8U << 20)

/* The bound for all connections together. A connection that would exceed it is closed; a stranger (one that lacks a
 * required token) already at a quarter of it. */
#define HR_UNSENT_BYTES_ALL_MAX (UINT64_C(512) << 20)

/* The default bound for incomplete messages of all connections together; small ones do not count. A connection that
 * would exceed it gets an error and is closed. Other nodes may use all of it, clients three quarters. */
#define HR_PARTIAL_BYTES_ALL_MAX (UINT64_C(256) << 20)

/* How long answers are held back to share a write with later answers to the same connection. */
#define HR_ANSWERS_HELD_NS_MAX (HR_NS_PER_MS / 5)

#define HR_ENDING_NS_MAX (10 * HR_NS_PER_S)
#define HR_PARTIAL_NS_MAX (10 * HR_NS_PER_S)
#define HR_HANDSHAKES_NS_MAX (4 * HR_NS_PER_MS)

/* Serves one request as hr_shard_serve does, but must not return HR_SERVED_ELSEWHERE. */
typedef enum hr_served hr_connections_serve(void *user, const struct hr_call *call, struct hr_now now,
                                            struct hr_packer *out);

/* As hr_shard_prepare. */
typedef void hr_connections_prepare(void *user, struct hr_call *calls, uint32_t count);

/* As hr_shard_admit. */
typedef uint32_t hr_connections_admit(void *user, const struct hr_call *calls, uint32_t count, struct hr_now now,
                                      struct hr_packer *out);

/* Called after each read, before its bytes are served and the clock is read, so that other workers may act. */
typedef void hr_connections_yield(void *user);

/* Offers the socket of a new RPC connection. True: another worker has a duplicate of it, and serves it. */
typedef bool hr_connections_hand_off(void *user, int fd);

/* Takes the params of a notification `peer`, which come from another node (peer_wire.h). `inbound`: the connection, for
 * hr_connections_send, or 0 unless that node is known to read from it. True: the params announce that it does. */
typedef bool hr_connections_peer(void *user, uint64_t inbound, struct hr_span params, struct hr_now now);

/* True if the params of a notification `peer` hold a packet that a node of this cluster sealed. */
typedef bool hr_connections_is_sealed(void *user, struct hr_span params);

/* As hr_channel_page, after the role check. */
typedef bool hr_connections_page(void *user, struct hr_span path, struct hr_page *ret_page);

struct hr_connections_config {
    uv_loop_t *loop;
    const struct hr_clock *clock;     /* borrowed permanently */
    uint32_t connections_max;         /* open at a time, without the reserve: 1 to HR_CONNECTIONS_MAX */
    struct hr_session_limits session; /* of each */
    const struct hr_template
        *template;              /* of the maps of checks (rpc/api/session.h): borrowed permanently. NULL: none */
    uint64_t partial_bytes_max; /* 0: HR_PARTIAL_BYTES_ALL_MAX */
    hr_connections_serve *serve;
    hr_connections_prepare *prepare;     /* NULL: nothing is prepared */
    hr_connections_admit *admit;         /* NULL: each is served by itself */
    hr_connections_yield *yield;         /* may be NULL */
    hr_connections_hand_off *hand_off;   /* NULL: all connections stay */
    hr_connections_peer *peer;           /* NULL: such notifications are ignored */
    hr_connections_is_sealed *is_sealed; /* NULL: no connection proves to be a node's */
    hr_connections_page *page;           /* NULL: there are none */
    void *user;                          /* of all these */
    const struct hr_doors *doors;        /* borrowed permanently. NULL: the RPC alone, in cleartext and open to all */
};

struct hr_door_stats {
    uint64_t open, total, refused;
    uint64_t requests; /* that a codec has read */
};

struct hr_connections_stats {
    uint32_t open;           /* these three: without the operator's port */
    uint64_t total;          /* accepted, and served */
    uint64_t refused;        /* too many */
    uint32_t reserved;       /* of `open`, those in the reserve */
    uint64_t refused_guests; /* of `refused`, those that `total` has counted too */
    uint64_t accept_failures;
    uint64_t closed_slow;   /* peers that did not read, or stopped within a message */
    uint64_t closed_broken; /* that did not speak the protocol */
    uint64_t closed_full;   /* for whose message there was no room */
    uint64_t closed_tls;    /* whose handshake or records were bad */
    uint64_t evicted;       /* to make room for a new one */
    uint64_t paused;        /* times that a connection was not read from for a while */
    uint64_t bytes_in, bytes_out;
    uint64_t requests[HR_METHOD_UNKNOWN + 1]; /* by method, notifications included; last: refused, unread */
    uint64_t errors[HR_CODE_COUNT];           /* answers that are one, by code */
    uint64_t codec_calls;                     /* of `requests`, those that codecs submitted */
    uint64_t answers_too_long;
    uint64_t unclaimed;     /* answers whose connection was gone */
    uint64_t unsent_bytes;  /* at present */
    uint64_t partial_bytes; /* at present, the small ones not counted */
    hr_ns read_late_at;     /* when a node without peers last kept reading requests late; 0: never */
    struct hr_door_stats doors[HR_DOOR_COUNT];
    struct hr_histogram latency; /* from read to written, of requests answered at once */
};

/* The connections that count towards connections_max. */
static inline uint32_t hr_connections_clients(const struct hr_connections_stats *stats)
{
    return stats->open - stats->reserved;
}

/* With so many of them, the doors other than the RPC port are full. */
static inline uint32_t hr_connections_doors_max(uint32_t connections_max)
{
    return connections_max - connections_max / 8;
}

struct hr_connections;

/* NULL: no memory. */
HR_MUST struct hr_connections *hr_connections_new(const struct hr_connections_config *config);

void hr_connections_free(struct hr_connections *connections);

/* In the connection callback of a listener, with the status that it was called with. */
void hr_connections_accept(struct hr_connections *connections, enum hr_door door, uv_stream_t *listener, int status);

/* Takes ownership of an accepted socket, and serves or refuses it. */
void hr_connections_adopt(struct hr_connections *connections, enum hr_door door, int fd);

/* Before a listener is closed, which would reset the connections that wait in its backlog: takes them. */
void hr_connections_accept_last(struct hr_connections *connections, enum hr_door door, uv_stream_t *listener);

/* After the doors' tokens have changed: gives each connection the role that its token has now. */
void hr_connections_review_roles(struct hr_connections *connections);

/* Answers a request that had to wait: pack the answer into the packer from begin, then call end. The next
 * hr_connections_turn sends it, at the latest. If nothing was packed, do not call end. */
struct hr_packer hr_connections_begin_answer(struct hr_connections *connections);
void hr_connections_end_answer(struct hr_connections *connections, const struct hr_call *call,
                               struct hr_packer *answer);

/* Sends whole messages to another node at once, on the connection with that id. False: it is closed, or it is full and
 * takes more later. Use it only for a node that has proved itself, because back-pressure no longer stops reads from
 * this connection. */
bool hr_connections_send(struct hr_connections *connections, uint64_t id, const uv_buf_t *messages);
bool hr_connections_is_open(const struct hr_connections *connections, uint64_t id);

/* True if the connection is open, and its peer has shown one of the cluster's certificates over TLS. */
bool hr_connections_has_node_tls(const struct hr_connections *connections, uint64_t id);

/* Sets TCP_NODELAY and TCP_USER_TIMEOUT on a connection between two nodes. Without the timeout, TCP would retransmit
 * for a quarter of an hour across a cut, and its back-off would delay recovery after the network has healed. */
#define HR_PEER_STALL_NS_MAX (2 * HR_NS_PER_S)
void hr_connection_tune_peer(uv_tcp_t *tcp);

/* Serves the batch of small checks, and resumes connections that were paused. Call it in each iteration before the loop
 * waits, until it returns false. True: it did something, so answers may be ready. */
bool hr_connections_resume(struct hr_connections *connections, struct hr_now now);

/* Call it in each iteration before the loop waits. Sends the outbox, closes connections whose deadline has passed, and
 * gives clients their time to be read again. */
void hr_connections_turn(struct hr_connections *connections, struct hr_now now);

/* The steady time at which the loop must run again, even without an event. */
hr_ns hr_connections_deadline(const struct hr_connections *connections);

/* The longest that a request of the last turn has waited to be read. Only a node with peers makes requests wait. */
hr_ns hr_connections_read_wait(const struct hr_connections *connections);

/* True if the last turn used up its time for clients' requests. */
bool hr_connections_was_turn_full(const struct hr_connections *connections);

/* The first step of a clean stop: codecs tell their clients to go elsewhere. The count is of those that are still
 * there; any thread may ask for it. */
void hr_connections_drain_doors(struct hr_connections *connections);
uint32_t hr_connections_draining_count(const struct hr_connections *connections);

/* The further steps, in order: stop reading from clients, but not from other nodes; stop reading altogether; close each
 * connection once its answers are sent; close all at once. */
void hr_connections_stop_requests(struct hr_connections *connections);
void hr_connections_stop_reading(struct hr_connections *connections);
void hr_connections_end_all(struct hr_connections *connections, struct hr_now now);
void hr_connections_close_all(struct hr_connections *connections);

/* No handle is left on the loop. */
bool hr_connections_are_gone(const struct hr_connections *connections);

/* Borrowed, and kept up to date. */
const struct hr_connections_stats *hr_connections_stats(const struct hr_connections *connections);

#endif
