/* Ownership state: what the files of ownership.h share. Nobody else includes this, tests apart.
 *
 * ownership.c is the face; ownership_heartbeat.c hears and is heard; ownership_clock.c finds out what time it is;
 * ownership_vote.c votes, leads and adopts partition maps; handover.c moves and copies partitions; ownership_record.c
 * is what the store keeps. */
#ifndef HR_REGION_OWNERSHIP_OWNERSHIP_STATE_H
#define HR_REGION_OWNERSHIP_OWNERSHIP_STATE_H

#include "gossip/message/protocol_level.h"
#include "limiter/persist/range.h"
#include "region/ownership/ballot.h"
#include "region/ownership/clocks.h"
#include "region/ownership/discovery.h"
#include "region/ownership/ownership.h"
#include "region/ownership/plan.h"
#include "region/ownership/quorum.h"
#include "region/transfer/handover.h"
#include "region/transfer/recovery.h"
#include "region/transfer/stream.h"

/* What this node knows of its own part in a partition. */
#define HR_PART_HOLDS 1U       /* it holds it: nobody else does */
#define HR_PART_FROZEN 2U      /* holds it, but is handing it over: nothing may change */
#define HR_PART_GIVEN 4U       /* as giver: handed over, in this life of the owner */
#define HR_PART_COPIED 8U      /* as holder: a whole copy is on its way to the standby, or there */
#define HR_PART_DROPPED 16U    /* has no part in it: what stands there is to go */
#define HR_PART_COPIED_TOO 32U /* as holder: the same of the next standby */
#define HR_PART_WHOLE 64U      /* as next standby: a whole copy has come */

/* Another node of the region. */
struct hr_peer {
    uint64_t id; /* 0: the slot is free */
    uint32_t member;
    uint8_t node; /* in the partition map in force; HR_NODE_NONE: it is not in it */
    uint64_t boot;
    hr_ns stamp;                  /* its newest */
    struct hr_heard clock;        /* the quickest stamp of this window of heartbeats and the last */
    struct hr_heard window_clock; /* of this one alone */
    uint32_t window_heartbeats;
    hr_ns heard_at;   /* any heartbeat of it; before 0: never */
    hr_ns contact_at; /* one that said that it hears this node */
    hr_ns contact_since;
    hr_ns granted_at;      /* when it was last granted a stamp; at first: when this node started */
    uint64_t granted_boot; /* what was granted; 0: nothing yet */
    hr_ns granted;
    hr_ns acked; /* this node's newest stamp that it has granted, and that counts; before 0: none */
    uint64_t cluster_id, version;
    hr_node_set hears;
    bool is_leaving, is_stuck, is_mute, has_lease, has_held, is_recovering, is_discovering;
    bool has_left; /* says the member table */
    bool
        is_gone; /* and this node heard it until then, by no later partition map than its own: its vote is not missed */
    uint8_t held[HR_PARTITION_SET_BYTES];
    hr_ns heartbeat_at, push_at;
    hr_ns met_at;          /* heard after a silence, or in another life */
    bool has_told;         /* its wall clock, */
    int64_t wall_ahead_ns; /* ... which is this much ahead of this node's steady one */
    hr_ns tell_at;         /* this node's */
    bool is_lost;          /* not waited for with copies: it will get whole ones */
    struct hr_stream stream;
    struct hr_departure out;
    hr_ns give_at, copy_at; /* pacing (migration.c): when the pauses earned by hand-overs and by full copies end */
    hr_ns resume_at;        /* a transfer waits for that time; 0: none does */
    struct hr_arrival in;
    uint64_t merge_number; /* the last MERGE message queued for it */
    hr_ns merge_open_at;   /* when that was last seen unacknowledged */
    struct hr_copying {
        size_t offset;   /* in the batch that is being copied */
        uint64_t number; /* the last message that was put for it; 0: none */
    } copying[HR_WORKERS_MAX];
    uint64_t copy_number; /* the last message that was put for any batch */
};

