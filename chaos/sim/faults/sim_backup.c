/* Backs up and restores a region's counters with the steps that `headroom backup` and `headroom restore` send
 * (node/core/backup/step.h). Each turn takes the answer to the last request, and sends the next. */
#include "chaos/sim/faults/sim_backup.h"

#include <stdlib.h>

#include "chaos/sim/cluster/sim_nodes.h"
#include "node/core/backup/backup.h"

#define CHUNK_BYTES (64U << 10)

void hr_sim_backup_begin(struct hr_sim_backup *backup, enum hr_backup_op op)
{
    backup->op = op;
    backup->id++; /* a node still has its answer to the last request */
    if (op == HR_BACKUP_READ) {
        backup->bytes = 0;
    }
    hr_backup_parts_fill(&backup->left);
    hr_backup_parts_set(&backup->left, HR_BACKUP_SETTINGS, false); /* the other regions have them */
}

/* Names the first parts that are left, and returns their records. */
static struct hr_span next_chunk(const struct hr_sim_backup *backup, struct hr_le_writer *out,
                                 struct hr_backup_parts *parts)
{
    struct hr_le_reader in = hr_le_reader_of((struct hr_span){backup->records, backup->bytes});
    struct hr_backup_record record;
    for (uint32_t last = HR_BACKUP_PARTS; hr_backup_record_read(&in, &record); last = record.part) {
        if (out->used >= CHUNK_BYTES && record.part != last) {
            hr_backup_parts_set(parts, record.part, false);
        } else if (hr_backup_parts_has(parts, record.part)) {
            hr_backup_record_write(out, &record);
        }
    }
    return (struct hr_span){(const char *)out->at, out->used};
}

static enum hr_err send_step(struct hr_sim_backup *backup, struct hr_core *core, struct hr_backup_step *step,
                             struct hr_now now)
{
    const struct hr_span origin = hr_core_backup_origin(core, now).payload;
    struct hr_span bytes;
    struct hr_backup_step answer;
    step->origin = hr_plain_hash(origin.at, origin.bytes, 0);
    enum hr_err err = hr_core_backup_step(core, hr_backup_step_encode(step, backup->request), now, &bytes);
    if (err != HR_OK || !hr_backup_step_decode(bytes, &answer)) {
        return err;
    }
    if (backup->op == HR_BACKUP_READ) {
        char *grown = realloc(backup->records, backup->bytes + answer.data.bytes + 1);
        if (grown == NULL) {
            return HR_E_MEMORY;
        }
        memcpy(grown + backup->bytes, answer.data.at, answer.data.bytes);
        backup->records = grown;
        backup->bytes += answer.data.bytes;
    }
    HR_BACKUP_EACH_PART (part, &answer.parts) {
        hr_backup_parts_set(&backup->left, part, false);
    }
    return HR_OK;
}

bool hr_sim_backup_turn(struct hr_sim *sim, struct hr_sim_backup *backup, struct hr_sim_member *console)
{
    const struct hr_now now = hr_sim_now(sim, console);
    struct hr_le_writer chunk = hr_le_writer_of(backup->chunk, sizeof(backup->chunk));
    struct hr_backup_step step = {HR_BACKUP_POLL, backup->id, .data = HR_SPAN("")};
    enum hr_err err = send_step(backup, console->node.core, &step, now);
    if (hr_backup_parts_next(&backup->left, 0) == HR_BACKUP_PARTS) {
        if (backup->op != HR_BACKUP_RESTORE) {
            return true;
        }
        hr_sim_backup_begin(backup, HR_BACKUP_SYNC);
    }
    step = (struct hr_backup_step){backup->op, ++backup->id, .parts = backup->left, .data = HR_SPAN("")};
    if (step.op == HR_BACKUP_RESTORE) {
        step.data = next_chunk(backup, &chunk, &step.parts);
    }
    if (err == HR_OK) {
        err = send_step(backup, console->node.core, &step, now);
    }
    if (sim->err == HR_OK) {
        sim->err = err;
    }
    hr_sim_turn(sim, (uint32_t)(console - sim->members), now);
    return false;
}
