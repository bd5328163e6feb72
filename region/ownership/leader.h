/* Leader: every node tracks which members a majority hears. The voting member with the lowest id among those is the
 * leader: it plans the next partition map (plan.h) and proposes it (proposer.h). Two leaders at once are safe.
 *
 * Thread: the owner's. Pure. */
#ifndef HR_REGION_OWNERSHIP_LEADER_H
#define HR_REGION_OWNERSHIP_LEADER_H

#include "region/ownership/plan.h"
#include "region/ownership/voter.h"
#include "region/transfer/recovery.h"

struct hr_leader {
    const struct hr_view *view;
    const struct hr_holdings *holdings;
    const struct hr_recovery *recovery;
    struct hr_voter *voter;
    hr_ns plan_at;
    hr_ns supported_at[HR_REGION_NODES_MAX]; /* by node: when a majority was last known to hear it */
    hr_ns supported_since[HR_REGION_NODES_MAX];
    hr_node_set evicted; /* nodes evicted since a majority last heard them; cleared when the members change */
    struct hr_plan plan;
};

/* The map has different members: all of them count as just heard. */
void hr_leader_reset(struct hr_leader *leader, hr_ns now);

void hr_leader_tick(struct hr_leader *leader, hr_ns now);

/* Plans a map of a new era, of this node and those in contact with it. All other members are dead and removed. */
void hr_leader_plan_forced(struct hr_leader *leader, struct hr_partition_map *ret_next, hr_ns now);

#endif
