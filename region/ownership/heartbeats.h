/* Heartbeats: sends this node's status to every peer, and records theirs in the view. The stamps that they carry renew
 * the ownership leases (grants.h) and bound the peers' steady clocks (place.h). quorum.h has the format.
 *
 * Thread: the owner's. Pure. */
#ifndef HR_REGION_OWNERSHIP_HEARTBEATS_H
#define HR_REGION_OWNERSHIP_HEARTBEATS_H

#include "region/ownership/discovery.h"
#include "region/ownership/hub.h"
#include "region/ownership/voter.h"
#include "region/place.h"
#include "region/transfer/handover.h"

struct hr_heartbeats {
    struct hr_view *view;
    struct hr_holdings *holdings;
    struct hr_grants *grants;
    struct hr_voter *voter;
    struct hr_hub *hub;
    struct hr_handover *handover;
    const struct hr_discovery *discovery;
    struct hr_stamps {
        uint64_t boot;
        hr_ns newest;
        struct hr_heard clock;        /* the quickest stamp of this window of heartbeats and the previous one */
        struct hr_heard window_clock; /* of this window only */
        uint32_t window_count;
    } peers[HR_REGION_NODES_MAX];
    hr_ns copied_until; /* see hr_ownership_note_copied */
    /* What each peer has said while in contact. Both are false below HR_LEVEL_WRITE_OFF. */
    struct hr_peer_exposure {
        bool has_current_copies; /* the last time: this node's copies of its partitions do not lag */
        bool had_no_backlog;     /* at any time: so its journal has nothing from before this node's start */
    } exposures[HR_REGION_NODES_MAX];
};

/* The stamps of a peer that has not been heard in that boot. */
static inline struct hr_stamps hr_stamps_none(uint64_t boot)
{
    return (struct hr_stamps){.boot = boot, .newest = -1, .clock = {-1, 0}};
}

void hr_heartbeats_receive(struct hr_heartbeats *heartbeats, struct hr_peer *peer, struct hr_span body, hr_ns now);

/* True if the heartbeat is newer than the peer's last, and of the same boot. */
bool hr_heartbeats_is_next(const struct hr_heartbeats *heartbeats, const struct hr_peer *peer, struct hr_span body);

/* Sends those that are due. */
void hr_heartbeats_send(struct hr_heartbeats *heartbeats, hr_ns now);

#endif
