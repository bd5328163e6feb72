/* Backup state, private to node/core. backup.c routes steps, export.c reads parts and import.c restores records. */
#ifndef HR_NODE_CORE_BACKUP_BACKUP_STATE_H
#define HR_NODE_CORE_BACKUP_BACKUP_STATE_H

#include "limiter/persist/range.h"
#include "node/core/backup/backup.h"
#include "node/core/node_state.h"

/* The position of an export within one part. */
struct hr_backup_cursor {
    uint32_t part;
    enum hr_backup_kind kind; /* of the next record; HR_BACKUP_END: there is none */
    uint64_t at;              /* within that kind */
    struct hr_range_cursor range;
};

struct hr_backup {
    struct hr_now started_at;
    hr_ns restored_at;              /* when a counter was last restored */
    struct hr_backup_cursor cursor; /* of the last part that did not fit one answer */
    uint64_t token, token_generation;
    uint64_t answer_id;
    size_t answer_bytes, origin_bytes;
    uint8_t origin[16 + 2 * 256];
    uint8_t payload[HR_BACKUP_PAYLOAD_BYTES_MAX], leases[16U << 10]; /* of the records being written */
    uint8_t data[HR_BACKUP_DATA_BYTES_MAX];                          /* of the answer being written */
    uint8_t message[HR_BACKUP_STEP_BYTES_MAX];
    uint8_t answer[HR_BACKUP_STEP_BYTES_MAX]; /* the last one from another node */
};

/* backup.c */
void hr_backup_receive(struct hr_node_state *node, uint64_t from, struct hr_span body, struct hr_now now);

/* export.c: reads the request's parts, which this node owns, until the answer is large enough. */
void hr_backup_export(struct hr_node_state *node, const struct hr_backup_step *request, struct hr_backup_step *answer,
                      struct hr_le_writer *out, struct hr_now now);

/* import.c: restores a record of a part that this node owns, and notes what it leaves out. */
void hr_backup_import(struct hr_node_state *node, const struct hr_backup_record *record, struct hr_le_writer *notes,
                      struct hr_now now);

static inline void hr_backup_note(struct hr_le_writer *notes, enum hr_backup_note cause, uint64_t limit)
{
    hr_le_write_u8(notes, (uint8_t)cause);
    hr_le_write_u64(notes, limit);
}

#endif
