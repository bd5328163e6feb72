/* The state shared by the files that implement ownership.h. Only they and tests include this. */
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

/* This node's role in a partition. */
#define HR_PART_HOLDS 1U       /* this node, and no other, holds it */
#define HR_PART_FROZEN 2U      /* held, but being handed over: it must not change */
#define HR_PART_GIVEN 4U       /* source: handed over, since the owner's last start */
#define HR_PART_COPIED 8U      /* holder: a full copy was sent to the standby, or is being sent */
#define HR_PART_DROPPED 16U    /* no role: its counters are to be dropped */
#define HR_PART_COPIED_TOO 32U /* holder: like COPIED, for the next standby */
#define HR_PART_WHOLE 64U      /* next standby: a full copy has arrived */

/* Another node of the region. */
struct hr_peer {
    uint64_t id; /* 0: the slot is free */
    uint32_t member;
    uint8_t node; /* index in the current map, or HR_NODE_NONE */
    uint64_t boot;
    hr_ns stamp;                  /* of its newest heartbeat */
    struct hr_heard clock;        /* the quickest stamp of this window of heartbeats and the previous one */
    struct hr_heard window_clock; /* of this window only */
    uint32_t window_heartbeats;
    hr_ns heard_at;   /* its last heartbeat; negative: never */
    hr_ns contact_at; /* its last heartbeat that said that it hears this node */
    hr_ns contact_since;
    hr_ns granted_at;      /* the last grant to it; initially when it became a peer */
    uint64_t granted_boot; /* with `granted`, the stamp last granted to it; 0: none */
    hr_ns granted;
    hr_ns acked; /* this node's newest stamp with a valid grant from it; negative: none */
    uint64_t cluster_id, version;
    hr_node_set hears;
    bool is_leaving, is_stuck, is_mute, has_lease, has_held, is_recovering, is_discovering;
    bool has_left; /* its state in the member table is LEFT */
    bool is_gone;  /* it left while in contact and without a newer map: majorities do not count it */
    uint8_t held[HR_PARTITION_SET_BYTES];
    hr_ns heartbeat_at, push_at;
    hr_ns met_at;          /* its first heartbeat after a silence or a restart */
    bool has_told;         /* it has reported its wall clock */
    int64_t wall_ahead_ns; /* that clock's offset from this node's steady clock */
    hr_ns tell_at;         /* when the next clock message to it is due */
    bool is_lost;          /* batches do not wait for it: it will get full copies */
    struct hr_stream stream;
    struct hr_departure out;
    hr_ns give_at, copy_at; /* pacing (migration.c): when the pauses earned by hand-overs and by full copies end */
    hr_ns resume_at;        /* a transfer waits for that time; 0: none does */
    struct hr_arrival in;
    uint64_t merge_number; /* the last MERGE message queued for it */
    hr_ns merge_open_at;   /* when that was last seen unacknowledged */
    struct hr_copying {
        size_t offset;   /* in the batch being replicated */
        uint64_t number; /* the last message queued for that batch; 0: none */
    } copying[HR_WORKERS_MAX];
    uint64_t copy_number; /* the last message queued for any batch */
};

/* A reply to a proposer that waits for the store. */
struct hr_owed {
    bool is_owed;
    uint8_t to; /* index in the current map */
    enum hr_vote_kind kind;
    uint64_t number, seq;
};

struct hr_ownership {
    struct hr_ownership_config config;
    uint64_t self_id;
    uint8_t self; /* index in the current map */
    bool is_leaving;
    struct hr_peer *peers;
    uint32_t peer_count;                   /* slots ever used, out of config.nodes_max */
    uint32_t peer_of[HR_REGION_NODES_MAX]; /* slot of each node; UINT32_MAX: none */
    hr_node_set gone;                      /* nodes that majorities do not count: see hr_peer.is_gone */

    struct hr_partition_map current;
    struct hr_moving {
        uint64_t cluster_id, version; /* the map that was examined */
        bool is_any;                  /* one of its partitions has a source */
    } moving;
    hr_ns started_at, adopted_at;
    bool has_begun;             /* the first tick has set started_at */
    hr_ns remade_at;            /* when a map with different members was adopted */
    uint64_t forgetful_version; /* the node abstains while this version is current, */
    hr_ns forgetful_until;      /* until this time: it may have cast a vote that it has forgotten */
    /* it lost its store, and waits until then for a map that does not rely on it; 0: not waiting */
    hr_ns store_lost_until;
    hr_ns lease_until, self_granted;
    bool had_lease;
    struct hr_ballot ballot;
    struct hr_owed owed;
    struct hr_plan plan;
    struct hr_common_wall wall;
    struct hr_clock_doubt doubt;
    hr_ns plan_at, tick_at;
    hr_ns deadline;                          /* cached: every entry point that may change it recomputes it */
    hr_ns supported_at[HR_REGION_NODES_MAX]; /* when a majority was last known to hear a node */
    hr_ns supported_since[HR_REGION_NODES_MAX];

