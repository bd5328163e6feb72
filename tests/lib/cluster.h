/* Cores in one process, under virtual time: the nodes of one or more regions on a virtual network, or the workers of
 * one node. Nothing sleeps, and all chance comes from a seed.
 *
 * Call cluster_init, adjust the settings, and boot the nodes. A failure fails the running cmocka test.
 *
 * Thread: one. Memory: heap and mappings, until cluster_deinit. */
#ifndef HR_TESTS_LIB_CLUSTER_H
#define HR_TESTS_LIB_CLUSTER_H

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>

#include "base/rng.h"
#include "node/core/core.h"
#include "rpc/api/response.h"
#include "tests/lib/storage_memory.h"

#define COUNT(array) (sizeof(array) / sizeof((array)[0]))
#define CLUSTER_NODES_MAX 12
#define CLUSTER_REQUESTS_MAX 16384

struct cluster;
typedef void cluster_answer_handler(struct cluster *cluster, const struct hr_call *call, struct hr_span frame);

struct node {
    /* Settings */
    char name[16];
    uint32_t region;
    int64_t steady_off_ns, wall_off_ns; /* of its clocks, from cluster->now */
    const struct hr_limit_set *set;     /* loaded at each boot */
    struct hr_memory_disk *disk;        /* owned; NULL: writes are answered, but not kept */
    hr_ns back_at;                      /* when cluster_step boots it if it is down; 0: never */

    char gossip[24], rpc[24];
    uint32_t boots;
    void *memory;
    size_t bytes;
    struct hr_store *store;
    uint64_t ticket; /* of the write that ends at stored_at; 0: none */
    hr_ns stored_at;
};

/* What a call of cluster_ask was answered. */
struct request {
    uint32_t answers;
    bool is_fault, allowed, degraded;
    char fault[96];
    enum hr_code code;
    bool flag;              /* `released` or `refunded` */
    uint32_t allowed_count; /* of a check_many */
    uint64_t remaining;     /* of the first row, as is the next */
    int64_t reset_after_ms;
    struct hr_id128 lease;
};

struct cluster {
    /* Settings of a boot. `configure` may be NULL, or adjusts a node's copy of `config`. */
    struct hr_core_config config;
    void (*configure)(struct cluster *cluster, uint32_t index, struct hr_core_config *config);
    bool are_workers; /* of one node */

    /* Settings of the network. A packet takes 0.2 ms within a region, and 40 to 50 ms between regions. */
    hr_ns far_lag_ns[CLUSTER_NODES_MAX][CLUSTER_NODES_MAX]; /* added from one region to another */

    hr_ns lag_ns;    /* added within a region */
    bool is_instant; /* packets arrive as they are sent */
    bool reorders;   /* the packets of a step arrive at its end, in any order; otherwise each arrives on time */
    bool is_mute[CLUSTER_NODES_MAX], is_deaf[CLUSTER_NODES_MAX]; /* packets from, or to, a node are lost */
    bool is_cut[CLUSTER_NODES_MAX][CLUSTER_NODES_MAX];           /* by regions; packets in flight are lost too */
    bool loses_answers;                                          /* to forwarded calls */
    bool loses_clocks;                                           /* the clock messages within a region */
    bool misses_requests[CLUSTER_NODES_MAX];                     /* calls and holds to a node are lost */
    bool is_link_cut[CLUSTER_NODES_MAX][CLUSTER_NODES_MAX];      /* from one node to another */

    /* Settings of the stores */
    hr_ns store_ns;   /* the time of a write */
    bool store_fails; /* one write in 50 does */

    cluster_answer_handler *on_answer; /* by default it fills in `requests` */
    void *user;

    struct hr_rng rng;
    struct hr_now now;
    uint32_t count;
    struct node nodes[CLUSTER_NODES_MAX];
    struct hr_core *cores[CLUSTER_NODES_MAX]; /* NULL: down */
    struct hr_limit *limits;
    struct hr_limit_set set;
    void *set_memory;
    struct packet *packets; /* in flight */
    size_t packet_count;
    uint64_t sent[HR_PEER_MESSAGE_KIND_MAX + 1]; /* packets between nodes */
    struct request *requests;                    /* by msgid */
    uint32_t request_count;
    uint32_t fast, waited;   /* calls that the fast path answered, and that were not answered at once */
    struct hr_packer answer; /* the last one, in `frame` */
    char frame[HR_FRAME_BYTES_MAX];
};

/* `count` nodes of the region eu, all down, at a Unix time. cluster_set_limits copies the array, and builds `set`. */
void cluster_init(struct cluster *cluster, uint32_t count, struct hr_rng rng, int64_t start_s);
void cluster_set_limits(struct cluster *cluster, const struct hr_limit *limits, uint32_t count);
void cluster_deinit(struct cluster *cluster);

struct hr_now cluster_now(const struct cluster *cluster, uint32_t index);
void cluster_set_time(struct cluster *cluster, hr_ns at);

/* boot restores what the node's disk has. crash loses the write in flight, and does nothing to a node that is down. */
void cluster_describe(struct cluster *cluster, uint32_t index, struct hr_core_config *ret_config);
void cluster_boot(struct cluster *cluster, uint32_t index);
void cluster_crash(struct cluster *cluster, uint32_t index);

/* The parts of a core's turn. drain takes its answers and sends its packets. Each bool says whether there was anything
 * to do: a tick, a packet or a write. */
bool cluster_tick(struct cluster *cluster, uint32_t index);
void cluster_take_answers(struct cluster *cluster, uint32_t index, cluster_answer_handler *handler);
bool cluster_send_packets(struct cluster *cluster, uint32_t index);
bool cluster_drain(struct cluster *cluster, uint32_t index);
bool cluster_finish_write(struct cluster *cluster, uint32_t index);
void cluster_start_write(struct cluster *cluster, uint32_t index);

/* One millisecond passes: packets arrive, and each node takes a turn. run repeats that. */
void cluster_step(struct cluster *cluster);
void cluster_run(struct cluster *cluster, hr_ns ns);

/* Encodes parameters. The bytes are valid until the next call. */
struct hr_span cluster_encode(const struct hr_params *params);

/* Passes a call to a core, and an immediate answer to `handler`. Sends no packet. */
void cluster_serve(struct cluster *cluster, uint32_t index, const struct hr_call *call,
                   cluster_answer_handler *handler);

/* Serves a call, of which every other one is prepared first. Returns its index in `requests`. */
uint32_t cluster_ask(struct cluster *cluster, uint32_t index, enum hr_method method, struct hr_span params);

/* Decodes `answer`. */
struct hr_message cluster_last_answer(const struct cluster *cluster);

#endif
