/* Keeps custody across a restart. Little-endian.
 *
 * The record has, for each partition, its flags and kind 1 and its replication id 8.
 *
 * The proofs have, for each partition with one, its number 2, the epoch 4 and is_complete 1. Releases up to 0.4.0 also
 * wrote HR_PARTITIONS plus a number 2, and a member 8; those entries are skipped. */
#include "region/transfer/recovery.h"

/* Stored: never renumbered. */
#define KIND_MASK 3U
#define FLAG_KEPT 4U
#define FLAG_OFFERED 8U
#define FLAG_NO_ROOM 16U

/* True if the partition is moving to this node, and not known to have arrived. */
static bool is_incoming(const struct hr_recovery *recovery, uint32_t p)
{
    const struct hr_view *view = recovery->hand->view;
    return view->map.assignments[p].owner == view->self && !hr_holdings_has(recovery->hand->holdings, p);
}

/* A hand-over is used at once and recorded later, so the store may have newer counters than the source. */
static void keep_incoming(struct hr_recovery *recovery, uint32_t p)
{
    struct hr_custody *custody = &recovery->partitions[p];
    custody->id = HR_REPLICATION_ID_NONE;
    if (hr_custody_is_offered(custody)) {
        hr_recovery_offer(recovery, p, hr_custody_unmerged_kind(custody));
    } else {
        hr_recovery_move(recovery, p, HR_CUSTODY_KEPT, HR_CUSTODY_OWN);
    }
}

/* A source does not store whether it has handed the partition over, so it keeps it in either case. */
void hr_recovery_restore(struct hr_recovery *recovery, uint32_t partition, bool is_unmerged)
{
    const struct hr_view *view = recovery->hand->view;
    const struct hr_assignment *assignment = &view->map.assignments[partition];
    if (hr_assignment_has_role(assignment, view->self)) {
        recovery->partitions[partition].id = HR_REPLICATION_ID_LEGACY;
    }
    if (hr_holdings_has(recovery->hand->holdings, partition)) {
        hr_recovery_take(recovery, partition, HR_REPLICATION_ID_LEGACY);
    } else if (is_incoming(recovery, partition)) {
        keep_incoming(recovery, partition);
    } else if (is_unmerged) {
        hr_recovery_offer(recovery, partition, HR_CUSTODY_OWN);
    } else if (hr_assignment_first_holder(assignment) == view->self) {
        hr_recovery_move(recovery, partition, HR_CUSTODY_KEPT,
                         assignment->mode == HR_SOURCE_HOLDS ? HR_CUSTODY_OWN : HR_CUSTODY_NEWER);
    }
}

static uint8_t flags_of(const struct hr_recovery *recovery, uint32_t p)
{
    const struct hr_custody *custody = &recovery->partitions[p];
    if (hr_custody_is_offered(custody)) {
        return (uint8_t)(FLAG_OFFERED | (custody->lacks_room ? FLAG_NO_ROOM : 0) | custody->kind);
    }
    if (hr_recovery_is_ahead(recovery, p)) {
        return FLAG_OFFERED | HR_CUSTODY_NEWER;
    }
    return custody->state == HR_CUSTODY_KEPT ? FLAG_KEPT | custody->kind : 0;
}

void hr_recovery_write(const struct hr_recovery *recovery, struct hr_le_writer *out)
{
    for (uint32_t p = 0; p < HR_PARTITIONS; p++) {
        hr_le_write_u8(out, flags_of(recovery, p));
        hr_replication_id_write(out, recovery->partitions[p].id);
    }
}

void hr_recovery_read(struct hr_recovery *recovery, struct hr_le_reader *in)
{
    for (uint32_t p = 0; p < HR_PARTITIONS; p++) {
        const uint8_t flags = hr_le_read_u8(in);
        const struct hr_replication_id id = hr_replication_id_read(in);
        if ((flags & KIND_MASK) >= HR_CUSTODY_KINDS) {
            in->failed = true;
            return;
        }
        recovery->partitions[p].id = id;
        if (hr_holdings_has(recovery->hand->holdings, p)) {
            hr_recovery_take(recovery, p, id);
        } else if ((flags & FLAG_OFFERED) != 0) {
            hr_recovery_offer(recovery, p, flags & KIND_MASK);
        } else if (is_incoming(recovery, p) || !hr_recovery_keeps(recovery, p)) {
            hr_recovery_move(recovery, p, (flags & FLAG_KEPT) != 0 ? HR_CUSTODY_KEPT : HR_CUSTODY_NONE,
                             flags & KIND_MASK);
        }
        if ((flags & FLAG_NO_ROOM) != 0 && hr_custody_is_unmerged(&recovery->partitions[p])) {
            hr_recovery_note_no_room(recovery, p);
        }
    }
}

void hr_recovery_note_crash(struct hr_recovery *recovery)
{
    for (uint32_t p = 0; p < HR_PARTITIONS; p++) {
        if (hr_holdings_has(recovery->hand->holdings, p)) {
            recovery->partitions[p].id.crash = hr_recovery_draw(recovery);
        } else if (is_incoming(recovery, p)) {
            keep_incoming(recovery, p);
        }
    }
    hr_save_marks_note(recovery->hand->changes, false);
}

/* --- proofs --- */

void hr_recovery_write_proofs(const struct hr_recovery *recovery, struct hr_le_writer *out)
{
    for (uint16_t p = 0; p < HR_PARTITIONS; p++) {
        const struct hr_custody *custody = &recovery->partitions[p];
        if (custody->held_epoch != 0) {
            hr_le_write_u16(out, p);
            hr_le_write_u32(out, custody->held_epoch);
            hr_le_write_u8(out, custody->is_complete);
        }
    }
}

void hr_recovery_read_proofs(struct hr_recovery *recovery, struct hr_le_reader *in)
{
    while (!in->failed && !hr_le_is_at_end(in)) {
        const uint32_t number = hr_le_read_u16(in);
        if (number < HR_PARTITIONS) {
            recovery->partitions[number].held_epoch = hr_le_read_u32(in);
            recovery->partitions[number].is_complete = hr_le_read_u8(in) != 0;
        } else if (number < 2 * HR_PARTITIONS) {
            (void)hr_le_read_u64(in);
        } else {
            in->failed = true;
        }
    }
}
