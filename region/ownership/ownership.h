/* Ownership: who may answer for a partition of the region, now; and what that takes: heartbeats, votes, hand-over,
 * standby copies. The one face of the region's protocols to the node core.
 *
 * The map by rendezvous (partition.h) says who *should* own a partition. Who *does* stands in the partition map
 * (partition_map.h), which the nodes of the region agree on, version by version, by vote (ballot.h). A node answers for
 * a partition only while
 *
 *   1. it holds the partition: the partition map gives it, outright or once the node named to give it has done so
 *      (handover.h), and
 *   2. it has a lease: a majority of the partition map's nodes has lately answered its heartbeats (quorum.h).
 *
 * Why no two nodes ever answer for one partition: of the nodes that a partition map names for it (its owner and its
 * giver) one holds it at a time, for holding is passed on by one message, sent once the giver has ceased; and a
 * partition map that takes a right away unasked needs the votes of a majority of which each has left the loser's
 * heartbeats unanswered for longer than a lease lasts. The arguments in full are in quorum.h and ballot.h. They hold
 * whatever is cut, lost, late or doubled, and over pauses and restarts, given clocks whose rates differ by at most 1000
 * ppm, and stores that keep what they said they keep.
 *
 * Two exceptions, both of nodes that know nothing of each other. A node that has never been in touch with another
 * starts alone when it finds nobody for HR_OWNERSHIP_ALONE_NS; when two such groups meet, the one of the lower version
 * (of the greater cluster id, where they are the same) gives its map up, and its counters are merged (recovery.h). And
 * an operator's word that a dead member will not return (state LEFT) is believed.
 *
 * Thread: the owner's. Pure. Memory: handed in, hr_ownership_bytes(). Time: supplied, steady. */
#ifndef HR_REGION_OWNERSHIP_OWNERSHIP_H
#define HR_REGION_OWNERSHIP_OWNERSHIP_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "base/err.h"
#include "base/span.h"
#include "base/units.h"
#include "gossip/message/outbox.h"
#include "gossip/swim/member.h"
#include "limiter/limiter.h"
#include "region/partition.h"
#include "region/place.h"
#include "region/slice.h"
#include "storage/batch.h"

/* How long a node without a partition map waits for silent seeds or members before it founds a region (discovery.h). */
#define HR_OWNERSHIP_ALONE_NS (3 * HR_NS_PER_S)

/* How long one of two members that has just started looks for the other, before its word alone makes that dead. Gossip
 * may need seconds to bring two together again, and a copy that has been through a crash lacks what came last. */
#define HR_OWNERSHIP_SEEKS_NS (5 * HR_NS_PER_S)

enum hr_standing {
    HR_STANDING_MINE,   /* answer it here, now */
    HR_STANDING_MOVING, /* keep the request for some ms and ask again: the partition is on its way to or from here */
    HR_STANDING_AT,     /* ask that member. What comes *from* that member is to be kept, as MOVING: it has just passed
                           the partition on, and the message that says so is behind the request */
    HR_STANDING_NOBODY, /* nobody may answer, as far as is known here: on_unavailable */
};

/* Kept answers of idempotency ids move with their partition. next: the next one of the partition, from *cursor (0 at
 * first), as bytes of at most HR_OWNERSHIP_REPLY_BYTES_MAX; false: no more. apply: puts one in place on the other side.
 * drop: those of a partition that is not this node's any more. is_busy: is something under way that will still change
 * counters of the partition, which takes no new requests any more (a hold that is not settled)? It is handed over when
 * there is not. Each may be NULL. */
#define HR_OWNERSHIP_REPLY_BYTES_MAX 65536U /* what else moves with a partition goes the same way: core_partition.c */
struct hr_ownership_replies {
    bool (*next)(void *user, uint32_t partition, uint64_t *cursor, struct hr_span *ret_reply);
    void (*apply)(void *user, uint32_t partition, struct hr_span reply, hr_ns now);
    void (*drop)(void *user, uint32_t partition);
    bool (*is_busy)(void *user, uint32_t partition);
    void *user;
};

