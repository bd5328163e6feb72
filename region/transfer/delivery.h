/* Delivery: applies an incoming message of migration or replication to the local counters, as far as the partition map
 * allows its sender.
 *
 * Thread: the owner's. Pure. */
#ifndef HR_REGION_TRANSFER_DELIVERY_H
#define HR_REGION_TRANSFER_DELIVERY_H

#include "region/transfer/recovery.h"

struct hr_delivery {
    struct hr_hand *hand;
    const struct hr_recovery *recovery;
    const struct hr_peer *from;
    struct hr_hand_head head;
    struct hr_le_reader body;
    struct hr_now now;
    bool is_retained; /* see hr_arrival */
    bool lacks_room;  /* set if a counter of a hand-over was left out */
};

/* True if the map lets the sender send the header's partition here: as a hand-over or a copy, by the flags. */
bool hr_delivery_is_wanted(const struct hr_delivery *delivery);

/* True if the sender may replicate to this node what the partition has besides counters. */
bool hr_delivery_may_copy(const struct hr_delivery *delivery, uint32_t partition);

/* A copy for which there is no room is noted as missing (shedding.h). */
void hr_delivery_apply_snapshots(struct hr_delivery *delivery, enum hr_source source);

void hr_delivery_apply_reply(const struct hr_delivery *delivery, uint32_t partition, struct hr_span reply);

static inline struct hr_span hr_delivery_rest(struct hr_delivery *delivery)
{
    return hr_le_read_bytes(&delivery->body, delivery->body.bytes - delivery->body.used);
}

#endif
