/* Plan: the leader's choice of the next partition map.
 *
 * Partitions of dead nodes go at once to their standbys, which have copies. All others move by hand-over to their owner
 * by the placement (partition.h). A standby stays as long as possible, because a new one starts without a copy. If the
 * standby shares are too uneven, a few at a time are moved: the new node is the next standby until it has a copy.
 *
 * A move ends when its owner's store has the partition, and none begins to a node whose store fails.
 *
 * In the single-owner layout the placement names the same two nodes for all partitions, and prefers those that have the
 * roles already.
 *
 * Thread: the owner's. Pure. */
#ifndef HR_REGION_OWNERSHIP_PLAN_H
#define HR_REGION_OWNERSHIP_PLAN_H

#include <stdint.h>

#include "region/layout.h"
#include "region/partition.h"
#include "region/view/view.h"

/* Partitions that may have a next standby at once; three nodes keep their counters meanwhile. */
#define HR_PLAN_NEXT_STANDBYS_MAX (HR_PARTITIONS / 16)

struct hr_plan_node {
    struct hr_candidate candidate; /* its id, host and weight */
    bool is_eligible;              /* may be given partitions */
    bool is_recovering;            /* has counters to merge, and meanwhile gets no full copy */
    bool is_waiting;               /* waits to merge (recovery.h): if not eligible, the standby of last resort */
    bool is_dead;                  /* unheard by a majority for longer than an ownership lease: it loses its roles */
    bool is_evicted;               /* it was evicted, and no majority has heard it since */
    bool is_silent;                /* the leader has no contact with it, whether or not it counts as dead yet */
    bool is_mute;                  /* it does not vote: it has decided to stop, or cannot store a map */
    bool is_gone;                  /* leaving or left: it is removed once it has no role */
    enum hr_store_state store;
    /* HR_PARTITION_SET_BYTES: what it reports holding under the current map (as next standby: having a full copy of);
     * NULL: no report */
    const uint8_t *held;
};

struct hr_plan {
    const struct hr_partition_map *current;
    enum hr_layout layout;
    uint32_t count; /* the map's members, in its order, then newcomers */
    struct hr_plan_node nodes[HR_REGION_NODES_MAX];
    struct hr_placement map; /* cached placement of the eligible nodes */
    uint32_t placed_count;
    struct hr_candidate placed[HR_REGION_NODES_MAX];
    /* The last map and nodes for which there was nothing to do and nothing moving; cluster id 0: none yet. */
    uint64_t stable_cluster_id, stable_version;
    uint32_t stable_count;
    enum hr_layout stable_layout;
    struct hr_plan_node stable[HR_REGION_NODES_MAX];
};

/* Writes the next map; false if the current one needs no change. *ret_is_urgent: it evicts a dead node, or removes one
 * that is waiting to leave. */
bool hr_plan_next(struct hr_plan *plan, struct hr_partition_map *ret_next, bool *ret_is_urgent);

#endif
