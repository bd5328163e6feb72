/* Worker state: what the files of worker_uv.h share. Nobody else includes this.
 *
 * worker_uv.c is the worker's life and its turns; worker_transport_uv.c is what goes between it and other nodes and
 * workers; worker_listeners_uv.c is where its connections come from.
 */
#ifndef HR_NODE_WORKER_WORKER_STATE_H
#define HR_NODE_WORKER_WORKER_STATE_H

#include "node/net/inbox_uv.h"
#include "node/worker/worker_uv.h"

/* SERVING until hr_worker_drain, then each in turn:
 *
 *   LEAVING    the region takes over what this node answers for, which goes on serving
 *   FAREWELL   the others hear that it left
 *   ANSWERING  requests wait for the store
 *   SAVING     what is left to be saved goes to the store, batch by batch
 *   FLUSHING   connections are sent what is to be sent, and closed
 *   CLOSING    no connection is left, and the worker's own handles close
 *   STOPPED */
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

/* The store's answer, on its way from the store's thread. A shard has one batch on its way at a time: there is never
 * more than one. */
struct hr_mailbox {
    uv_mutex_t lock;
    bool is_open; /* `wake` may be sent */
    bool is_full;
    struct hr_store_result result;
};

struct hr_worker_listener {
    uv_tcp_t tcp;  /* first: see on_connection */
    uint16_t port; /* 0: the door is off */
    bool is_open;
};

struct hr_worker {
    struct hr_worker_config config;
    struct hr_connections *connections;
    struct hr_peers *peers; /* this and the next two: NULL where the node is alone */
    struct hr_gossip *gossip;
    struct hr_inbox *inbox;
    bool are_doors_waiting; /* they listen, but do not accept yet */
    hr_ns doors_wait_until;
    _Atomic bool must_close_doors, are_doors_closed;
    enum hr_worker_phase phase;
    bool is_abandoned;    /* it could not be opened: it frees itself when its handles are closed */
    bool is_committing;   /* the store owes a result */
    bool is_saved;        /* SAVING: nothing is left to be saved */
    bool has_answered;    /* ANSWERING: this and the next were said to the other workers */
    bool is_silent;       /* FLUSHING */
    bool is_stalled;      /* there is more to be written to the others than there is room for */
    bool is_woken;        /* the inbox may have something */
    uint64_t bytes_in;    /* what all connections had brought before this turn */
    hr_ns held_since;     /* packets to other nodes wait for more; 0: they do not */
    hr_ns sent_at;        /* the turn in which packets last left for other nodes, */
    uint64_t sent;        /* ... and how many had by then */
    uint64_t ticket;      /* the shard's, of what is being committed */
    uint64_t dropped;     /* packets for other workers */
    uint64_t waiting;     /* requests that the shard will answer later */
    uint64_t incarnation; /* of this node, as it was looked at last */
    uint64_t given;       /* LEAVING: partitions, as they were counted last */
    hr_ns connect_at;     /* with cluster.tls: when the connections to the region are looked at next */
    hr_ns retry_at;       /* SAVING: the store failed, and is not asked before */
    hr_ns phase_ends_at;
    hr_ns timer_is_for;
    struct hr_mailbox mailbox;
    uint32_t handles; /* of those below, how many are not closed */
    struct hr_worker_listener listeners[HR_DOOR_COUNT];
    uv_prepare_t turn;
    uv_idle_t busy_poll; /* while it is active the loop looks for more and does not sleep */
    uv_timer_t timer;
    uv_async_t wake;
};

/* The close callback of all the worker's own handles. */
void hr_worker_on_handle_closed(uv_handle_t *handle);

/* False: *problem says why; those that were opened are yet to be closed. */
bool hr_worker_open_listeners(struct hr_worker *worker, struct hr_problem *problem);

/* In each turn while are_doors_waiting. */
void hr_worker_start_doors(struct hr_worker *worker, hr_ns now);

/* If it is open. */
void hr_worker_close_listener(struct hr_worker *worker, enum hr_door door);

/* Before the worker's first turn. False: *problem says why. */
bool hr_worker_open_transports(struct hr_worker *worker, struct hr_problem *problem);

/* The ways to other nodes open last, and close first: a packet that came would wake a handle that is closing. A worker
 * goes when its process does. */
void hr_worker_close_transports(struct hr_worker *worker);

/* A hr_connections_peer; user is the worker. */
bool hr_worker_on_peer(void *user, uint64_t way_back, struct hr_span params, struct hr_now now);

/* What other workers wrote. Returns what the clock showed last. */
struct hr_now hr_worker_take_messages(struct hr_worker *worker, struct hr_now now);

/* What came by gossip. The other workers stand still. */
void hr_worker_take_packets(struct hr_worker *worker, struct hr_now now);

/* Sends what the core has for other nodes and workers. */
void hr_worker_write_out(struct hr_worker *worker, struct hr_now now);

/* May what is for them wait for the next turn? Ask once in each. */
bool hr_worker_may_hold_packets(struct hr_worker *worker, hr_ns now);

/* Has the one request that waits just been sent to another node? */
bool hr_worker_expects_answer(struct hr_worker *worker, hr_ns now);

#endif
