/* Hand-over: everything about partitions that goes over the stream between two nodes.
 *
 * - migration.h sends a whole partition: BEGIN, SNAPSHOTS.., REPLY.., END. For a new owner the sender freezes it first,
 *   and END passes it on. For a standby it stays in use. What the receiver had and was not sent is dropped at END. A
 *   partition is some hundred kilobytes at ten million counters and takes a few ms, so there is no pre-copy phase.
 * - replication.h sends the standby its part of each store batch: COPY, CAP, REPLIES. The standby stores that with its
 *   own next batch, so its crash loses only the last flush interval.
 * - recovery.h sends what a replaced owner still has to the current one: MERGE.
 *
 * Each message names the partition map it was sent under, and waits until the receiver knows that map. Except for
 * MERGE it is accepted only from the node that the map names.
 *
 * Format, little-endian: kind 1, cluster id 8, map version 8, partition 2, epoch 4, flags 1, then
 *
 *     SNAPSHOTS, COPY  segment length 4 (may be 0), a segment (storage/format/segment.h), leases
 *     a lease          kind 1, id 16, and for a put the payload of storage/format/snapshots.h
 *     MERGE            segment length 4, a segment
 *     END              from protocol level 1 on: the last epoch known to have ended in a failover 4
 *     REPLY            opaque bytes (hr_ownership_replies)
 *     CAP              the payload of an HR_RECORD_CAP
 *     REPLIES          the payload of an HR_RECORD_REPLY, cut down to the receiver's partitions
 *
 * Times are durations from the moment of sending. Transit counts as no time, so no debt shrinks in transit.
 *
 * Thread: the owner's. Pure. */
#ifndef HR_REGION_TRANSFER_HANDOVER_H
#define HR_REGION_TRANSFER_HANDOVER_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "base/units.h"
#include "limiter/persist/range.h"
#include "storage/format/segment.h"

struct hr_ownership;
struct hr_peer;

/* On the wire: never renumbered. */
enum hr_hand_kind {
    HR_HAND_BEGIN = 1,
    HR_HAND_SNAPSHOTS = 2,
    HR_HAND_REPLY = 3,
    HR_HAND_END = 4,
    HR_HAND_COPY = 5,
    HR_HAND_CAP = 6,
    HR_HAND_REPLIES = 7,
    HR_HAND_MERGE = 8, /* protocol level 1 */
};
enum hr_hand_lease { HR_HAND_LEASE_PUT = 1, HR_HAND_LEASE_END = 2, HR_HAND_LEASE_NONE = 3, HR_HAND_LEASE_PUT_AGED = 4 };

#define HR_HAND_HEAD_BYTES 24
#define HR_HAND_GIVES 1U /* the partition is handed over; otherwise it is copied */
#define HR_HAND_EMPTY 2U /* there is nothing to add to what the receiver has */

/* An outgoing transfer. */
struct hr_departure {
    bool is_active, is_begun, is_give, is_empty;
    bool has_snapshots; /* all snapshots are queued */
    uint32_t partition, epoch;
    struct hr_range_cursor cursor;
    struct hr_id128 lease_counter; /* the counter whose slot leases were sent last */
    uint64_t reply_cursor;
    size_t bytes;               /* of snapshots queued so far */
    uint32_t scan;              /* where the search for the next partition starts */
    bool has_given, has_copied; /* no partition is left to hand over, or to copy */
};

/* An incoming transfer. */
struct hr_arrival {
    bool is_active, is_wanted;
    bool is_short;  /* part of it was dropped for lack of room */
    bool is_merged; /* merged with the local counters instead of replacing them (recovery.h) */
    uint8_t flags;
    uint32_t partition, epoch;
};

/* A stream needs room for this many messages before an operation of a batch is queued. */
#define HR_COPY_MESSAGES 3

/* Buffers for building and reading a message. */
#define HR_HAND_LEASE_BYTES_MAX (8U << 10)
struct hr_handover_scratch {
    struct hr_segment_writer segment;
    uint8_t memory[HR_SEGMENT_BYTES_MAX];
    uint8_t leases[HR_HAND_LEASE_BYTES_MAX];
    size_t lease_bytes;
    struct hr_counter_snapshot counter;
    struct hr_lease_snapshot lease;
    struct hr_segment_reader reader;
};

/* Queues whatever is due and fits into the streams. */
void hr_handover_pump(struct hr_ownership *ownership, struct hr_now now);

/* Applies one message. False: it was sent under a map not yet known here, and must be resent. */
bool hr_handover_take(struct hr_ownership *ownership, struct hr_peer *peer, struct hr_span message, struct hr_now now);

/* After a new map: aborts the transfers that it does not call for. */
void hr_handover_review(struct hr_ownership *ownership);

/* The peer restarted: transfers to it start again. */
void hr_handover_restart(struct hr_ownership *ownership, struct hr_peer *peer);

/* Background work, once a tick: drops some partitions in which this node has no role, and paces recovery. */
void hr_handover_tick(struct hr_ownership *ownership, struct hr_now now);

#endif
