/* Peers: the nodes of the other regions, as their heartbeats show them: which are in two-way contact with this node,
 * which owns each partition, and so which regions are on this side of a network partition.
 *
 * A node's map has a byte for each partition: 0 if it is not the owner, else a number that changes each time that it
 * acquires the partition. A new owner may have lost reports, so it gets a resync: a report of every counter.
 *
 * Thread: the exchange's. Pure. Memory: the caller's, zero-filled. */
#ifndef HR_REGION_GLOBAL_LOOSE_PEERS_H
#define HR_REGION_GLOBAL_LOOSE_PEERS_H

#include "gossip/swim/member.h"
#include "region/global/loose/wire.h"
#include "region/global/strict/keeper/cap_rules.h"
#include "region/partition.h"

/* A region is silent after so long without contact to any node; or to the owner of some partition, which leaves time
 * for a failover. The second is also how long a node that starts looks for the others. */
#define HR_LOOSE_SILENCE_NS (2 * HR_NS_PER_S)
#define HR_LOOSE_OWNERLESS_NS (5 * HR_NS_PER_S)

/* Healing takes at most so long. */
#define HR_LOOSE_HEALING_NS (10 * HR_NS_PER_S)

struct hr_loose_peer {
    uint64_t id, generation; /* id 0: this member is no peer */
    uint32_t region;
    bool is_up, is_caught_up;
    uint64_t number; /* this and the next three: from its latest message */
    hr_ns stamp;
    uint32_t side, known_map;
    hr_ns heard_at, sent_at;
    hr_ns contact_at; /* it is known to have heard what this node sent then */
    hr_ns round_trip_ns;
    uint32_t map_version; /* 0: its map has not come */
    hr_ns map_at;
};

struct hr_loose_route {
    uint16_t member; /* the owner, or the last one */
    uint8_t claim;   /* its map's byte; 0: there was none, or it has restarted */
    bool is_up;
};

struct hr_loose_region {
    hr_ns contact_until, owners_until; /* it is silent from the earlier one on */
    hr_ns heard_at;                    /* of its last message while all routes were up; at first, the start */
    hr_ns healing_until, silence_ns;   /* of its last silence */
    bool is_stale;                     /* its routes must be computed again */
    bool has_owners;                   /* all routes are up */
    struct hr_loose_route routes[HR_PARTITIONS];
};

struct hr_loose_peers {
    struct hr_cap_regions config;
    const struct hr_members *members;
    uint64_t view;
    uint8_t in_contact; /* bit per region, this one too */
    uint32_t side_hash;
    struct hr_usage_side side;
    uint8_t resync[HR_PARTITIONS]; /* bit per region that needs one; the exchange clears them */
    struct hr_loose_region regions[HR_USAGE_REGIONS_MAX];
    struct hr_loose_peer all[HR_MEMBERS_MAX]; /* by index of the member */
    uint8_t maps[HR_MEMBERS_MAX][HR_PARTITIONS];
};

/* The regions as a limiter's sizes name them. */
struct hr_usage_regions hr_loose_regions(const struct hr_cap_regions *regions);

/* Heartbeats begin now. Requires: config and members are set. */
void hr_loose_peers_start(struct hr_loose_peers *peers, hr_ns now);

/* Follows the table of members. */
void hr_loose_peers_sync(struct hr_loose_peers *peers);

/* Takes in the head of a peer's message, and says how to book its reports. */
struct hr_usage_origin hr_loose_peers_hear(struct hr_loose_peers *peers, uint32_t member,
                                           const struct hr_loose_head *head, hr_ns now);

/* Brings contact, routes and side up to date. removed: bit per region that an operator has declared lost. */
void hr_loose_peers_tick(struct hr_loose_peers *peers, uint32_t removed, hr_ns now);

bool hr_loose_peers_are_caught_up(const struct hr_loose_peers *peers);

#endif
