/* Plan: what the next partition map should say, in the eyes of the node that leads the region.
 *
 * Rights are taken from the dead at once, and go to the standby, which has the copy. All else moves by hand-over, from
 * one that is alive to one that should own it by the map. A standby stays as long as it may, for a new one has no copy
 * at first. But where nodes' shares of the standbys are too far off the map's, some of those are to be where the map
 * has them, a few at a time: the new one is the standby's next standby until it has a copy.
 *
 * Thread: the owner's. Pure. */
#ifndef HR_REGION_OWNERSHIP_PLAN_H
#define HR_REGION_OWNERSHIP_PLAN_H

#include <stdbool.h>
#include <stdint.h>

#include "region/ownership/partition_map.h"
#include "region/partition.h"

/* Partitions that may have a next standby at a time: their counters are kept by three nodes meanwhile. */
#define HR_PLAN_NEXT_STANDBYS_MAX (HR_PARTITIONS / 16)

struct hr_plan_node {
    struct hr_candidate candidate; /* its id, host and weight */
    bool is_eligible;              /* may be given partitions */
    bool is_dead;                  /* a majority has not heard it for longer than a lease lasts: its rights end */
    bool is_silent;                /* the leader has no contact with it, whether or not it counts as dead yet */
    bool is_gone;                  /* leaves, or has left: it goes when nothing names it any more */
    const uint8_t *held; /* HR_PARTITION_SET_BYTES: what it says that it holds, under this very partition map; or
                            NULL: it has not said. As next standby: of what it has a whole copy */
};

struct hr_plan {
    const struct hr_partition_map *current;
    uint32_t count; /* members of the partition map, in its order, then newcomers */
    struct hr_plan_node nodes[HR_REGION_NODES_MAX];
    struct hr_placement map; /* of those that are eligible, as they were at the last plan */
    uint32_t drawn_count;
    struct hr_candidate drawn[HR_REGION_NODES_MAX];
    /* The partition map and the nodes under which nothing was to be done, nor on its way; cluster id 0: none yet. */
    uint64_t settled_cluster_id, settled_version;
    uint32_t settled_count;
    struct hr_plan_node settled[HR_REGION_NODES_MAX];
};

/* Writes the partition map that should follow. False: the one in force is as it should be. *ret_is_urgent: it takes
 * rights from the dead, or somebody waits for it. */
bool hr_plan_next(struct hr_plan *plan, struct hr_partition_map *ret_next, bool *ret_is_urgent);

#endif
