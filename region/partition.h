/* Partitions, and the ideal placement of their owners and standbys, which every node can compute by itself.
 *
 * The id range is cut into HR_PARTITIONS equal parts by its top bits, so a partition is one run of cells in the
 * limiter's table. Weighted rendezvous hashing (Thaler and Ravishankar 1998, with -ln(u) / weight) ranks the candidates
 * for each partition. The first should own it, and the next on another host should be its standby. The order of two
 * candidates depends only on them and the partition, so a join or a leave moves only that candidate's share.
 *
 * Random shares deviate by 2 % among 3 nodes, but by 11 % among 50, where a share is 82 partitions. Shares that are
 * more than HR_SHARE_STRAY_PERCENT off are therefore trimmed, by as few partitions as possible. In a large region a
 * join or a leave may also move some trimmed partitions.
 *
 * Integers only: the same candidates, in any order, give the same placement on every machine.
 * Thread: any. Pure. Memory: the caller's. */
#ifndef HR_REGION_PARTITION_H
#define HR_REGION_PARTITION_H

#include <stdint.h>

#include "base/hash.h"
#include "gossip/swim/member.h"

#define HR_PARTITION_BITS 12
#define HR_PARTITIONS (1U << HR_PARTITION_BITS)

#define HR_REGION_NODES_MAX 64

/* How far a node's share may deviate from its weight, give or take one partition. */
#define HR_SHARE_STRAY_PERCENT 8

static inline uint32_t hr_partition_of(struct hr_id128 id)
{
    return (uint32_t)(id.hi >> (64 - HR_PARTITION_BITS));
}

/* The first and the last id.hi of a partition. */
static inline uint64_t hr_partition_first(uint32_t partition)
{
    return (uint64_t)partition << (64 - HR_PARTITION_BITS);
}

static inline uint64_t hr_partition_last(uint32_t partition)
{
    return hr_partition_first(partition) | (UINT64_MAX >> HR_PARTITION_BITS);
}

struct hr_candidate {
    uint64_t id;     /* the member's id; unique */
    uint64_t host;   /* hash of its failure domain; 0: unknown, treated as a domain of its own */
    uint32_t weight; /* 0 means 1 */
    uint32_t member; /* for the caller, usually the index in the member table */
};

#define HR_CANDIDATE_NONE UINT8_MAX

/* Indices of candidates, or HR_CANDIDATE_NONE. A standby is never the owner. */
struct hr_placement {
    uint8_t owner[HR_PARTITIONS];
    uint8_t standby[HR_PARTITIONS];
};

/* count is at most HR_REGION_NODES_MAX. O(HR_PARTITIONS x count), a few ms for 50: too slow for the request path. */
void hr_placement_build(struct hr_placement *map, const struct hr_candidate *candidates, uint32_t count);

struct hr_candidate hr_partition_candidate(const struct hr_member *member, uint32_t index);

/* Lists the live members of a region and returns their count. Beyond HR_REGION_NODES_MAX, the lowest ids are kept. */
uint32_t hr_partition_candidates(const struct hr_members *members, const char *region,
                                 struct hr_candidate ret_candidates[HR_REGION_NODES_MAX]);

#endif
