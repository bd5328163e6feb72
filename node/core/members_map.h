/* Members map: packs the result of the `members` method, and finds members that may be forgotten.
 *
 * Thread: the one that owns the member list. Pure. Memory: the caller's. */
#ifndef HR_NODE_CORE_MEMBERS_MAP_H
#define HR_NODE_CORE_MEMBERS_MAP_H

#include <stdint.h>

#include "base/err.h"
#include "base/span.h"
#include "gossip/swim/member.h"
#include "rpc/msgpack/pack_msgpack.h"

/* The cluster as one node sees it. Members are identified by index; HR_MEMBER_NONE means none. */
struct hr_cluster_view {
    const struct hr_members *members; /* kept up to date by its owner */
    uint32_t partition_count;         /* of this node's region */
    uint32_t (*owner)(void *context, uint32_t partition);
    uint32_t (*standby)(void *context, uint32_t partition);
    enum hr_err (*forget)(void *context, struct hr_span name); /* NULL: not supported. HR_E_NOT_FOUND, HR_E_INVALID */
    void *context;
};

/* Packs {view, members}, and optionally `partitions`: {owners, standbys}. These give, for each partition of this node's
 * region, an index into `members` or -1. */
void hr_pack_members(struct hr_packer *packer, const struct hr_cluster_view *view, bool with_partitions);

/* Finds the dead or departed member with this name. HR_E_NOT_FOUND: no member has the name. HR_E_INVALID: it is
 * alive. */
HR_MUST enum hr_err hr_members_find_gone(const struct hr_members *members, struct hr_span name, uint64_t *ret_id);

#endif