struct hr_ownership_config {
    const struct hr_members
        *members; /* with self in it; this and the next two are borrowed for life, the limiters too */
    struct hr_outbox *outbox;
    struct hr_limiter *const *limiters; /* of the node's workers, each with its slice of the partitions (slice.h) */
    uint32_t worker_count;              /* 0 is taken for 1 */
    struct hr_ownership_replies replies;
    uint64_t boot;         /* greater than in any life of this node before: its incarnation at start */
    uint64_t cluster_id;   /* for a partition map of its own, should it need one: random, not 0 */
    bool has_seeds;        /* there are others to look for */
    bool saves;            /* its records are kept (hr_ownership_next_record); else it says nothing by vote for a while
                              after each start, and trusts that no two restarts come close */
    uint32_t nodes_max;    /* of the region, 1 to HR_REGION_NODES_MAX */
    uint32_t stream_bytes; /* in flight to each other node; 0: HR_OWNERSHIP_STREAM_BYTES */
};

#define HR_OWNERSHIP_STREAM_BYTES (256U << 10)

struct hr_ownership;

/* 0: a size is out of range. */
size_t hr_ownership_bytes(const struct hr_ownership_config *config);

/* NULL: memory is too small, or a size is out of range. Memory is zero-filled and 64-byte aligned. */
HR_MUST struct hr_ownership *hr_ownership_init(const struct hr_ownership_config *config, hr_ns now, void *memory,
                                               size_t memory_bytes);

/* --- what it knows survives --- */

/* At start, before the first tick: each record of the kind HR_RECORD_OWNERSHIP. HR_E_CORRUPT: not such a record. */
HR_MUST enum hr_err hr_ownership_restore(struct hr_ownership *ownership, const struct hr_record *record, hr_ns now);

/* Adds the records that have changed to a batch, if any have, and *ret_mark to tell the store's answer by. False: none
 * have, or the batch has less than HR_OWNERSHIP_BATCH_BYTES of room. They are few, and votes wait for them: while
 * is_unsaved says so, such a batch should not wait for the flush interval. */
#define HR_OWNERSHIP_BATCH_BYTES (96U << 10)
bool hr_ownership_next_record(struct hr_ownership *ownership, struct hr_store_batch *batch, uint64_t *ret_mark);
bool hr_ownership_is_unsaved(const struct hr_ownership *ownership, hr_ns now);

/* The store has answered the batch of that mark. */
void hr_ownership_saved(struct hr_ownership *ownership, uint64_t mark, bool is_stored, hr_ns now);

/* --- events --- */

/* A message of the kinds Heartbeat, CLOCK, STREAM and Ownership, from a member (its index) of this region. */
void hr_ownership_receive(struct hr_ownership *ownership, enum hr_peer_message_kind kind, uint32_t from,
                          struct hr_span body, struct hr_now now);
void hr_ownership_tick(struct hr_ownership *ownership, struct hr_now now);

/* Until when it need not be ticked but for events. */
hr_ns hr_ownership_deadline(const struct hr_ownership *ownership);

/* The table of members has another view. */
void hr_ownership_members_changed(struct hr_ownership *ownership, hr_ns now);

/* Before each tick while there is no partition map: is some seed not a live member yet? */
void hr_ownership_note_seeds(struct hr_ownership *ownership, bool has_silent_seed);

/* More nodes are expected: no region is founded now, and the wait of HR_OWNERSHIP_ALONE_NS starts again. */
void hr_ownership_extend_discovery(struct hr_ownership *ownership, hr_ns now);

/* A clean stop: from the first call on everything is handed over. True: it is, and the region goes on without this
 * node; only then may it say that it left. Where it cannot be done in time, stop without a word: dead is the truth. */
bool hr_ownership_leave(struct hr_ownership *ownership, hr_ns now);

/* There is nobody to hand over to: all others are leaving too, or are gone. A node that leaves may stop then, as one
 * that goes without a word: what its store holds is what it comes back with. */
bool hr_ownership_is_last(const struct hr_ownership *ownership);

/* --- the path of a request: O(1) --- */

/* *ret_member is written for HR_STANDING_AT. */
enum hr_standing hr_ownership_standing(const struct hr_ownership *ownership, uint32_t partition, hr_ns now,
                                       uint32_t *ret_member);

/* Has every live node of the region sent a heartbeat within the last two intervals? O(nodes). */
bool hr_ownership_hears_all(const struct hr_ownership *ownership, hr_ns now);

