/* Grants: the stamps that this node has granted and has been granted, and the ownership lease that follows from them.
 * quorum.h has the protocol and its safety argument.
 *
 * Thread: the owner's. Pure. */
#ifndef HR_REGION_OWNERSHIP_GRANTS_H
#define HR_REGION_OWNERSHIP_GRANTS_H

#include "region/ownership/ballot.h"
#include "region/ownership/quorum.h"
#include "region/view/view.h"

struct hr_grants {
    const struct hr_view *view;
    uint64_t boot;      /* of this node */
    hr_ns lease_until;  /* see hr_quorum_lease */
    hr_ns self_granted; /* its last grant to itself; INT64_MAX: they continue; negative: they are void */
    bool had_lease;     /* at the last tick */
    uint64_t lapses;
    struct hr_peer_grant {
        hr_ns at;      /* the last grant to the peer; initially when it became a peer */
        uint64_t boot; /* with `stamp`, what was granted; 0: nothing */
        hr_ns stamp;
        hr_ns acked; /* this node's newest stamp with a valid grant from the peer; negative: none */
    } peers[HR_REGION_NODES_MAX];
};

/* Grants a heartbeat's stamp unless the open ballot affects its sender, and counts the grant that it carries. */
void hr_grants_receive(struct hr_grants *grants, const struct hr_peer *peer, const struct hr_heartbeat *heartbeat,
                       const struct hr_ballot *ballot, hr_ns now);

/* Ends this node's grants to itself if the open ballot affects it. */
void hr_grants_note_ballot(struct hr_grants *grants, const struct hr_ballot *ballot, hr_ns now);

/* Recomputes the lease. Call it after the map or the peers have changed. */
void hr_grants_renew(struct hr_grants *grants);

/* The nodes that have had no grant, under any map, for longer than a lease. */
hr_node_set hr_grants_lapsed(const struct hr_grants *grants, hr_ns now);

/* True if batches need not wait for this standby. */
bool hr_grants_may_skip(const struct hr_grants *grants, const struct hr_peer *standby, hr_ns now);

static inline bool hr_grants_has_lease(const struct hr_grants *grants, hr_ns now)
{
    return now < grants->lease_until;
}

#endif
