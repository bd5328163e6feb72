/* Quorum: heartbeats, and the ownership lease that a node needs in order to answer.
 *
 * Every HR_HEARTBEAT_NS each node sends each peer a stamp of its own clock, and the peer's newest stamp that it has
 * *granted*. A node has a lease while a majority of the map's members, itself included, has granted stamps that it sent
 * within the last HR_LEASE_NS by its own clock. So a paused node has no lease when it resumes, and clocks are never
 * compared.
 *
 * A node grants a stamp on arrival if the sender hears it too, unless it has voted for a map that takes something from
 * the sender (ballot.h). The reply names the granter's map; the grant counts only if that map is not newer than the
 * sender's.
 *
 * An evicted node X has no lease. Each member of the majority that evicts X votes only after granting X nothing for
 * HR_LAPSE_NS, and grants X nothing afterwards. Any majority that gave X a lease shares a member with that one, whose
 * grant is older than HR_LEASE_NS even by the slowest clock. If the membership changed in between, the two majorities
 * may not intersect. But the vote on the first change shares a member with the old majority, which grants nothing to
 * any node from that vote until it knows the outcome; and no node votes to evict within HR_LAPSE_NS of learning of a
 * membership change.
 *
 * Clock rates may be off by 1000 ppm at most. A starting node assumes that it has just granted to every peer.
 * Thread: the owner's. Pure. */
#ifndef HR_REGION_OWNERSHIP_QUORUM_H
#define HR_REGION_OWNERSHIP_QUORUM_H

#include <stddef.h>
#include <stdint.h>

#include "base/err.h"
#include "base/span.h"
#include "base/units.h"
#include "region/view/view.h"

#define HR_HEARTBEAT_NS (100 * HR_NS_PER_MS)
#define HR_LEASE_NS HR_NS_PER_S

/* The lease plus 2 x 1000 ppm and a margin. */
#define HR_LAPSE_NS (HR_LEASE_NS + HR_LEASE_NS / 100)

struct hr_heartbeat {
    uint64_t boot;                /* of the sender */
    hr_ns stamp;                  /* the sender's clock */
    bool hears_receiver;          /* within HR_HEARD_NS */
    bool is_leaving;              /* it wants to hand over its partitions and receive none */
    bool is_stuck;                /* it sees an unfinished ballot */
    bool is_mute;                 /* it abstains from votes, so it is never the leader */
    bool has_lease;               /* under that map, so it can answer for what it receives */
    bool is_recovering;           /* it wants no partitions or copies yet (recovery.h) */
    bool is_waiting;              /* protocol level 4: it is recovering, but takes copies of what it does not keep */
    bool is_discovering;          /* no region should be founded yet (discovery.h) */
    uint8_t backlog;              /* protocol level 4: enum hr_backlog */
    enum hr_layout wanted_layout; /* protocol level 4 */
    bool offers_relay;            /* protocol level 4: see hub.h */
    enum hr_store_state store;    /* protocol level 5 */
    bool copies_lag;              /* protocol level 6: the receiver's copies may lack changes that are a second old */
    uint64_t granted_boot;        /* of the receiver; 0: nothing was granted */
    hr_ns granted;                /* the receiver's stamp */
    uint64_t cluster_id, version; /* of the sender's partition map; 0: it has none */
    hr_node_set hears;            /* members of that map that it has had contact with within HR_HEARD_NS */
    /* HR_PARTITION_SET_BYTES: its completed incoming transfers; NULL if the map names it in none. Decoded, it points
     * into the body */
    const uint8_t *held;
};

/* version 1, flags 1, boot 8, stamp 8, granted boot 8, granted 8, cluster id 8, version 8, hears 8, held 0 or 512,
 * backlog and more flags 0 or 1 */
#define HR_HEARTBEAT_BYTES_MAX (59 + HR_PARTITION_SET_BYTES)

size_t hr_heartbeat_encode(const struct hr_heartbeat *heartbeat, uint8_t out[HR_HEARTBEAT_BYTES_MAX]);

/* HR_E_CORRUPT: a wrong length, an unknown flag or version, or a stamp out of range. */
HR_MUST enum hr_err hr_heartbeat_decode(struct hr_span body, struct hr_heartbeat *ret_heartbeat);

/* The end of the ownership lease. granted[i] is this node's newest stamp that member i has granted (negative: none; a
 * node grants itself INT64_MAX). Members in `gone` are not counted. INT64_MIN: no lease. INT64_MAX: this node alone is
 * a majority. */
hr_ns hr_quorum_lease(const struct hr_partition_map *map, const hr_ns granted[HR_REGION_NODES_MAX], hr_node_set gone);

#endif
