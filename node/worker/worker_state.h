/* Worker state, private to the files that implement worker_uv.h.
 *
 * worker_uv.c opens a worker and runs its turns. Each file below calls only those that come after it. */
#ifndef HR_NODE_WORKER_WORKER_STATE_H
#define HR_NODE_WORKER_WORKER_STATE_H

#include "node/net/inbox_uv.h"
#include "node/worker/call_timer.h"
#include "node/worker/worker_uv.h"

/* While draining: the retry interval after a store failure, and the longest sleep of the loop. */
#define HR_DRAIN_STEP_NS (10 * HR_NS_PER_MS)

/* SERVING until hr_worker_drain, then in order:
 *
 *   LEAVING    the node hands its partitions over to the region, and still serves
 *   FAREWELL   it waits for the news of its departure to reach the other nodes
 *   ANSWERING  it answers the requests that are still waiting
 *   SAVING     it stores the remaining changes, batch by batch
 *   FLUSHING   it flushes and closes the connections
 *   CLOSING    it closes its own handles
 *   STOPPED
 *
 * A node that stops with its whole region spends its farewell in ANSWERING, where it reads no new request. No node
 * waits for its standbys from SAVING on, so they would lack what it had admitted last. */
enum hr_worker_phase {
    HR_WORKER_SERVING,
    HR_WORKER_LEAVING,
    HR_WORKER_FAREWELL,
    HR_WORKER_ANSWERING,
    HR_WORKER_SAVING,
    HR_WORKER_FLUSHING,
    HR_WORKER_CLOSING,
    HR_WORKER_STOPPED
};

/* Passes a result from the store's thread. One slot is enough, because a core has one batch in flight at a time. */
struct hr_mailbox {
    uv_mutex_t lock;
    bool is_open; /* `wake` may be sent */
    bool is_full;
    struct hr_store_result result;
};

struct hr_worker_listener {
    uv_tcp_t tcp;  /* must be first: see on_connection */
    uint16_t port; /* 0: the door is off */
    bool is_open;
};

struct hr_worker {
    struct hr_worker_config config;
    struct hr_connections *connections;
    struct hr_peers *peers; /* this and the next two are NULL on a standalone node */
    struct hr_gossip *gossip;
    struct hr_inbox *inbox;
    size_t inbox_peer_bytes; /* put there from the region's connections, since packets were last taken */
    bool are_doors_waiting;  /* they listen, but do not accept yet */
    bool are_doors_refusing; /* they have stopped listening meanwhile */
    hr_ns doors_wait_until;
    _Atomic bool must_close_doors, are_doors_closed;
    enum hr_worker_phase phase;
    bool is_abandoned;  /* it failed to open, and frees itself when its handles are closed */
    bool is_committing; /* the store owes a result */
    bool is_saved;      /* SAVING: nothing is left to be saved */
    bool has_answered;  /* it has reported HR_WORKER_POOL_ANSWERED */
    bool is_silent;     /* it has reported HR_WORKER_POOL_SILENT */
    bool is_stalled;    /* a ring to another worker is too full to send more */
    bool is_woken;      /* the inbox may have packets */
    uint64_t bytes_in;  /* total read from all connections before this turn */
    hr_ns held_since;   /* since when packets to other nodes are held back; 0: they are not */
    uint64_t ticket;    /* the core's ticket for the batch being committed */
    uint64_t dropped;   /* packets that could not be passed to another worker */
    uint64_t waiting;   /* requests that the core will answer later */
    hr_ns connect_at;   /* with cluster.tls: next check of the connections to the region */
    hr_ns retry_at;     /* SAVING: earliest retry after a store failure */
    hr_ns phase_ends_at;
    hr_ns farewell_ends_at; /* 0 unless the farewell is spent in ANSWERING */
    hr_ns timer_is_for;
    struct {
        hr_ns until;               /* the packets that arrived before this have reached the core */
        hr_ns next_until, next_at; /* a turn at next_at or later advances it to next_until */
    } read;
    struct hr_mailbox mailbox;
    uint32_t handles; /* number of the handles below that are still open */
    struct hr_worker_listener listeners[HR_DOOR_COUNT];
    uv_prepare_t turn;
    uv_idle_t busy_poll; /* while active, the loop polls instead of sleeping */
    uv_timer_t timer;
    uv_async_t wake;
    struct hr_call_timer call_timer;
};

