/* Discovery: what a node does from its start until it answers requests (docs/internals/adr/0036).
 *
 * A node without a partition map waits to be sent one. If no peer has one, the node with the lowest id founds the
 * region, but only with evidence that there is none yet: it has met enough nodes, or is the first seed. It founds at
 * once if every node is in contact with all its seeds and known members, and otherwise after HR_OWNERSHIP_ALONE_NS
 * without a new peer. A node without seeds founds a region as it starts.
 *
 * A node with a map starts to answer once it has been part of a majority, and goes on if it loses the majority.
 *
 * Thread: the owner's. Pure. */
#ifndef HR_REGION_OWNERSHIP_DISCOVERY_H
#define HR_REGION_OWNERSHIP_DISCOVERY_H

#include "gossip/swim/swim.h"
#include "region/ownership/wait_reason.h"
#include "region/view/view.h"

struct hr_discovery {
    struct hr_view *view;
    enum hr_wait_reason reason;
    enum hr_wait_reason behind_reason; /* see hr_ownership_set_behind */
    hr_ns reason_at;                   /* when it last changed */
    hr_ns found_peer_at;               /* the last new peer, or the start */
    hr_ns extended_at, held_until;     /* see hr_ownership_extend_discovery */
    hr_ns wait_from, wait_until;       /* requests wait for an owner during this time, instead of failing */
    hr_ns refused_until;               /* a node that this one cannot talk to was heard recently */
    uint64_t refusals;
    struct hr_swim_seeds seeds;
    uint32_t bootstrap_expect;
    bool has_seeds;
    bool has_served;    /* it has had no reason to wait, since it started or found its store lost */
    bool is_incomplete; /* there is no map, and a seed or a member has not answered; sent in heartbeats */
};

void hr_discovery_begin(struct hr_discovery *discovery, hr_ns now);
void hr_discovery_note_peer(struct hr_discovery *discovery, hr_ns now);
void hr_discovery_note_seeds(struct hr_discovery *discovery, struct hr_swim_seeds seeds, uint64_t refusals, hr_ns now);
void hr_discovery_extend(struct hr_discovery *discovery, hr_ns now);

/* True if this node must found the region now. */
bool hr_discovery_tick(struct hr_discovery *discovery, hr_ns now);

/* Call in each tick while there is a map and a reason to wait. */
void hr_discovery_note_region(struct hr_discovery *discovery, bool has_majority, bool reaches_holders, hr_ns now);

#endif
