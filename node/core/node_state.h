/* Node state: what exists once in a node, however many cores it has. Private to the files of node/core.
 *
 * Thread: the first worker's. The other workers only read it, so they are paused while a part that they read changes
 * (core.h). Memory: part of the first core's. */
#ifndef HR_NODE_CORE_NODE_STATE_H
#define HR_NODE_CORE_NODE_STATE_H

#include "gossip/sync/reload_barrier.h"
#include "gossip/sync/table_exchange.h"
#include "limiter/memory/estimates.h"
#include "node/core/catch_up.h"
#include "node/core/core.h"
#include "node/core/placement_check.h"
#include "region/global/loose/exchange.h"

/* The node's batches. They take turns with those of the first core (hr_core_store). */
struct hr_node_store {
    struct hr_store_batch ownership_batch, caps_batch;
    bool has_caps_batch;
    uint64_t ownership_mark, tickets;
};

/* What the store's records and other nodes tell of the node's runs. */
struct hr_node_runs {
    uint32_t worker_count;   /* of the last run; 0: it has left no records */
    bool is_of_old_release;  /* the store has a partition map, but no record of a run */
    bool was_alone;          /* the last run was that of a standalone node */
    bool was_running;        /* the node has crashed */
    int64_t crashed_since_s; /* the since_s that it had stored; 0: it has not crashed, or under an earlier release */
    bool has_unsaved_loss;   /* usage was lost with the last run, and its mark is not stored yet */
    uint64_t first_version;  /* of the first partition map that the store has seen; UINT64_MAX: none yet */
    uint32_t last_boot;      /* of the last run that the store knows; 0: none */
    uint32_t missed_boot;    /* of a later run that other nodes know; 0: none */
    uint32_t noted_boot;     /* of this run, once it is in the table of marks; else 0 */
};

/* What the node knows of usage that has not reached its owner yet. */
struct hr_node_settling {
    bool is_settled;
    bool has_backlog;     /* a node that is in contact has something to deliver */
    bool had_own_backlog; /* at the last review */
    bool has_time;        /* its wall clock has been that of the region */
    hr_ns settled_at;     /* at the start: the time of the oldest entry of the journal */
    hr_ns started_at, review_at, leave_at, last_since;
    hr_ns absent_at;      /* the last review with an absent node in the region */
    hr_ns regions_at;     /* the next look at which regions are known and heard */
    uint32_t lone_looks;  /* the looks in a row at which the region knew no other */
    uint64_t lone_region; /* the region under which it is noted as alone; a standalone node's other marks name none */
    uint64_t changes;     /* of the marks, as of changed_at */
    hr_ns changed_at;
    int64_t judged_write_off_s; /* the last write-off after which it has judged its failovers */
    hr_ns back_since;           /* of a replacement that has yet to find its absence; 0: it is not back */
};

struct hr_node_state {
    uint64_t id; /* its message address */
    bool is_alone, hides_placement;
    bool is_nudged; /* node-wide work is due */

    /* Its workers. Node-wide work has the first one's time, and uses its outbox and its limiter's estimates. */
    uint32_t worker_count;
    struct hr_core *first;
    struct hr_outbox *outbox;
    struct hr_estimates *estimates;
    struct hr_core *cores[HR_WORKERS_MAX];
    struct hr_limiter *limiters[HR_WORKERS_MAX];
    uint64_t refused[HR_REFUSALS]; /* packets refused by the cores after the first */
    struct hr_member alone;        /* the only member of `workers`, the member list of a standalone node */
    struct hr_members workers;

    /* Its cluster. The pointers are NULL on a standalone node. */
    struct hr_swim *swim;
    const struct hr_members *members;
    uint64_t view; /* the membership view last passed to the ownership */
    struct hr_ownership *ownership;
    struct hr_detours *detours;
    struct hr_cap_keeper *caps; /* NULL, like `loose`, if there is no other region */
    struct hr_loose *loose;
    struct {
        hr_core_handler *handle; /* may be NULL */
        void *user;
    } handlers[HR_PEER_MESSAGE_KIND_MAX + 1];

    /* Joining and leaving. */
    struct hr_core_search search;
    uint64_t first_seed_sequence; /* of the last packet to the first seed, which may be this node by another address */
    bool has_reached_self;
    struct hr_placement_check placement_check;
    struct hr_catch_up catch_up;
    struct {
        uint64_t moved;  /* partitions handed over or received, when last checked */
        hr_ns stalls_at; /* 0: not leaving */
    } leave;
    bool has_left;

    /* Changes at run time, which all nodes share. */
    struct hr_replicated_map replicated_map;
    struct hr_reload_barrier reload_barrier;
    struct hr_list_edits list_edits;
    struct hr_override_table overrides;
    struct hr_marks marks;
    struct hr_table_exchange list_exchange, override_exchange, mark_exchange;

    /* What is stored, and what may be lost. */
    struct hr_node_store store;
    struct hr_node_runs runs;
    struct hr_node_settling settling;
    struct hr_backup *backup; /* NULL until hr_core_attach_backup */

    uint8_t reply[HR_REPLY_MOVED_BYTES_MAX]; /* scratch, for what moves with a partition */
};

#endif
