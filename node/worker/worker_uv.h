/* Worker: drives one core on one libuv loop: connections, timer, the store, and the ways to other nodes.
 *
 * In each turn of the loop, before it waits for events: what the store has answered, the packets that came by gossip,
 * the core's work that comes with time, the answers that have become ready, the packets to be sent, and the next batch,
 * so that all that one turn's requests want saved or sent goes together. Requests themselves are answered in the read
 * callbacks (connection_uv.h), and packets of the region's nodes taken there.
 *
 * A node has one or more workers, each with a loop, a core and a thread of its own; they share the clock, and the
 * store, whose tickets carry the worker's number. Several write each other messages (worker_pool_uv.h), at the end of
 * each turn, and drain together: each serves the others until all have answered their clients.
 *
 * Thread: the loop's, but for hr_worker_persisted. Memory: heap. The process ignores SIGPIPE. */
#ifndef HR_NODE_WORKER_WORKER_UV_H
#define HR_NODE_WORKER_WORKER_UV_H

#include <stdbool.h>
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

/* A drain takes at most this long to answer and save, and once more to send. */
#define HR_DRAIN_NS_MAX (2 * HR_NS_PER_S)

/* Before that a node of a region hands its partitions over, while it goes on serving, unless none is taken for so long;
 * then it stays for a moment, so that the others hear that it left. */
#define HR_LEAVE_NS_MAX (10 * HR_NS_PER_S)
#define HR_FAREWELL_NS (300 * HR_NS_PER_MS)

/* Packets that came by gossip and were not looked at yet. */
#define HR_WORKER_INBOX_BYTES (8U << 20)

/* While there is more to be read at once, what is for other nodes is held back so long. */
#define HR_PACKETS_HELD_NS_MAX (HR_NS_PER_MS / 10)

/* While a single request waits for another node, its thread looks for the answer for so long before it sleeps: on a
 * fast network the answer comes sooner than a thread that slept is woken. */
#define HR_ANSWER_SOUGHT_NS_MAX (HR_NS_PER_MS / 20)

struct hr_worker;

/* Answers a method that is not a shard's, at once. Where it packs nothing the answer is UNIMPLEMENTED. */
typedef void hr_worker_control(void *user, const struct hr_call *call, struct hr_now now, struct hr_packer *out);

/* Begins to answer audit.search. HR_SERVED_WAITING: the answer follows in a turn, by hr_worker_end_answer. */
typedef enum hr_served hr_worker_search(void *user, const struct hr_call *call, struct hr_packer *out);

/* Something to be done in each turn. */
typedef void hr_worker_turn(void *user, struct hr_now now);

/* The worker has no handle on the loop any more. */
typedef void hr_worker_stopped(void *user);

struct hr_worker_config {
    uv_loop_t *loop;      /* the caller runs it, by hr_worker_run where there is a worker pool */
    struct hr_core *core; /* with its limits and what was restored; this and the next two are borrowed for life */
    const struct hr_clock *clock;
    struct hr_store *store;         /* NULL: nothing is saved */
    uint16_t number;                /* among the node's workers */
    bool shares_port;               /* other workers listen on the same port: SO_REUSEPORT */
    struct hr_worker_pool *pool;    /* of all of them; NULL: it is alone */
    struct hr_address listen;       /* a name is looked up, which may take a while; port 0: any that is free */
    const struct hr_doors *doors;   /* the other listeners, and access to all; borrowed for life. NULL: the RPC alone */
    const struct hr_worker *first;  /* whose ports it listens on; NULL: those of the addresses */
    bool has_peers;                 /* the node is not alone */
    struct hr_gossip_config gossip; /* take and user are the worker's own; listen NULL: another worker listens, or the
                                       node is alone */
    uint32_t connections_max;       /* 1 to HR_CONNECTIONS_MAX */
    struct hr_session_limits session;
    uint64_t partial_bytes_max; /* as in connection_uv.h */
    hr_worker_control *control; /* may be NULL */
    hr_worker_search *search;   /* may be NULL */
    hr_connections_page *page;  /* may be NULL */
    hr_worker_turn *turn;       /* may be NULL */
    hr_worker_stopped *stopped; /* may be NULL */
    void *user;                 /* of all five */
};

/* Listens; requests are answered as soon as the loop runs. HR_E_IO: it cannot listen there; *ret_problem says why.
 * HR_E_MEMORY: the heap or the process's descriptors are used up. HR_E_RANGE: connections_max. On error nothing is left
 * but handles that may still be closing: the loop must be run once more before it is closed. */
HR_MUST enum hr_err hr_worker_open(const struct hr_worker_config *config, struct hr_worker **ret_worker,
                                   struct hr_problem *ret_problem);

/* The port that it listens on for the RPC, or for that door; 0: the door is off. */
uint16_t hr_worker_port(const struct hr_worker *worker);
uint16_t hr_worker_door_port(const struct hr_worker *worker, enum hr_door door);

/* After the doors' tokens have changed; from its thread, or while it is paused. */
void hr_worker_review_roles(struct hr_worker *worker);

/* Before a drain, which otherwise does it late: closes the listeners of the API, gRPC and Redis, and tells their
 * clients to go elsewhere. It serves on those that stay. Calling it again changes nothing. */
void hr_worker_close_doors(struct hr_worker *worker);

/* The same from any thread, and whether all who were told have left. */
void hr_worker_ask_to_close_doors(struct hr_worker *worker);
bool hr_worker_are_doors_drained(const struct hr_worker *worker);

/* For the store's done callback: hands over the result of a ticket to the worker whose number it carries, while that
 * has not been freed. Any thread; O(1). */
void hr_worker_persisted(struct hr_worker *worker, const struct hr_store_result *result);

static inline uint16_t hr_worker_number_of(uint64_t ticket)
{
    return (uint16_t)(ticket >> HR_CORE_TICKET_BITS);
}

/* For `turn`: the answer to a call that `search` has kept waiting. A drain does not wait for it. */
struct hr_packer hr_worker_begin_answer(struct hr_worker *worker);
void hr_worker_end_answer(struct hr_worker *worker, const struct hr_call *call, struct hr_packer *answer);

/* Runs the loop until nothing is left on it. */
void hr_worker_run(struct hr_worker *worker);

/* A clean stop: hands over what the region is to go on with; then accepts and reads no more, answers what waits, saves
 * all there is to save, sends what is to be sent, and closes all handles; then `stopped` is called. Calling it again
 * changes nothing. */
void hr_worker_drain(struct hr_worker *worker);

/* Requires: it has stopped, and the store has answered all tickets (hr_store_settle). */
void hr_worker_free(struct hr_worker *worker);

/* Borrowed, and kept up to date. */
const struct hr_connections_stats *hr_worker_stats(const struct hr_worker *worker);

/* Packets between this node and others. */
struct hr_worker_traffic {
    uint64_t gossip_sent, gossip_received;
    uint64_t peer_sent; /* to nodes of its region */
    uint64_t dropped;   /* for want of room on their way out or in, or of an address that can be reached */
};
struct hr_worker_traffic hr_worker_traffic(const struct hr_worker *worker);

#endif
