/* Migration: transfers whole partitions, one at a time for each peer, to a new owner or to a standby.
 *
 * Thread: the owner's. Pure. */
#ifndef HR_REGION_TRANSFER_MIGRATION_H
#define HR_REGION_TRANSFER_MIGRATION_H

#include "region/transfer/handover_message.h"

/* Makes the next pump look again for partitions to send. */
void hr_migration_wake(struct hr_peer *peer);

/* True if the partition map still calls for the outgoing transfer. */
bool hr_migration_is_valid(const struct hr_ownership *ownership, const struct hr_peer *peer);

/* Abandons the outgoing transfer. It starts again if the partition map still calls for it. */
void hr_migration_abort(struct hr_ownership *ownership, struct hr_peer *peer);

/* Queues as much as the peer's stream and the pacing allow. */
void hr_migration_pump(struct hr_ownership *ownership, struct hr_peer *peer, struct hr_now now);

/* A BEGIN, SNAPSHOTS, REPLY or END message. */
void hr_migration_receive(struct hr_ownership *ownership, struct hr_peer *peer, const struct hr_hand_head *head,
                          struct hr_le_reader *reader, struct hr_now now);

#endif
