#include "region/transfer/handover.h"

#include "region/transfer/migration.h"
#include "region/transfer/replication.h"

/* Requests wait during background work, so these bound the cells walked and the partitions dropped in one tick. */
#define CELLS_PER_TICK (16U << 10)
#define DROPS_MAX 64

void hr_handover_pump(struct hr_ownership *ownership, struct hr_now now)
{
    for (uint32_t i = 0; i < ownership->peer_count; i++) {
        struct hr_peer *peer = &ownership->peers[i];
        peer->resume_at = 0;
        if (peer->id == 0 || peer->node == HR_NODE_NONE || ownership->self == HR_NODE_NONE) {
            continue;
        }
        for (uint32_t worker = 0; worker < ownership->config.worker_count; worker++) {
            if (ownership->lent[worker].batch != NULL) {
                hr_replication_pump(ownership, peer, worker);
            }
        }
        hr_migration_pump(ownership, peer, now);
    }
    hr_recovery_pump(ownership, now);
    hr_replication_release_batches(ownership);
}

bool hr_handover_take(struct hr_ownership *ownership, struct hr_peer *peer, struct hr_span message, struct hr_now now)
{
    const struct hr_partition_map *current = &ownership->current;
    struct hr_le_reader reader = hr_le_reader_of(message);
    struct hr_hand_head head;
    if (!hr_hand_read_head(&reader, &head)) {
        ownership->counts.refused++;
        return true;
    }
    if (hr_partition_map_outranks(head.cluster_id, head.version, current->cluster_id, current->version)) {
        return false;
    }
    if (head.cluster_id != current->cluster_id) {
        return true;
    }
    switch ((enum hr_hand_kind)head.kind) {
    case HR_HAND_BEGIN:
    case HR_HAND_SNAPSHOTS:
    case HR_HAND_REPLY:
    case HR_HAND_END:
        hr_migration_receive(ownership, peer, &head, &reader, now);
        break;
    case HR_HAND_MERGE:
        hr_recovery_receive(ownership, &head, &reader, now);
        break;
    case HR_HAND_COPY:
    case HR_HAND_CAP:
    case HR_HAND_REPLIES:
        hr_replication_receive(ownership, peer, &head, &reader, now);
        break;
    }
    return true;
}

void hr_ownership_lose_copies(struct hr_ownership *ownership, struct hr_peer *peer)
{
    for (uint32_t p = 0; p < HR_PARTITIONS && peer->node != HR_NODE_NONE; p++) {
        ownership->parts[p] &= (uint8_t)~hr_ownership_copy_flag(ownership, peer, p);
    }
    if (peer->out.is_active && !peer->out.is_give) {
        peer->out.is_active = false;
    }
    hr_migration_wake(peer);
    hr_replication_skip_batches(peer);
}

void hr_handover_restart(struct hr_ownership *ownership, struct hr_peer *peer)
{
    hr_migration_abort(ownership, peer);
    peer->in.is_active = false;
    hr_recovery_resend(ownership, peer);
    for (uint32_t p = 0; p < HR_PARTITIONS && peer->node != HR_NODE_NONE; p++) {
        if (hr_ownership_assignment(ownership, p)->source == ownership->self &&
            hr_ownership_assignment(ownership, p)->owner == peer->node) {
            ownership->parts[p] &= (uint8_t)~HR_PART_GIVEN;
        }
        ownership->parts[p] &=
            (uint8_t) ~(hr_ownership_assignment(ownership, p)->owner == peer->node ? HR_PART_WHOLE : 0);
    }
    hr_ownership_lose_copies(ownership, peer);
}

void hr_handover_review(struct hr_ownership *ownership)
{
    for (uint32_t i = 0; i < ownership->peer_count; i++) {
        struct hr_peer *peer = &ownership->peers[i];
        if (peer->out.is_active && (peer->node == HR_NODE_NONE || !hr_migration_is_valid(ownership, peer))) {
            hr_migration_abort(ownership, peer);
        }
        hr_migration_wake(peer);
    }
}

static uint64_t partitions_per_tick(const struct hr_ownership *ownership)
{
    uint64_t cells = hr_limiter_cell_count(hr_ownership_limiter_of(ownership, 0)) * ownership->config.worker_count;
    return 1 + (uint64_t)CELLS_PER_TICK * HR_PARTITIONS / cells;
}

static void drop_some(struct hr_ownership *ownership, struct hr_now now)
{
    const struct hr_ownership_replies *replies = &ownership->config.replies;
    uint64_t tries = ownership->dropped_count > 0 ? partitions_per_tick(ownership) : 0;
    tries = tries < DROPS_MAX ? tries : DROPS_MAX;
    for (uint32_t i = 0; i < HR_PARTITIONS && tries > 0; i++) {
        uint32_t p = ownership->drop_at++ % HR_PARTITIONS;
        if (!(ownership->parts[p] & HR_PART_DROPPED) || hr_recovery_keeps(&ownership->recovery, p)) {
            continue;
        }
        tries--;
        if (!hr_limiter_range_drop(hr_ownership_limiter_of(ownership, p), hr_partition_range(p), now)) {
            continue;
        }
        if (replies->drop != NULL) {
            replies->drop(replies->user, p);
        }
        ownership->parts[p] &= (uint8_t)~HR_PART_DROPPED;
        ownership->dropped_count--;
    }
}

void hr_handover_tick(struct hr_ownership *ownership, struct hr_now now)
{
    drop_some(ownership, now);
    if (ownership->recovery.count > 0) {
        hr_recovery_tick(ownership, partitions_per_tick(ownership), now.steady);
    }
}
