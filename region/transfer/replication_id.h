/* Replication id: names the history of a partition's counters, so that two nodes can tell whether one has all that the
 * other had (docs/internals/adr/0090-custody.md).
 *
 * A hand-over or a full copy passes the id on. A holder begins a new history whenever it may lack something: at a
 * failover without a full copy, or if a hand-over did not fit.
 *
 * Pure. */
#ifndef HR_REGION_TRANSFER_REPLICATION_ID_H
#define HR_REGION_TRANSFER_REPLICATION_ID_H

#include "base/le.h"

#define HR_REPLICATION_ID_BYTES 8

/* The lowest bit of a history: the counters came from a node or a store below HR_LEVEL_CUSTODY, which has no ids. */
#define HR_HISTORY_LEGACY 1U

struct hr_replication_id {
    uint32_t history; /* random; 0 or just HR_HISTORY_LEGACY: unknown */
    uint32_t crash;   /* changes when a crash or failover may have lost the holder's last changes */
};

#define HR_REPLICATION_ID_NONE ((struct hr_replication_id){0, 0})
#define HR_REPLICATION_ID_LEGACY ((struct hr_replication_id){HR_HISTORY_LEGACY, 0})

static inline bool hr_replication_id_is_known(struct hr_replication_id id)
{
    return id.history > HR_HISTORY_LEGACY;
}

static inline void hr_replication_id_write(struct hr_le_writer *writer, struct hr_replication_id id)
{
    hr_le_write_u32(writer, id.history);
    hr_le_write_u32(writer, id.crash);
}

static inline struct hr_replication_id hr_replication_id_read(struct hr_le_reader *reader)
{
    const uint32_t history = hr_le_read_u32(reader);
    return (struct hr_replication_id){history, hr_le_read_u32(reader)};
}

#endif
