/* Partition map: what the nodes of a region have agreed on: who they are, and who has which right over each partition.
 *
 * Partition maps come one after another, by version; ballot.h agrees on each. All partition maps of one cluster id go
 * back to one that a single node made by itself. A partition's seat names
 *
 *   owner    who answers for it, once it holds it
 *   giver    who is to hand it to the owner first; none: the owner holds it outright
 *   standby  who keeps a copy of what the owner (until it has handed over: the giver) spends; where it is the giver,
 *            the owner has a copy, and keeps it up until it holds the partition
 *   next standby   who is to be the standby instead, once it has a whole copy too; only while the owner holds the
 * partition
 *
 * all as indices of `members`, whose order is the same in each partition map that has the same members.
 *
 * Thread: any. Pure. Memory: the caller's; some 32 KiB. */
#ifndef HR_REGION_OWNERSHIP_PARTITION_MAP_H
#define HR_REGION_OWNERSHIP_PARTITION_MAP_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "base/err.h"
#include "base/span.h"
#include "region/partition.h"

#define HR_NODE_NONE UINT8_MAX

/* Nodes of a partition map, a bit for each index. */
typedef uint64_t hr_node_set;

/* What the giver of a partition is known to have. On the wire: never renumbered. */
enum hr_source_mode {
    HR_SOURCE_HOLDS = 0, /* it held the partition when it was named, and answers until it has handed it over. If it does
                           not know so any more (it was started anew), it hands over what it has. */
    HR_SOURCE_COPY = 1,  /* it never held it: it hands over its standby copy */
    HR_SOURCE_ASKED = 2, /* it may hold it, or have handed it to one that died: then it has nothing to add to the
                           owner's own copy. It is the standby as well; if it is not, it is the next standby */
    HR_SOURCE_MODE_COUNT = 3,
};

struct hr_assignment {
    uint32_t epoch; /* version of the partition map that last changed who may hold it */
    uint8_t owner, source, standby;
    uint8_t mode; /* enum hr_source_mode; 0 where there is no giver */
};

/* The next standby stands where a giver would that has nothing to give. So nodes of earlier versions, which know of
 * none, can read the partition map: whatever they make of it, the owner, or else the standby, goes on with what it has.
 */
static inline uint8_t hr_assignment_next_standby(const struct hr_assignment *assignment)
{
    return assignment->mode == HR_SOURCE_ASKED && assignment->source != assignment->standby ? assignment->source
                                                                                            : HR_NODE_NONE;
}

/* Does the partition go from a giver to its owner? */
static inline bool hr_assignment_is_moving(const struct hr_assignment *assignment)
{
    return assignment->source != HR_NODE_NONE && hr_assignment_next_standby(assignment) == HR_NODE_NONE;
}

/* Who keeps a copy of what a holder of the partition, its owner or its giver, spends. */
static inline uint8_t hr_assignment_keeper(const struct hr_assignment *assignment, uint8_t holder)
{
    return assignment->standby == holder ? assignment->owner : assignment->standby;
}

struct hr_partition_map {
    uint64_t cluster_id;    /* 0: there is no partition map */
    uint64_t version;       /* 1 and up */
    hr_node_set evicted;    /* members of the partition map before that lost rights unasked, by their indices there */
    bool has_other_members; /* than the partition map before */
    uint8_t count;
    uint64_t members[HR_REGION_NODES_MAX]; /* ids */
    struct hr_assignment assignments[HR_PARTITIONS];
};

/* HR_NODE_NONE: it is none of the members. */
uint8_t hr_partition_map_find(const struct hr_partition_map *map, uint64_t member);

static inline hr_node_set hr_partition_map_all(const struct hr_partition_map *map)
{
    return map->count == 0 ? 0 : UINT64_MAX >> (64 - map->count);
}

static inline hr_node_set hr_node_bit(uint8_t node)
{
    return node == HR_NODE_NONE ? 0 : UINT64_C(1) << node;
}

/* Are these a majority of the partition map's members, those in `gone` not counted? Half of them is one where it has
 * the member of the least id. Any two majorities of the same members share one. */
bool hr_partition_map_is_majority(const struct hr_partition_map *map, hr_node_set nodes, hr_node_set gone);

/* Does the one stand above the other? None stands below any; of two of one cluster id the later; of two cluster ids the
 * one of the higher version, or of the lesser cluster id. */
bool hr_partition_map_outranks(uint64_t cluster_id, uint64_t version, uint64_t other_cluster_id,
                               uint64_t other_version);

/* A first partition map: one node owns all. */
void hr_partition_map_found(struct hr_partition_map *map, uint64_t cluster_id, uint64_t member);

/* Copies no more than is in use. */
void hr_partition_map_copy(struct hr_partition_map *to, const struct hr_partition_map *from);

/* Bytes, little-endian: cluster id 8, version 8, evicted 8, has other members 1, count 1, members 8 each, then 4,096
 * seats of epoch 4, owner 1, giver 1, standby 1, mode 1. */
#define HR_PARTITION_MAP_BYTES_MAX (26 + 8 * HR_REGION_NODES_MAX + 8 * HR_PARTITIONS)

size_t hr_partition_map_encode(const struct hr_partition_map *map, uint8_t out[HR_PARTITION_MAP_BYTES_MAX]);

/* HR_E_CORRUPT: too short or too long, or something in it names what is not there. *ret_map may have been written
 * in part then. */
HR_MUST enum hr_err hr_partition_map_decode(struct hr_span bytes, struct hr_partition_map *ret_map);

#endif