/* What its heartbeats say of a member's clock (place.h). */
struct hr_heard hr_ownership_heard(const struct hr_ownership *ownership, uint64_t member);

/* Adds one to the count of each partition whose standing is HR_STANDING_MINE. O(HR_PARTITIONS). */
void hr_ownership_add_mine(const struct hr_ownership *ownership, hr_ns now, uint8_t counts[HR_PARTITIONS]);

/* Index of the member that the partition map names, whether it can answer or not; HR_MEMBER_NONE: there is none, or it
 * is not in the table of members. */
uint32_t hr_ownership_owner(const struct hr_ownership *ownership, uint32_t partition);
uint32_t hr_ownership_standby(const struct hr_ownership *ownership, uint32_t partition);
uint32_t hr_ownership_source(const struct hr_ownership *ownership, uint32_t partition); /* or the next standby */

/* Has this node the partition, and is it about to hand it over? Whatever its lease. */
enum hr_holding { HR_HOLDING_NOT, HR_HOLDING, HR_HOLDING_GIVING };
enum hr_holding hr_ownership_holding(const struct hr_ownership *ownership, uint32_t partition);

/* Version of the partition map that last changed who may have the partition; and what that goes back to (0: there is no
 * partition map). */
uint32_t hr_ownership_epoch(const struct hr_ownership *ownership, uint32_t partition);
uint64_t hr_ownership_cluster_id(const struct hr_ownership *ownership);

/* --- standby copies --- */

/* Are all of the partition's counters here? This node holds it, or since it started has handed it over or received a
 * full copy, and has had a role in it ever since. A copy is only as recent as the last contact with the holder. */
bool hr_ownership_has_copy(const struct hr_ownership *ownership, uint32_t partition);

/* Index of the member, possibly this node, that the partition's holder replicates to. HR_MEMBER_NONE: there is none, or
 * it has been silent for longer than a lease. */
uint32_t hr_ownership_copy_member(const struct hr_ownership *ownership, uint32_t partition, hr_ns now);

/* A worker's batch goes to the standbys of its records too. Borrowed until copied says true; one at a time of each
 * worker: calling it again gives the one before up, and NULL only that. */
void hr_ownership_copy(struct hr_ownership *ownership, uint32_t worker, const struct hr_store_batch *batch,
                       uint64_t ticket, struct hr_now now);

/* Have all standbys that are alive got what was in the worker's batch of this ticket? One that dies meanwhile is not
 * waited for; it gets whole copies when it is back. */
bool hr_ownership_copied(const struct hr_ownership *ownership, uint32_t worker, uint64_t ticket);

/* --- for status --- */

/* The node has a lease and partitions, is in contact with every holder, and hears no node that has yet to be admitted.
 * O(HR_PARTITIONS). */
bool hr_ownership_has_joined(const struct hr_ownership *ownership, hr_ns now);

/* Is the node's wall clock another than its region's? */
struct hr_clock_doubt {
    int64_t off_ns;    /* it is ahead of them by so much; 0: it agrees with them, or nobody has told */
    bool is_overruled; /* calendar periods go by theirs; else no majority agrees, and they go by this node's own */
};
struct hr_clock_doubt hr_ownership_clock_doubt(const struct hr_ownership *ownership);

/* The same in whole seconds, either way. */
static inline uint64_t hr_clock_off_s(struct hr_clock_doubt doubt)
{
    return (uint64_t)(doubt.off_ns < 0 ? -doubt.off_ns : doubt.off_ns) / HR_NS_PER_S;
}

struct hr_ownership_counts {
    uint64_t version;   /* of the partition map */
    uint64_t founded;   /* partition maps that it made, as it found none */
    uint64_t taken;     /* partitions that came by hand-over */
    uint64_t given;     /* ... and that went */
    uint64_t inherited; /* partitions that came because their owner died */
    uint64_t uncopied;  /* partitions taken over, or passed on, without a copy that is known to be complete */
    uint64_t lapses;    /* times that the lease ran out */
    uint64_t refused;   /* bytes of peers that made no sense */
    uint64_t left_out;  /* snapshots for which there was no room here, or no limit */
    uint32_t held;      /* partitions held now */
    bool has_lease;
};
struct hr_ownership_counts hr_ownership_counts(const struct hr_ownership *ownership, hr_ns now);

#endif
