/* The jobs of ownership, put together. Each has its own struct, points only to those listed before it, and does not
 * know struct hr_ownership. Three files coordinate them: ownership.c passes on events, adoption.c changes the map, and
 * ownership_record.c saves and restores. Only those, unsettled.c and tests include this header. */
#ifndef HR_REGION_OWNERSHIP_OWNERSHIP_STATE_H
#define HR_REGION_OWNERSHIP_OWNERSHIP_STATE_H

#include "region/ownership/clocks.h"
#include "region/ownership/heartbeats.h"
#include "region/ownership/leader.h"
#include "region/ownership/ownership.h"

#define HR_OWNERSHIP_RECORD_BYTES_MAX (4096 + HR_PARTITION_SET_BYTES + HR_PARTITION_MAP_BYTES_MAX)

struct hr_ownership {
    struct hr_view view;
    struct hr_save_marks changes;
    struct hr_holdings holdings;
    struct hr_succession successions[HR_PARTITIONS];
    struct hr_handover handover;
    struct hr_discovery discovery;
    struct hr_grants grants;
    struct hr_hub hub;
    struct hr_clocks clocks;
    struct hr_voter voter;
    struct hr_leader leader;
    struct hr_heartbeats heartbeats;

    uint64_t own_cluster_id, founded; /* the id for a region that this node founds, and how often it did */
    bool has_begun;                   /* it has been ticked */
    enum hr_layout configured_layout;
    bool may_have_less_room; /* for some counters than in the last run: each worker has a pool of its own */
    bool has_agreed;         /* to a single owner */
    bool has_shares;         /* see hr_ownership_set_has_shares */
    bool stores_successions; /* once the store has them they are kept current, or an outdated pin would count */
    enum hr_store_state announced_store;
    hr_ns ticked_at, tick_at;        /* a settled node sleeps beyond tick_at, unless that is 0 */
    hr_ns paused_from;               /* the next tick is late, and this node counts as paused until it comes */
    hr_ns awaits_lease_until;        /* after a pause */
    hr_ns eviction_due_at;           /* see hr_ownership_await_eviction */
    hr_ns majority_since;            /* see hr_ownership_confirm_map */
    hr_ns deadline;                  /* cached: every entry point that may change it recomputes it */
    struct hr_partition_map scratch; /* a map that is being read or made */
    uint8_t record[HR_OWNERSHIP_RECORD_BYTES_MAX];
};

/* adoption.c */

/* Makes `map` the current map. */
void hr_ownership_adopt(struct hr_ownership *ownership, const struct hr_partition_map *map, hr_ns now);

/* Adopts a map that this node has decided, and sends it to the peers. */
void hr_ownership_announce(struct hr_ownership *ownership, const struct hr_partition_map *map, hr_ns now);

/* Adopts a map that a peer has announced, if it supersedes the current one and this node is not stopping. */
void hr_ownership_offer(struct hr_ownership *ownership, const struct hr_partition_map *map, hr_ns now);

/* Call in each tick while the view is unconfirmed. */
void hr_ownership_confirm_map(struct hr_ownership *ownership, hr_ns now);

/* Call in each tick while the view says that the store is lost. */
void hr_ownership_await_eviction(struct hr_ownership *ownership, hr_ns now);

/* Recomputes what follows from the map and the peers: their indices, the holders and the lease. */
void hr_ownership_locate(struct hr_ownership *ownership);

/* ownership.c */

void hr_ownership_set_deadline(struct hr_ownership *ownership);

/* Lets the voter send the reply whose vote is now stored, which may finish this node's ballot. */
void hr_ownership_poll_ballot(struct hr_ownership *ownership, hr_ns now);

#endif
