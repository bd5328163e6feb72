/* Discovery: what a node does from its start until it knows its region.
 *
 * A node without a partition map waits to be sent one. If no peer has one, the node with the lowest id founds the
 * region: at once if every node is in contact with all its seeds and known members, and otherwise after
 * HR_OWNERSHIP_ALONE_NS without a new peer. A node without seeds founds a region as it starts.
 *
 * Thread: the owner's. Pure. */
#ifndef HR_REGION_OWNERSHIP_DISCOVERY_H
#define HR_REGION_OWNERSHIP_DISCOVERY_H

#include "region/view/view.h"

struct hr_discovery {
    struct hr_view *view;
    hr_ns found_peer_at;           /* the last new peer, or the start */
    hr_ns extended_at, held_until; /* see hr_ownership_extend_discovery */
    hr_ns wait_from, wait_until;   /* requests wait for an owner during this time, instead of using on_unavailable */
    bool has_seeds, has_silent_seed;
    bool is_incomplete; /* there is no map, and a seed or a member has not answered; sent in heartbeats */
};

void hr_discovery_begin(struct hr_discovery *discovery, hr_ns now);
void hr_discovery_note_peer(struct hr_discovery *discovery, hr_ns now);
void hr_discovery_extend(struct hr_discovery *discovery, hr_ns now);

/* True if this node must found the region now. */
bool hr_discovery_tick(struct hr_discovery *discovery, hr_ns now);

#endif
