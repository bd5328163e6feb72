/* Hand-over messages: builds them, and applies their snapshots to the local counters. handover.h gives the format.
 *
 * Thread: the owner's. Pure. */
#ifndef HR_REGION_TRANSFER_HANDOVER_MESSAGE_H
#define HR_REGION_TRANSFER_HANDOVER_MESSAGE_H

#include "base/le.h"
#include "region/ownership/ownership_state.h"

/* The approximate size of a snapshot message. */
#define HR_HAND_CHUNK_BYTES (16U << 10)

struct hr_hand_head {
    uint8_t kind, flags;
    uint64_t cluster_id, version;
    uint32_t partition, epoch;
};

void hr_hand_write_head(struct hr_le_writer *writer, const struct hr_ownership *ownership, enum hr_hand_kind kind,
                        const struct hr_departure *out);

/* False: the header is malformed. */
bool hr_hand_read_head(struct hr_le_reader *reader, struct hr_hand_head *head);

/* Queues a message in the peer's stream and returns its number. Requires: the stream has room. */
uint64_t hr_hand_put(struct hr_ownership *ownership, struct hr_peer *peer, const struct hr_le_writer *writer);

/* A writer over the node's one message buffer. */
struct hr_le_writer hr_hand_begin(struct hr_ownership *ownership);

/* True if so little is queued that another partition would not wait for room. */
bool hr_hand_is_queue_short(const struct hr_stream *stream);

void hr_hand_clear_snapshots(struct hr_handover_scratch *hand);

/* Queues the snapshots collected so far. Returns the number of the message, or 0 if there were none. */
uint64_t hr_hand_put_snapshots(struct hr_ownership *ownership, struct hr_peer *peer, enum hr_hand_kind kind,
                               const struct hr_departure *out);

bool hr_hand_has_lease_room(const struct hr_handover_scratch *hand);

void hr_hand_add_lease_id(struct hr_handover_scratch *hand, enum hr_hand_lease kind, struct hr_id128 id);

void hr_hand_add_lease(struct hr_handover_scratch *hand, const struct hr_lease_snapshot *lease);

/* True if the map lets the peer hand over (is_give) or copy this partition to this node. */
bool hr_hand_is_wanted(const struct hr_ownership *ownership, const struct hr_peer *peer, uint32_t partition,
                       uint32_t epoch, bool is_give);

/* True if the peer may replicate changes of this partition to this node. */
bool hr_hand_is_copy_from(const struct hr_ownership *ownership, const struct hr_peer *peer, uint32_t partition);

void hr_hand_apply_snapshots(struct hr_ownership *ownership, struct hr_peer *peer, const struct hr_hand_head *head,
                             struct hr_le_reader *reader, struct hr_now now);

void hr_hand_apply_reply(struct hr_ownership *ownership, const struct hr_hand_head *head, struct hr_le_reader *reader,
                         hr_ns now);

#endif