/* A word about a vote that waits for the store. */
struct hr_owed {
    bool is_owed;
    uint8_t to; /* node of the partition map in force */
    enum hr_vote_kind kind;
    uint64_t number, seq;
};

struct hr_ownership {
    struct hr_ownership_config config;
    uint64_t self_id;
    uint8_t self; /* node in the partition map in force */
    bool is_leaving;
    struct hr_peer *peers;
    uint32_t peer_count;                   /* slots that were ever taken: the first of config.nodes_max */
    uint32_t peer_of[HR_REGION_NODES_MAX]; /* slot of each node; UINT32_MAX: none */
    hr_node_set gone;                      /* nodes whose votes are not missed: see hr_peer.is_gone */

    struct hr_partition_map current;
    struct hr_moving {
        uint64_t cluster_id, version; /* of the partition map that was looked at */
        bool is_any;                  /* a partition of it has a giver */
    } moving;
    hr_ns started_at, adopted_at;
    bool has_begun;             /* it was ticked: started_at is then */
    hr_ns remade_at;            /* when a partition map of other members was adopted */
    uint64_t forgetful_version; /* no vote on what follows this version, */
    hr_ns forgetful_until;      /* ... until then: it may have voted in a life that is forgotten */
    hr_ns store_lost_until; /* it lost its store, and waits for a partition map that does not count on it; 0: it does
                               not */
    hr_ns lease_until, self_granted;
    bool had_lease;
    struct hr_ballot ballot;
    struct hr_owed owed;
    struct hr_plan plan;
    struct hr_common_wall wall;
    struct hr_clock_doubt doubt;
    hr_ns plan_at, tick_at;
    hr_ns deadline; /* of all that waits for time: whatever may change it sets it anew at its end */
    hr_ns supported_at[HR_REGION_NODES_MAX]; /* when a majority was last known to hear a node */
    hr_ns supported_since[HR_REGION_NODES_MAX];

    uint8_t parts[HR_PARTITIONS];   /* HR_PART_... */
    uint8_t holders[HR_PARTITIONS]; /* by partition map and heartbeats: who has what is not held here. Each request asks
                                       for it */
    bool has_copy[HR_PARTITIONS];   /* of those not held: see hr_ownership_has_copy */
    uint32_t dropped_count;         /* partitions with HR_PART_DROPPED */
    uint32_t drop_at;               /* where to look for the next of them */
    struct hr_ownership_counts counts;
    struct hr_recovery recovery;
    struct hr_discovery discovery;

    uint64_t change_seq, urgent_seq, map_seq; /* of the last change, of one that somebody waits for, of an adoption */
    uint64_t written_seq, saved_seq;
    hr_ns write_at; /* not before: the store has refused */

    struct hr_lent_batch {
        const struct hr_store_batch *batch; /* being copied; NULL: none */
        uint64_t ticket;
    } lent[HR_WORKERS_MAX];

    struct hr_partition_map scratch;
    uint8_t message[HR_VOTE_BYTES_MAX > HR_STREAM_PACKET_BYTES_MAX ? HR_VOTE_BYTES_MAX : HR_STREAM_PACKET_BYTES_MAX];
    struct hr_handover_scratch hand;
};

static inline struct hr_peer *hr_ownership_peer_of(struct hr_ownership *ownership, uint8_t node)
{
    uint32_t slot = node == HR_NODE_NONE ? UINT32_MAX : ownership->peer_of[node];
    return slot == UINT32_MAX ? NULL : &ownership->peers[slot];
}

static inline uint32_t hr_ownership_peer_level(const struct hr_ownership *ownership, const struct hr_peer *peer)
{
    return hr_member_level(&ownership->config.members->all[peer->member]);
}

/* Counters of the partition are there. */
static inline struct hr_limiter *hr_ownership_limiter_of(const struct hr_ownership *ownership, uint32_t partition)
{
    return ownership->config.limiters[hr_slice_of(partition, ownership->config.worker_count)];
}

static inline struct hr_range hr_partition_range(uint32_t partition)
{
    return (struct hr_range){hr_partition_first(partition), hr_partition_last(partition)};
}

