/* Partition map: the agreed members of a region, and their roles in each partition.
 *
 * ballot.h agrees on each version. All maps with one cluster id descend from a map that a single node founded. A
 * partition's assignment names
 *
 *   owner         answers for the partition once it holds it
 *   source        hands it to the owner first; without one, the owner holds it outright
 *   standby       keeps a copy of what the holder spends. If it is also the source, the owner keeps the copy until
 *                 it holds the partition
 *   next standby  replaces the standby once it has a full copy; only while the owner holds the partition
 *
 * All are indices of `members`, whose order is the same in all maps with the same members.
 *
 * Thread: any. Pure. Memory: the caller's; about 32 KiB. */
#ifndef HR_REGION_VIEW_PARTITION_MAP_H
#define HR_REGION_VIEW_PARTITION_MAP_H

#include <stddef.h>
#include <stdint.h>

#include "base/err.h"
#include "base/span.h"
#include "region/partition.h"

#define HR_NODE_NONE UINT8_MAX

/* Nodes of a partition map, one bit for each index. */
typedef uint64_t hr_node_set;

/* A set of partitions, one bit for each. */
#define HR_PARTITION_SET_BYTES (HR_PARTITIONS / 8)

static inline bool hr_partition_set_has(const uint8_t *set, uint32_t partition)
{
    return (set[partition / 8] >> (partition % 8) & 1) != 0;
}

static inline void hr_partition_set_add(uint8_t *set, uint32_t partition, bool is_member)
{
    set[partition / 8] |= (uint8_t)(is_member << (partition % 8));
}

/* What the source of a partition is known to have. On the wire: never renumbered. */
enum hr_source_mode {
    /* it held the partition when it was named, and answers until it has handed it over. After a restart it hands over
     * what it has */
    HR_SOURCE_HOLDS = 0,
    HR_SOURCE_COPY = 1, /* it never held the partition, and hands over its standby copy */
    /* it may hold the partition, or may have handed it to a node that died, and then has nothing to add to the owner's
     * copy. It is also the standby; otherwise it is the next standby */
    HR_SOURCE_ASKED = 2,
    HR_SOURCE_MODE_COUNT = 3,
};

struct hr_assignment {
    uint32_t epoch; /* the map version that last changed who may hold the partition */
    uint8_t owner, source, standby;
    uint8_t mode; /* enum hr_source_mode; 0 without a source */
};

/* The next standby is encoded as a source with nothing to hand over. Older nodes, which do not know the role, can thus
 * read the map safely: the owner, or else the standby, continues with what it has. */
static inline uint8_t hr_assignment_next_standby(const struct hr_assignment *assignment)
{
    return assignment->mode == HR_SOURCE_ASKED && assignment->source != assignment->standby ? assignment->source
                                                                                            : HR_NODE_NONE;
}

/* True if the partition is moving from a source to its owner. */
static inline bool hr_assignment_is_moving(const struct hr_assignment *assignment)
{
    return assignment->source != HR_NODE_NONE && hr_assignment_next_standby(assignment) == HR_NODE_NONE;
}

static inline bool hr_assignment_has_role(const struct hr_assignment *assignment, uint8_t node)
{
    return node != HR_NODE_NONE &&
           (assignment->owner == node || assignment->source == node || assignment->standby == node);
}

/* The node that may hold the partition when the map takes effect: a source that has held it, or else the owner. */
static inline uint8_t hr_assignment_first_holder(const struct hr_assignment *assignment)
{
    return hr_assignment_is_moving(assignment) && assignment->mode != HR_SOURCE_COPY ? assignment->source
                                                                                     : assignment->owner;
}

/* The node that keeps a copy for `holder`, which is the owner or the source. */
static inline uint8_t hr_assignment_keeper(const struct hr_assignment *assignment, uint8_t holder)
{
    return assignment->standby == holder ? assignment->owner : assignment->standby;
}

/* A map that an operator forces (hr_ownership_force) begins a new era of versions, so that it outranks whatever the
 * lost nodes have agreed on. Within the era each node starts at a multiple of the step that is its own, so two nodes
 * never force the same version. Epochs are stored in 31 bits. */
#define HR_MAP_ERA_VERSIONS (UINT64_C(1) << 20)
#define HR_MAP_FORCED_STEP (HR_MAP_ERA_VERSIONS / (2 * HR_REGION_NODES_MAX))
#define HR_MAP_ERAS_MAX 2047

static inline uint32_t hr_map_era(uint64_t version)
{
    return (uint32_t)((uint32_t)version / HR_MAP_ERA_VERSIONS);
}

/* The upper half of a version is its timeline. That rises when a region continues from a map that may not have been its
 * last. Strict usage is trusted only within one timeline (docs/internals/adr/0057). */
#define HR_MAP_TIMELINE_VERSIONS (UINT64_C(1) << 32)

static inline uint32_t hr_map_timeline(uint64_t version)
{
    return (uint32_t)(version / HR_MAP_TIMELINE_VERSIONS);
}

struct hr_partition_map {
    uint64_t cluster_id;    /* 0: there is no partition map */
    uint64_t version;       /* 1 and up */
    hr_node_set evicted;    /* nodes that lost their ownership lease and roles, by their indices in the previous map */
    bool has_other_members; /* the members differ from the previous map's */
    uint8_t count;
    uint64_t members[HR_REGION_NODES_MAX]; /* ids */
    struct hr_assignment assignments[HR_PARTITIONS];
};

/* HR_NODE_NONE: not a member. */
uint8_t hr_partition_map_find(const struct hr_partition_map *map, uint64_t member);

static inline hr_node_set hr_partition_map_all(const struct hr_partition_map *map)
{
    return map->count == 0 ? 0 : UINT64_MAX >> (64 - map->count);
}

static inline hr_node_set hr_node_bit(uint8_t node)
{
    return node == HR_NODE_NONE ? 0 : UINT64_C(1) << node;
}

/* True if `nodes` are a majority of the members, not counting `gone`. Exactly half is a majority if it includes the
 * lowest id. Any two majorities of the same members intersect. */
bool hr_partition_map_is_majority(const struct hr_partition_map *map, hr_node_set nodes, hr_node_set gone);

/* True if the first map supersedes the other. Any map outranks none; otherwise the higher version wins, then the lower
 * cluster id. */
bool hr_partition_map_outranks(uint64_t cluster_id, uint64_t version, uint64_t other_cluster_id,
                               uint64_t other_version);

/* The first map of a region: one node owns everything. */
void hr_partition_map_found(struct hr_partition_map *map, uint64_t cluster_id, uint64_t member);

/* True if a partition is moving or has a next standby. */
bool hr_partition_map_has_source(const struct hr_partition_map *map);

/* Little-endian: cluster id 8, version 8, evicted 8, has other members 1, count 1, members 8 each, then 4,096
 * assignments of epoch 4, owner 1, source 1, standby 1, mode 1. */
#define HR_PARTITION_MAP_BYTES_MAX (26 + 8 * HR_REGION_NODES_MAX + 8 * HR_PARTITIONS)

size_t hr_partition_map_encode(const struct hr_partition_map *map, uint8_t out[HR_PARTITION_MAP_BYTES_MAX]);

/* HR_E_CORRUPT: a wrong length or an invalid field. *ret_map may then be partly written. */
HR_MUST enum hr_err hr_partition_map_decode(struct hr_span bytes, struct hr_partition_map *ret_map);

#endif
