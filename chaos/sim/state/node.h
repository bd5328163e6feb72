/* Node: one simulated node, from its start to its crash: the production library in memory of its own, on a disk and a
 * clock that the simulation owns. This is the one file of the simulator that knows what a node is made of. Of several
 * workers each has its core, and the messages between them take a while.
 *
 * Thread: one at a time. Memory: mapped anew at each start, so that nothing of a former boot is left. */
#ifndef HR_CHAOS_SIM_STATE_NODE_H
#define HR_CHAOS_SIM_STATE_NODE_H

#include <stdint.h>

#include "base/err.h"
#include "base/ring.h"
#include "base/units.h"
#include "chaos/world/disk.h"
#include "chaos/world/place.h"
#include "limiter/policy/limit_set.h"
#include "node/core/core.h"

/* Addresses of simulated nodes are made of their names: "tcp://eu-1", and "eu-1". */
#define HR_SIM_GOSSIP_SCHEME "tcp://"

#define HR_SIM_CALLS_MAX 1024U /* requests of a worker in flight to or from others */

#define HR_SIM_ABSENT UINT32_MAX /* in place of a weight: the node file does not name that region */

struct hr_sim_node_config {
    const char *name, *region;
    bool is_alone; /* a cluster of its own; else it joins all others by their names */
    uint32_t peer_count;
    const char (*peers)[HR_SIM_PLACE_BYTES_MAX]; /* names of all nodes, this one too; borrowed */
    uint32_t cap_regions;                        /* that share global caps: the first of all; 0: there are none */
    uint32_t region_nodes;                       /* peers in each region */
    uint32_t weights[HR_SIM_REGIONS_MAX];
    uint32_t key_step; /* of rotations of the authentication key; each has three */
    uint8_t level;     /* of the protocol; 0: that of this build */
    uint64_t seed;
    const struct hr_limit_set *set;
    hr_ns flush_interval_ns;
    uint32_t counters_max;  /* more than a run has: a small table is swept fast, and 160 of them fit a machine */
    bool has_small_journal; /* else it is that of a real node on its defaults */
    uint32_t workers;       /* 1 to HR_SIM_WORKERS_MAX; 1 where it is alone */
    enum hr_layout layout;
};

#define HR_SIM_FOUND 64

struct hr_sim_memory {
    void *at;
    size_t bytes;
};

struct hr_sim_node {
    struct hr_sim_node_config config;
    struct hr_core *core; /* the first worker's; NULL: it is down */
    struct hr_core *cores[HR_SIM_WORKERS_MAX];
    struct hr_sim_memory memory[HR_SIM_WORKERS_MAX + 1]; /* of each, and of the rings */
    struct hr_ring *rings;                               /* [from * workers + to] */
    hr_ns messages_at;                                   /* when those that were written are there; INT64_MAX: none */
    uint32_t saving;                                     /* whose batch the disk had last */
    uint32_t found[HR_SIM_FOUND];                        /* which peers members are, by their number */
    uint64_t fast_path_count;                            /* checks answered by the fast path, over all restarts */
    struct hr_grantor_counts hot;                        /* of earlier boots */
    uint32_t counters_max, largest_counters_max;         /* of this boot, and of any */
    uint64_t boots;                                      /* so far */
    uint64_t
        boot; /* the number of this one (gossip/message/generation.h); its disk has it before anybody hears of it */
};

/* Starts it from what the disk holds. */
HR_MUST enum hr_err hr_sim_node_start(struct hr_sim_node *node, struct hr_sim_disk *disk, struct hr_now now);

/* Gives all workers the limits of config.set, without a catalog or its guards. */
HR_MUST enum hr_err hr_sim_node_reload(struct hr_sim_node *node, struct hr_now now);

/* What /readyz would say. False if it is down. */
bool hr_sim_node_is_ready(const struct hr_sim_node *node, struct hr_now now);

/* The process is gone, at once. The disk is the caller's. */
void hr_sim_node_stop(struct hr_sim_node *node);

static inline bool hr_sim_node_is_up(const struct hr_sim_node *node)
{
    return node->core != NULL;
}

/* The seam, as in node/core/core.h. */
enum hr_served hr_sim_node_serve(struct hr_sim_node *node, const struct hr_call *call, struct hr_now now,
                                 struct hr_packer *out);

/* True if the node has no output to take. *ret_deadline is then the time of its next turn. */
bool hr_sim_node_is_quiet(const struct hr_sim_node *node, struct hr_now now, hr_ns *ret_deadline);

bool hr_sim_node_has_answer(const struct hr_sim_node *node);
bool hr_sim_node_has_packet(const struct hr_sim_node *node);
bool hr_sim_node_next_answer(struct hr_sim_node *node, struct hr_now now, struct hr_packer *out,
                             struct hr_call *ret_call);
const struct hr_store_batch *hr_sim_node_next_batch(struct hr_sim_node *node, struct hr_now now, uint64_t *ret_ticket);
void hr_sim_node_persisted(struct hr_sim_node *node, uint64_t ticket, enum hr_err err, struct hr_now now);
hr_ns hr_sim_node_deadline(const struct hr_sim_node *node);
void hr_sim_node_tick(struct hr_sim_node *node, struct hr_now now);
void hr_sim_node_receive(struct hr_sim_node *node, struct hr_span packet, struct hr_now now);

/* Of all its workers: requests under way, holds that are open, and since when something may not be stored. */
uint32_t hr_sim_node_job_count(const struct hr_sim_node *node);
uint32_t hr_sim_node_hold_count(const struct hr_sim_node *node);
hr_ns hr_sim_node_oldest_change(const struct hr_sim_node *node, hr_ns now);

/* True if a worker's table of late charges is nearly half full, from where on it refuses claims. */
bool hr_sim_node_is_short_of_claims(const struct hr_sim_node *node);

/* Adds what it has advanced of hot counters, over all restarts. */
void hr_sim_node_add_hot(const struct hr_sim_node *node, struct hr_grantor_counts *sum);

/* The next packet it sends, and to which of its peers. False: none. A packet for nobody's address is left out. */
bool hr_sim_node_next_packet(struct hr_sim_node *node, struct hr_now now, struct hr_packet *ret_packet,
                             uint32_t *ret_peer);

/* A clean stop begins, or goes on. True: all is handed over, or time is up; drain and stop it. */
bool hr_sim_node_leave(struct hr_sim_node *node, struct hr_now now);

/* Puts all that it has onto the disk, at once. No batch may be in flight. is_first: of this stop. HR_E_MEMORY. */
HR_MUST enum hr_err hr_sim_node_drain(struct hr_sim_node *node, struct hr_sim_disk *disk, bool is_first,
                                      struct hr_now now);

#endif
