/* Members: one node's view of all nodes of the cluster, in all regions.
 *
 * Only the failure detector (swim.h) writes the table. It never shrinks: a member that died or left keeps its entry, so
 * an index always names the same member.
 *
 * Thread: the owner's. Pure. Memory: handed in. */
#ifndef HR_GOSSIP_SWIM_MEMBER_H
#define HR_GOSSIP_SWIM_MEMBER_H

#include <stdint.h>
#include <string.h>

#include "base/span.h"

#define HR_MEMBERS_MAX 512
#define HR_MEMBER_NAME_BYTES_MAX 64 /* of a node, and of a region */
#define HR_MEMBER_HOST_BYTES_MAX 64 /* the failure domain: a machine, a rack; may be empty */
#define HR_MEMBER_WEIGHT_MAX ((1U << 24) - 1)
#define HR_MEMBER_ADDRESS_BYTES_MAX 255 /* "10.0.0.1:7400", "tcp://10.0.0.1:7401" */

/* Workers of one node. A worker's id is the node's id plus its number; the first worker represents the node.
 * Overlapping id ranges are about as unlikely as equal ids. */
#define HR_WORKERS_MAX 64

#define HR_MEMBER_NONE UINT32_MAX

/* On the wire: never renumbered. */
enum hr_member_state { HR_MEMBER_ALIVE = 0, HR_MEMBER_SUSPECT = 1, HR_MEMBER_DEAD = 2, HR_MEMBER_LEFT = 3 };

struct hr_member {
    uint64_t id;          /* plain hash of region and name (hr_member_id); never 0 */
    uint64_t incarnation; /* rises with each start and each refutation (generation.h) */
    enum hr_member_state state;
    uint32_t weight;     /* its share of the region's partitions, 1 to HR_MEMBER_WEIGHT_MAX */
    uint8_t last_worker; /* the number of workers minus 1 */
    char name[HR_MEMBER_NAME_BYTES_MAX + 1];
    char region[HR_MEMBER_NAME_BYTES_MAX + 1];
    char host[HR_MEMBER_HOST_BYTES_MAX + 1];
    char rpc[HR_MEMBER_ADDRESS_BYTES_MAX + 1];
    char gossip[HR_MEMBER_ADDRESS_BYTES_MAX + 1];
    uint8_t level; /* as stated for this generation, or 0; read it with hr_member_level (protocol_level.h) */
};

struct hr_members {
    struct hr_member *all;
    uint32_t count, count_max;
    uint32_t self; /* the index of this node */
    uint64_t view; /* rises with each change of a state, a weight, an address, a level or the count */
};

uint64_t hr_member_id(struct hr_span region, struct hr_span name);

/* HR_MEMBER_NONE if there is none. O(count). */
uint32_t hr_members_find(const struct hr_members *members, uint64_t id);

/* The node that has a worker with this id. */
uint32_t hr_members_find_node(const struct hr_members *members, uint64_t worker);

/* The same, but O(1) if the node is at index `last`: most messages go to a few members. */
static inline uint32_t hr_members_find_node_again(const struct hr_members *members, uint64_t worker, uint32_t last)
{
    bool is_there = last < members->count && worker - members->all[last].id <= members->all[last].last_worker;
    return is_there ? last : hr_members_find_node(members, worker);
}

static inline bool hr_member_is_live(const struct hr_member *member)
{
    return member->state == HR_MEMBER_ALIVE || member->state == HR_MEMBER_SUSPECT;
}

/* True for a member of this node's region, and so for this node itself. */
static inline bool hr_member_is_near(const struct hr_members *members, const struct hr_member *member)
{
    return strcmp(member->region, members->all[members->self].region) == 0;
}

const char *hr_member_state_name(enum hr_member_state state);

#endif
