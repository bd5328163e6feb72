/* Peers: what heartbeats show of the nodes of the other regions: which are in two-way contact with this node, which
 * owns each partition, and so which regions are on this side of a network partition.
 *
 * A node's map has a byte for each partition: 0 if it is not the owner, else a number that changes each time that it
 * acquires the partition. A new owner may have lost reports, so it gets a resync: a report of every counter.
 *
 * A region has stopped once the last owner of each of its partitions has said that it is stopping. It spends nothing,
 * so it counts as in contact and has no weight, until one of its nodes is heard again.
 *
 * Thread: the exchange's. Pure. Memory: the caller's, zero-filled. */
#ifndef HR_REGION_GLOBAL_LOOSE_PEERS_H
#define HR_REGION_GLOBAL_LOOSE_PEERS_H

#include "gossip/swim/member.h"
#include "region/global/loose/window.h"
#include "region/global/loose/wire.h"
#include "region/global/strict/keeper/cap_rules.h"
#include "region/partition.h"

/* A region is silent after HR_LOOSE_SILENCE_NS without contact to any of its nodes, or after HR_LOOSE_OWNERLESS_NS
 * without contact to an owner of some partition, which leaves time for a failover. Each partition is timed separately,
 * since a rolling restart always has some in transit. A starting node also waits HR_LOOSE_OWNERLESS_NS for the other
 * regions. */
#define HR_LOOSE_SILENCE_NS (2 * HR_NS_PER_S)
#define HR_LOOSE_OWNERLESS_NS (5 * HR_NS_PER_S)

/* Time that messages have lately spent in queues is not silence, up to HR_LOOSE_QUEUED_NS_MAX. A longer round trip that
 * lasts for HR_LOOSE_PATH_NS is taken as that of the path. */
#define HR_LOOSE_QUEUED_NS_MAX HR_NS_PER_S
#define HR_LOOSE_PATH_NS (10 * HR_NS_PER_S)

/* The longest healing phase after a network partition. */
#define HR_LOOSE_HEALING_NS (10 * HR_NS_PER_S)

struct hr_loose_peer {
    uint64_t id, generation; /* id 0: this member is not a peer */
    uint32_t region;
    bool is_up, is_caught_up;
    bool has_stopped; /* it has sent its last report */
    uint64_t number;  /* this and the next four: from its latest message */
    hr_ns stamp;
    uint32_t side, known_map;
    hr_ns late_ns; /* as in hr_loose_head */
    hr_ns heard_at, sent_at;
    hr_ns contact_at; /* when this node sent the latest message that the peer has echoed */
    hr_ns up_until;   /* when its latest contact expires */
    hr_ns round_trip_ns;
    hr_ns queued_ns;                /* what queues added to the round trip of the first echo of contact_at */
    hr_ns shortest_ns, shortest_at; /* of the recent round trips; shortest_at 0: there was none */
    hr_ns skew_ns;                  /* as in hr_usage_origin */
    uint32_t map_version;           /* 0: its map has not arrived */
    hr_ns map_at;
    uint32_t sent_map; /* the version of this node's map that was last sent to it */
    hr_ns sent_map_at;
    struct hr_window window;
};

struct hr_loose_route {
    uint16_t member; /* the current or last owner */
    uint8_t claim;   /* its byte in that owner's map; 0: there was no owner, or it has restarted */
    bool is_up;
};

struct hr_loose_region {
    hr_ns contact_until, owners_until; /* the region is silent after the earlier of the two */
    hr_ns routes_until;                /* extends owners_until: the least awaited_until of routes that are down, or 0 */
    hr_ns heard_at;                    /* its last message while all routes were up; initially the start time */
    hr_ns healing_until, silence_ns;   /* of its last silence */
    bool is_stale;                     /* its routes must be computed again */
    bool has_owners;                   /* all routes are up */
    bool owners_have_stopped;
    struct hr_loose_route routes[HR_PARTITIONS];
    hr_ns awaited_until[HR_PARTITIONS]; /* when a route that is down must be up again; 0: it never was up */
};

struct hr_loose_peers {
    struct hr_cap_regions config;
    struct hr_cap_tags tags;
    const struct hr_members *members;
    uint64_t view;
    uint8_t in_contact; /* a bit for each region, this one included */
    uint8_t running;    /* a bit for each region with a node that is up */
    uint8_t announced;  /* regions that have stopped, according to other nodes (stops.h) */
    uint8_t stopped;
    uint32_t side_hash;
    struct hr_usage_side side;
    uint8_t resync[HR_PARTITIONS]; /* a bit for each region that needs a resync; this region's asks only for a scan */
    struct hr_loose_region regions[HR_USAGE_REGIONS_MAX];
    struct hr_loose_peer all[HR_MEMBERS_MAX]; /* by member index */
    uint8_t maps[HR_MEMBERS_MAX][HR_PARTITIONS];
};

static inline void hr_loose_want_scan(struct hr_loose_peers *peers, uint32_t partition)
{
    peers->resync[partition] |= (uint8_t)(1U << peers->config.self);
}

/* The regions in the form that a limiter's sizes use. */
struct hr_usage_regions hr_loose_regions(const struct hr_cap_regions *regions);

/* Tells a pool what the members can read, also in a lone region. */
void hr_loose_note_levels(struct hr_usage_pool *pool, const struct hr_members *members);

/* Starts the silence timers. */
void hr_loose_peers_start(struct hr_loose_peers *peers, hr_ns now);

/* Updates the peers from the member table. */
void hr_loose_peers_sync(struct hr_loose_peers *peers);

/* Processes the head of a peer's message. Returns how to book its reports. */
struct hr_usage_origin hr_loose_peers_receive(struct hr_loose_peers *peers, uint32_t member,
                                              const struct hr_loose_head *head, hr_ns now);

/* Each region pairs a fixed window of another with its own nearest one. If the windows begin at different times, the
 * pairs of three regions can contradict each other: A's k with B's k, B's k with C's k, and C's k with A's k + 1. True
 * if that cannot happen, because the windows of all owners of the partition begin less than a quarter of their length
 * from this node's, and so less than half of it from each other. */
bool hr_loose_peers_are_aligned(const struct hr_loose_peers *peers, uint32_t partition, hr_ns window_ns);

/* Brings contact, routes and side up to date. */
void hr_loose_peers_tick(struct hr_loose_peers *peers, const struct hr_cap_standing *standing, hr_ns now);

bool hr_loose_peers_are_caught_up(const struct hr_loose_peers *peers);

/* True if all peers that are up have this version of this node's map. */
bool hr_loose_peers_know_map(const struct hr_loose_peers *peers, uint32_t version);

/* How late the reports from a region are, by its own account; 0 up to HR_LOOSE_LATE_NS. */
hr_ns hr_loose_peers_late_ns(const struct hr_loose_peers *peers, uint32_t region);

#endif