    uint8_t parts[HR_PARTITIONS]; /* HR_PART_... */
    /* the holder of each partition not held here, by the map and heartbeats; read for each request */
    uint8_t holders[HR_PARTITIONS];
    bool has_copy[HR_PARTITIONS]; /* for partitions not held: see hr_ownership_has_copy */
    uint32_t dropped_count;       /* partitions with HR_PART_DROPPED */
    uint32_t drop_at;             /* where the search for them continues */
    struct hr_ownership_counts counts;
    struct hr_recovery recovery;
    struct hr_discovery discovery;

    uint64_t change_seq, urgent_seq, map_seq; /* the last change, the last urgent one, and the last adoption */
    uint64_t written_seq, saved_seq;
    hr_ns write_at; /* no write before this time: the last one failed */

    struct hr_lent_batch {
        const struct hr_store_batch *batch; /* being replicated; NULL: none */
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

/* The holder's flag that says that the peer has a copy; 0 if the peer should have none. */
static inline uint8_t hr_ownership_copy_flag(const struct hr_ownership *ownership, const struct hr_peer *peer,
                                             uint32_t p)
{
    const struct hr_assignment *assignment = hr_ownership_assignment(ownership, p);
    if (hr_assignment_keeper(assignment, ownership->self) == peer->node) {
        return HR_PART_COPIED;
    }
    return hr_assignment_next_standby(assignment) == peer->node ? HR_PART_COPIED_TOO : 0;
}

/* Sends on the region's channel. */
void hr_ownership_send(struct hr_ownership *ownership, const struct hr_peer *peer, enum hr_peer_message_kind kind,
                       struct hr_span body);

void hr_ownership_set_deadline(struct hr_ownership *ownership);

/* Notes a change that must be stored. */
void hr_ownership_note_change(struct hr_ownership *ownership, bool is_urgent);

/* ownership_heartbeat.c */
void hr_ownership_receive_heartbeat(struct hr_ownership *ownership, struct hr_peer *peer, struct hr_span body,
                                    hr_ns now);
void hr_ownership_heartbeat(struct hr_ownership *ownership, hr_ns now);
void hr_ownership_renew_lease(struct hr_ownership *ownership);
bool hr_ownership_is_in_contact(const struct hr_peer *peer, hr_ns now);
hr_node_set hr_ownership_heard_nodes(struct hr_ownership *ownership, hr_ns now); /* includes this node */

/* True if a partition of the current map has a source. Computed once for each map. */
bool hr_ownership_is_any_moving(struct hr_ownership *ownership);

/* True if this node has what the leader waits for: as owner, the partition; as next standby, an up-to-date copy. */
bool hr_ownership_has_awaited(struct hr_ownership *ownership, uint32_t partition, hr_ns now);

/* ownership_clock.c. `now` is by this node's own clocks. Clock messages precede heartbeats, so that a node knows the
 * time before it gets an ownership lease. */
void hr_ownership_tell_clock(struct hr_ownership *ownership, struct hr_now now);
void hr_ownership_receive_clock(struct hr_ownership *ownership, struct hr_peer *peer, struct hr_span body,
                                struct hr_now now);
void hr_ownership_weigh_clocks(struct hr_ownership *ownership, struct hr_now now);

/* ownership_vote.c */
void hr_ownership_receive_vote(struct hr_ownership *ownership, struct hr_peer *peer, struct hr_span body, hr_ns now);
void hr_ownership_pay_owed(struct hr_ownership *ownership, hr_ns now);
void hr_ownership_run_leader(struct hr_ownership *ownership, hr_ns now);
bool hr_ownership_may_vote(const struct hr_ownership *ownership, hr_ns now);
void hr_ownership_push_partition_map(struct hr_ownership *ownership, struct hr_peer *peer, hr_ns now);

/* Makes `map` the current map. It must not point to ownership->current. */
void hr_ownership_adopt(struct hr_ownership *ownership, const struct hr_partition_map *map, hr_ns now);

/* Locates this node, each peer, and the holders of partitions in the current map. */
void hr_ownership_locate_peers(struct hr_ownership *ownership);

/* Routes to the peer, instead of the source, the incoming partitions that its last heartbeat reported as held. */
void hr_ownership_note_held(struct hr_ownership *ownership, const struct hr_peer *peer);

/* The peer restarted or was silent for long: its copies of this node's partitions are stale. */
void hr_ownership_lose_copies(struct hr_ownership *ownership, struct hr_peer *peer);

#endif
