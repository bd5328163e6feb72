/* Shedding: drops standby copies to make room for the counters that this node owns (adr/0033).
 *
 * When new keys would soon be refused, a worker takes no further copies, and drops those of whole partitions. Once
 * there is room again, it asks their owners to send them (HR_HAND_RESEND).
 *
 * A partition that is shed keeps the counters of strict caps, and takes their changes (limiter/strict/lone_copies.h).
 * Those are dropped only to make room for counters that are handed over or merged.
 *
 * Thread: the owner's. Pure. */
#ifndef HR_REGION_TRANSFER_SHEDDING_H
#define HR_REGION_TRANSFER_SHEDDING_H

#include "region/transfer/recovery.h"

/* Records that this node's copy of the partition is incomplete. Until the next full copy it takes only the counters of
 * strict caps. */
void hr_shedding_note_missing(struct hr_hand *hand, uint32_t partition);

/* Records that a full copy was refused because of custody. It is requested again when that has ended. */
void hr_shedding_refuse(struct hr_hand *hand, uint32_t partition);

/* has_copy overrides the state, which is stale if the node has held the partition since and kept it as a copy. */
static inline bool hr_shedding_is_missing(const struct hr_hand *hand, uint32_t partition)
{
    return hand->shed.states[partition] != HR_COPY_KEPT && !hand->holdings->has_copy[partition];
}

/* A full copy or a hand-over of the partition begins. Call it before has_copy changes. */
void hr_shedding_begin_arrival(struct hr_hand *hand, uint32_t partition, bool is_give);

/* A full copy or a hand-over of the partition has arrived whole. */
void hr_shedding_end_arrival(struct hr_hand *hand, uint32_t partition);

/* Call before counters are handed over to this node, or merged. If memory is short it drops copies at once, because
 * partitions arrive faster than ticks make room. */
void hr_shedding_make_room(struct hr_hand *hand, const struct hr_recovery *recovery, uint32_t partition,
                           struct hr_now now);

/* Drops, or asks for, the copies of up to `count` partitions. */
void hr_shedding_tick(struct hr_hand *hand, const struct hr_recovery *recovery, uint64_t count, struct hr_now now);

#endif
