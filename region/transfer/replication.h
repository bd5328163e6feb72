/* Replication: sends each standby the records of a worker's store batch that belong to its partitions.
 *
 * Thread: the owner's. Pure. */
#ifndef HR_REGION_TRANSFER_REPLICATION_H
#define HR_REGION_TRANSFER_REPLICATION_H

#include "region/transfer/migration.h"
#include "storage/batch.h"

/* A stream needs room for this many messages before an operation of a batch is queued. */
#define HR_COPY_MESSAGES 3

struct hr_replication {
    struct hr_hand *hand;
    const struct hr_migration *migration;
    uint32_t first_worker; /* its batch goes into the streams first. Workers take turns at this, a batch each */
    struct hr_lent_batch {
        const struct hr_store_batch *batch; /* NULL: none is being replicated */
        uint64_t ticket;
    } lent[HR_WORKERS_MAX];
    struct hr_copying {
        size_t offset;                              /* in the batch */
        uint64_t number;                            /* the last message queued for it; 0: none */
    } copying[HR_WORKERS_MAX][HR_REGION_NODES_MAX]; /* by worker and slot */
};

/* Borrows a worker's batch until every live standby has it, and abandons the previous one. */
void hr_replication_begin(struct hr_replication *replication, uint32_t worker, const struct hr_store_batch *batch,
                          uint64_t ticket);

/* Queues as much of the worker's batch as fits into the peer's stream. True: it stopped after one step; call again. */
bool hr_replication_pump(struct hr_replication *replication, const struct hr_peer *peer, uint32_t worker);

/* Returns to their workers the batches that every live standby has acknowledged. */
void hr_replication_release_batches(struct hr_replication *replication);

/* The batches in progress are no longer sent to this peer, and its acknowledgement of them is not awaited. */
void hr_replication_skip_batches(struct hr_replication *replication, const struct hr_peer *peer);

/* A COPY, CAP or REPLIES message. */
void hr_replication_receive(struct hr_delivery *delivery);

#endif
