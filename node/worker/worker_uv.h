/* Worker: drives one core on one libuv loop, with its connections, timer, store batches and transports.
 *
 * A turn runs in each iteration of the loop, before it waits for events. It handles the store's result, gossip packets,
 * the core's timers, ready answers, the next batch and outgoing packets, so the writes of all requests of one iteration
 * are combined. Requests and packets from the region's nodes are handled earlier, in the read callbacks
 * (connection_uv.h).
 *
 * A node has one or more workers, each with its own loop, core and thread. They share the clock and the store, whose
 * tickets carry the worker's number. They exchange messages at the end of each turn (worker_pool_uv.h), and they drain
 * together: each serves the others until all have answered their clients.
 *
 * Thread: the loop's, except for hr_worker_persisted. Memory: heap. The process must ignore SIGPIPE. */
#ifndef HR_NODE_WORKER_WORKER_UV_H
#define HR_NODE_WORKER_WORKER_UV_H

#include <stdint.h>
#include <uv.h>

#include "base/err.h"
#include "base/units.h"
#include "gossip/transport/gossip_nng.h"
#include "node/core/core.h"
#include "node/net/clock.h"
#include "node/net/connection_uv.h"
#include "node/net/peer_uv.h"
#include "node/text/address_text.h"
#include "node/text/problem.h"
#include "node/worker/worker_pool_uv.h"
#include "storage/storage.h"

/* Buffer for gossip packets that have not been handled yet. */
#define HR_WORKER_INBOX_BYTES (8U << 20)

/* Longest delay of packets to other nodes while there is more input to read. */
#define HR_PACKETS_HELD_NS_MAX (HR_NS_PER_MS / 10)

struct hr_worker;

/* Answers a method that is not a shard's, at once. If it packs nothing, the answer is UNIMPLEMENTED. */
typedef void hr_worker_control(void *user, const struct hr_call *call, struct hr_now now, struct hr_packer *out);

/* Begins to answer audit.search, chaos.clock or reload. HR_SERVED_WAITING: the answer follows in a later turn, through
 * hr_worker_end_answer. */
typedef enum hr_served hr_worker_deferred(void *user, const struct hr_call *call, struct hr_packer *out);

/* Called in each turn. */
typedef void hr_worker_turn(void *user, struct hr_now now);

/* Called when the worker has no handle left on the loop. */
typedef void hr_worker_stopped(void *user);

/* What serves the method `reload`. Zero-filled: nothing does. */
struct hr_worker_reloads {
    hr_worker_deferred *begin;
    hr_worker_turn *turn;
    void *user;
};

struct hr_worker_config {
    uv_loop_t *loop;      /* run by the caller, through hr_worker_run if there is a worker pool */
    struct hr_core *core; /* loaded and restored; this and the next two must outlive the worker */
    const struct hr_clock *clock;
    struct hr_store *store;      /* NULL: nothing is saved */
    uint16_t number;             /* among the node's workers */
    bool shares_port;            /* other workers listen on the same port: SO_REUSEPORT */
    struct hr_worker_pool *pool; /* NULL if this is the only worker */
    struct hr_address listen;    /* a host name is resolved, which may block; port 0: any free port */
    /* the other listeners and all access rules; must outlive the worker. NULL: RPC only */
    const struct hr_doors *doors;
    const struct hr_worker *first; /* the worker whose ports to share; NULL: use the configured ports */
    bool has_peers;                /* the node is not standalone */
    /* the worker sets `take` and `user`; `listen` is NULL if another worker listens or the node is standalone */
    struct hr_gossip_config gossip;
    uint32_t connections_max; /* 1 to HR_CONNECTIONS_MAX */
    struct hr_session_limits session;
    uint64_t partial_bytes_max;   /* as in connection_uv.h */
    hr_worker_control *control;   /* may be NULL */
    hr_worker_deferred *deferred; /* may be NULL */
    hr_connections_page *page;    /* may be NULL */
    hr_worker_turn *turn;         /* may be NULL */
    hr_worker_stopped *stopped;   /* may be NULL */
    void *user;                   /* passed to the five callbacks */
    struct hr_worker_reloads reloads;
};

/* Opens the listeners. Requests are answered as soon as the loop runs. HR_E_IO: it cannot listen; *ret_problem says
 * why. HR_E_MEMORY: out of memory or descriptors. HR_E_RANGE: connections_max is out of range. After an error, handles
 * may still be closing, so run the loop once more before closing it. */
HR_MUST enum hr_err hr_worker_open(const struct hr_worker_config *config, struct hr_worker **ret_worker,
                                   struct hr_problem *ret_problem);

/* The port of the RPC listener, or of that door; 0: the door is off. */
uint16_t hr_worker_port(const struct hr_worker *worker);
uint16_t hr_worker_door_port(const struct hr_worker *worker, enum hr_door door);

/* Call after the doors' tokens have changed, from the worker's thread or while it is paused. */
void hr_worker_review_roles(struct hr_worker *worker);

/* As hr_gossip_swap_tls, on the worker's thread. It does nothing for a worker without gossip. */
HR_MUST bool hr_worker_swap_gossip_tls(struct hr_worker *worker, struct hr_gossip_tls *tls);

/* Closes the API, gRPC and Redis listeners and asks their clients to reconnect elsewhere. Clients that stay are still
 * served. Call it before a drain, which would otherwise do this late. Idempotent. */
void hr_worker_close_doors(struct hr_worker *worker);

/* The same from any thread; and whether all those clients have left. */
void hr_worker_ask_to_close_doors(struct hr_worker *worker);
bool hr_worker_are_doors_drained(const struct hr_worker *worker);

/* For the store's done callback: passes a result to the worker whose number is in its ticket. The worker must not have
 * been freed. Any thread; O(1). */
void hr_worker_persisted(struct hr_worker *worker, const struct hr_store_result *result);

static inline uint16_t hr_worker_number_of(uint64_t ticket)
{
    return (uint16_t)(ticket >> HR_CORE_TICKET_BITS);
}

/* For `turn`: answers a call that `deferred` left waiting. A drain does not wait for such answers. */
struct hr_packer hr_worker_begin_answer(struct hr_worker *worker);
void hr_worker_end_answer(struct hr_worker *worker, const struct hr_call *call, struct hr_packer *answer);

/* Runs the loop until nothing is left on it. */
void hr_worker_run(struct hr_worker *worker);

/* Begins a clean stop: hands over the partitions, stops accepting and reading, answers waiting requests, saves, flushes
 * and closes all handles. Then `stopped` is called. Idempotent. */
void hr_worker_drain(struct hr_worker *worker);

/* Call after it has stopped, and the store has answered all tickets (hr_store_drain). */
void hr_worker_free(struct hr_worker *worker);

/* Borrowed, and always current. */
const struct hr_connections_stats *hr_worker_stats(const struct hr_worker *worker);

/* Likewise: the durations of the requests that the core did not answer at once, which the stats' `latency` lacks. */
const struct hr_histogram *hr_worker_waits(const struct hr_worker *worker);

/* Packets between this node and others. */
struct hr_worker_traffic {
    uint64_t gossip_sent, gossip_received;
    uint64_t peer_sent; /* to nodes of its region */
    uint64_t dropped;   /* for lack of buffer space in either direction, or of a reachable address */
    uint64_t tls_failures, tls_faults[HR_TLS_FAULTS]; /* see hr_gossip_counts */
};
struct hr_worker_traffic hr_worker_traffic(const struct hr_worker *worker);

#endif