/* True if this worker's step affects the others. The first worker does the node-wide work for all, which a standalone
 * node has too. Any worker's final batches touch that state. */
static inline bool hr_worker_affects_others(const struct hr_worker *worker)
{
    return worker->config.pool != NULL && (worker->config.number == 0 || worker->phase >= HR_WORKER_SAVING);
}

/* Pauses the others if hr_worker_affects_others. Returns the current time, because they may have run meanwhile. */
static inline struct hr_now hr_worker_pause_others(struct hr_worker *worker, struct hr_now now)
{
    if (!hr_worker_affects_others(worker)) {
        return now;
    }
    hr_worker_pool_stop(worker->config.pool, worker->config.number);
    return hr_clock_now(worker->config.clock);
}

static inline void hr_worker_resume_others(struct hr_worker *worker)
{
    if (hr_worker_affects_others(worker)) {
        hr_worker_pool_go(worker->config.pool, worker->config.number);
    }
}

/* --- worker_drain_uv.c --- */

/* Moves to the next phase if the current one is over. SAVING is skipped if the store has stalled, since nothing could
 * be saved. */
bool hr_worker_next_phase(struct hr_worker *worker, struct hr_now now);

/* --- worker_requests_uv.c --- */

/* The connections, with callbacks that pass their requests to the core. NULL: out of memory. */
struct hr_connections *hr_worker_new_connections(struct hr_worker *worker);

/* Sends the answers that have become ready, and serves the requests behind them. Returns the latest clock reading. */
struct hr_now hr_worker_answer_waiting(struct hr_worker *worker, struct hr_now now);

/* --- worker_store_uv.c --- */

/* Commits the batch that is due. In SAVING, commits any remaining changes. */
void hr_worker_commit_next(struct hr_worker *worker, struct hr_now now);

/* Takes the store's result out of the mailbox, if it has come; then passes it to the core. */
bool hr_worker_take_result(struct hr_worker *worker, struct hr_store_result *ret_result);
void hr_worker_finish_commit(struct hr_worker *worker, enum hr_err err, struct hr_now now);

/* --- worker_transport_uv.c --- */

/* Call before the worker's first turn. False: *problem says why. */
bool hr_worker_open_transports(struct hr_worker *worker, struct hr_problem *problem);

/* Transports open last and close first, because an arriving packet would wake a handle that is closing. A worker lasts
 * as long as its process. */
void hr_worker_close_transports(struct hr_worker *worker);

/* A hr_connections_peer; `user` is the worker. */
bool hr_worker_on_peer(void *user, uint64_t inbound, struct hr_span params, struct hr_now now);

/* A hr_connections_is_sealed; likewise. */
bool hr_worker_is_sealed(void *user, struct hr_span params);

/* A hr_connections_hand_off; likewise. It needs a pool, and each worker's report before each turn and yield. */
bool hr_worker_hand_off(void *user, int fd);
void hr_worker_report_connections(const struct hr_worker *worker);

/* Handles the messages from other workers. Returns the latest clock reading. */
struct hr_now hr_worker_take_messages(struct hr_worker *worker, struct hr_now now);

/* Handles the packets in the inbox. The other workers must be paused. */
void hr_worker_take_packets(struct hr_worker *worker, struct hr_now now);

/* Sends the core's packets for other nodes and workers. */
void hr_worker_write_out(struct hr_worker *worker, struct hr_now now);

/* True if outgoing packets may wait for the next turn. Call it once per turn. */
bool hr_worker_may_hold_packets(struct hr_worker *worker, hr_ns now);

/* --- worker_listeners_uv.c --- */

/* False: *problem says why, and the caller must close the listeners that did open. */
bool hr_worker_open_listeners(struct hr_worker *worker, struct hr_problem *problem);

/* Call in each turn while are_doors_waiting. */
void hr_worker_start_doors(struct hr_worker *worker, hr_ns now);

/* Does nothing if it is not open. */
void hr_worker_close_listener(struct hr_worker *worker, enum hr_door door);

/* --- worker_close_uv.c --- */

/* Closes all handles but the listeners, which are closed earlier. */
void hr_worker_close_handles(struct hr_worker *worker);

/* The close callback of all the worker's own handles. */
void hr_worker_on_handle_closed(uv_handle_t *handle);

/* hr_worker_free for a worker whose mailbox has no lock yet. */
void hr_worker_free_parts(struct hr_worker *worker);

#endif
