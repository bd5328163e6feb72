/* Hand-over: everything about partitions that goes over the stream between two nodes.
 *
 * - migration.h sends a whole partition: BEGIN, SNAPSHOTS.., REPLY.., END. For a new owner the sender freezes it first,
 *   and END passes it on. For a standby it stays in use. What the receiver had and was not sent is dropped at END. A
 *   partition is some hundred kilobytes at ten million counters and takes a few ms, so there is no pre-copy phase.
 * - replication.h sends the standby its part of each store batch: COPY, CAP, REPLIES. The standby stores that with its
 *   own next batch, so its crash loses only the last flush interval.
 * - recovery.h offers counters in custody to their holder: QUERY, MERGE.., RETURN.., MERGED; and back ANSWERS, RECEIPT.
 * - shedding.h asks the owner to repeat a full copy that this node did not take: RESEND, which is only a header.
 * - By gossip alone, a mark could arrive after the counters that it covers. So a merge and the END of a hand-over
 *   are preceded by MARKS, with the entries that are new in the sender's table of marks since its last MARKS.
 *
 * Each message names the partition map it was sent under, and waits until the receiver knows that map. Except for MARKS
 * and the messages of recovery.h, it takes effect only if the map gives its sender that role.
 *
 * Format, little-endian: kind 1, cluster id 8, map version 8, partition 2, epoch 4, flags 1, then
 *
 *     BEGIN            the replication id 8. Levels below 7 send none, and ignore it
 *     SNAPSHOTS, COPY  segment length 4 (may be 0), a segment (storage/format/segment.h), leases
 *     a lease          kind 1, id 16, and for a put the payload of storage/format/snapshots.h
 *     MERGE            segment length 4, a segment
 *     END              the last epoch known to have ended in a failover 4
 *     MERGED           the number of counters and items 4. 0.2.0 appends more to END and MERGED; that is ignored
 *     QUERY            one bit for each partition 512
 *     ANSWERS          the last message received 8, then entries: partition 2, enum hr_offer_answer 1, replication id 8
 *     RECEIPT          the last message whose answers also hold for the store 8
 *     MARKS            entries of limiter/signal/marks.h
 *     REPLY, RETURN    opaque bytes (hr_ownership_replies)
 *     CAP              the payload of an HR_RECORD_CAP
 *     REPLIES          the payload of an HR_RECORD_REPLY, cut down to the receiver's partitions, and uncompressed
 *
 * Times are relative to the moment of saving. Ages on arrival are lower bounds, so no debt shrinks too early.
 *
 * Thread: the owner's. Pure. */
#ifndef HR_REGION_TRANSFER_HANDOVER_H
#define HR_REGION_TRANSFER_HANDOVER_H

#include "region/transfer/replication.h"

struct hr_handover {
    struct hr_hand hand;
    struct hr_recovery recovery;
    struct hr_migration migration;
    struct hr_replication replication;
    uint32_t drop_at; /* where the search for partitions to drop continues */
};

/* `handover` must be zero-filled, except for the pointers and callbacks in its `hand`, which the caller sets. */
void hr_handover_init(struct hr_handover *handover);

/* A new peer has taken the slot. */
void hr_handover_add_peer(struct hr_handover *handover, const struct hr_peer *peer);

/* Opens the stream to that boot of the peer. If the peer has restarted, transfers to it start again. */
void hr_handover_open(struct hr_handover *handover, const struct hr_peer *peer, uint64_t boot, hr_ns now);

/* The peer restarted or was silent for long: its copies of this node's partitions are stale. */
void hr_handover_lose_copies(struct hr_handover *handover, const struct hr_peer *peer);

/* After a new map: aborts the transfers that it does not call for. */
void hr_handover_review(struct hr_handover *handover);

/* The body of an HR_PEER_MESSAGE_STREAM. */
void hr_handover_receive(struct hr_handover *handover, const struct hr_peer *peer, struct hr_span body,
                         struct hr_now now);

/* At the start after a clean stop: drops what the node had handed over. Once it has a role again, those outdated
 * counters would be merged after a crash, and undo refunds. */
void hr_handover_drop_leftovers(struct hr_handover *handover, struct hr_now now);

/* Background work, once a tick: drops some partitions in which this node has no role, and paces recovery. */
void hr_handover_tick(struct hr_handover *handover, struct hr_now now);

/* True if the next tick has such work. */
bool hr_handover_has_work(const struct hr_handover *handover);

/* Queues whatever is due and fits into the streams. */
void hr_handover_pump(struct hr_handover *handover, struct hr_now now);

/* Puts the streams' packets that are due into the outbox. */
void hr_handover_send(struct hr_handover *handover, hr_ns now);

/* When the pump or a stream next has something to do; INT64_MAX: never. */
hr_ns hr_handover_deadline(const struct hr_handover *handover);

#endif
