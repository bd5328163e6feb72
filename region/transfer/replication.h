/* Replication: sends each standby the records of a worker's store batch that belong to its partitions.
 *
 * Thread: the owner's. Pure. */
#ifndef HR_REGION_TRANSFER_REPLICATION_H
#define HR_REGION_TRANSFER_REPLICATION_H

#include "region/transfer/handover_message.h"

/* Queues as much of the worker's batch as the peer's stream has room for. */
void hr_replication_pump(struct hr_ownership *ownership, struct hr_peer *peer, uint32_t worker);

/* Returns to their workers the batches that every live standby has acknowledged. */
void hr_replication_release_batches(struct hr_ownership *ownership);

/* The batches in progress are no longer sent to this peer, or awaited from it. */
void hr_replication_skip_batches(struct hr_peer *peer);

/* A COPY, CAP or REPLIES message. */
void hr_replication_receive(struct hr_ownership *ownership, struct hr_peer *peer, const struct hr_hand_head *head,
                            struct hr_le_reader *reader, struct hr_now now);

#endif