static inline const struct hr_assignment *hr_ownership_assignment(const struct hr_ownership *ownership,
                                                                  uint32_t partition)
{
    return &ownership->current.assignments[partition];
}

static inline bool hr_ownership_holds(const struct hr_ownership *ownership, uint32_t partition)
{
    return (ownership->parts[partition] & HR_PART_HOLDS) != 0;
}

/* Which HR_PART_... of a holder says that the peer has a copy; 0: it is to have none. */
static inline uint8_t hr_ownership_copy_flag(const struct hr_ownership *ownership, const struct hr_peer *peer,
                                             uint32_t p)
{
    const struct hr_assignment *assignment = hr_ownership_assignment(ownership, p);
    if (hr_assignment_keeper(assignment, ownership->self) == peer->node) {
        return HR_PART_COPIED;
    }
    return hr_assignment_next_standby(assignment) == peer->node ? HR_PART_COPIED_TOO : 0;
}

/* Messages go to the channel of the region's nodes. */
void hr_ownership_send(struct hr_ownership *ownership, const struct hr_peer *peer, enum hr_peer_message_kind kind,
                       struct hr_span body);

void hr_ownership_set_deadline(struct hr_ownership *ownership);

/* Something that must survive has changed. */
void hr_ownership_note_change(struct hr_ownership *ownership, bool is_urgent);

/* ownership_heartbeat.c */
void hr_ownership_receive_heartbeat(struct hr_ownership *ownership, struct hr_peer *peer, struct hr_span body,
                                    hr_ns now);
void hr_ownership_heartbeat(struct hr_ownership *ownership, hr_ns now);
void hr_ownership_renew_lease(struct hr_ownership *ownership);
bool hr_ownership_is_in_contact(const struct hr_peer *peer, hr_ns now);
hr_node_set hr_ownership_heard_nodes(struct hr_ownership *ownership, hr_ns now); /* this node hears them, and itself */

/* Has any partition of the partition map in force a giver? Looked up once for each partition map: most of the time none
 * has. */
bool hr_ownership_is_any_moving(struct hr_ownership *ownership);

/* Has this node what the leader waits for: as owner, the partition; as next standby, a copy that its owner keeps up? */
bool hr_ownership_has_awaited(struct hr_ownership *ownership, uint32_t partition, hr_ns now);

/* ownership_clock.c: `now` by this node's own clocks. Comes before heartbeats: a lease that these bring is not used
 * before it is known what time it is. */
void hr_ownership_tell_clock(struct hr_ownership *ownership, struct hr_now now);
void hr_ownership_receive_clock(struct hr_ownership *ownership, struct hr_peer *peer, struct hr_span body,
                                struct hr_now now);
void hr_ownership_weigh_clocks(struct hr_ownership *ownership, struct hr_now now);

/* ownership_vote.c */
void hr_ownership_receive_vote(struct hr_ownership *ownership, struct hr_peer *peer, struct hr_span body, hr_ns now);
void hr_ownership_pay_owed(struct hr_ownership *ownership, hr_ns now);
void hr_ownership_lead(struct hr_ownership *ownership, hr_ns now);
bool hr_ownership_may_vote(const struct hr_ownership *ownership, hr_ns now);
void hr_ownership_push_partition_map(struct hr_ownership *ownership, struct hr_peer *peer, hr_ns now);

/* Puts a partition map in force; it is not ownership->current. */
void hr_ownership_adopt(struct hr_ownership *ownership, const struct hr_partition_map *map, hr_ns now);

/* Finds this node, each peer, and the holders of partitions among the members of the partition map in force. */
void hr_ownership_assignment_peers(struct hr_ownership *ownership);

/* By its last heartbeat, the peer holds what it is to own by the partition map in force: it is asked for that, and no
 * giver is.
 */
void hr_ownership_note_held(struct hr_ownership *ownership, const struct hr_peer *peer);

/* The peer is in another life, or was not heard for long: it has no copies of this node's any more. */
void hr_ownership_lose_copies(struct hr_ownership *ownership, struct hr_peer *peer);

#endif
