#include "limiter/persist/backup.h"

#include <string.h>

#include "base/defect.h"
#include "node/core/backup/backup_state.h"
#include "node/core/core_state.h"
#include "region/global/strict/keeper/cap_backup.h"

static_assert(HR_BACKUP_SETTINGS == HR_PARTITIONS, "the other parts are the partitions");
static_assert(HR_BACKUP_STEP_BYTES_MAX <= HR_PEER_MESSAGE_BYTES_MAX, "a step fits one message");

size_t hr_core_backup_bytes(void)
{
    return sizeof(struct hr_backup) + alignof(struct hr_backup);
}

void hr_core_attach_backup(struct hr_core *first, const struct hr_core_config *config, void *memory, struct hr_now now)
{
    void *aligned = (char *)memory + -(uintptr_t)memory % alignof(struct hr_backup);
    struct hr_backup *backup = hr_node_to_change(first)->backup = aligned;
    const struct hr_backup_origin origin = {hr_limiter_fingerprint(first->limiter), config->cluster,
                                            config->shard.region};
    struct hr_le_writer out = hr_le_writer_of(backup->origin, sizeof(backup->origin));
    hr_backup_origin_write(&out, &origin);
    backup->origin_bytes = out.used;
    backup->started_at = now;
}

struct hr_backup_record hr_core_backup_origin(const struct hr_core *first, struct hr_now now)
{
    const struct hr_node_state *node = hr_node_of(first);
    const struct hr_span payload = {(const char *)node->backup->origin, node->backup->origin_bytes};
    return (struct hr_backup_record){HR_BACKUP_ORIGIN, HR_BACKUP_SETTINGS, 0, hr_core_wall(first, now), payload};
}

/* --- at the owner --- */

static enum hr_standing standing_of(const struct hr_node_state *node, uint32_t part, hr_ns now, uint32_t *ret_member)
{
    return node->is_alone || part == HR_BACKUP_SETTINGS ? HR_STANDING_MINE
                                                        : hr_ownership_standing(node->ownership, part, now, ret_member);
}

static uint64_t map_version(const struct hr_node_state *node, hr_ns now)
{
    return node->is_alone
               ? 0
               : hr_ownership_cluster_id(node->ownership) + hr_ownership_counts(node->ownership, now).version;
}

/* Counters wait for the limits that the restore has brought to the node that was asked. */
static bool has_limits(const struct hr_node_state *node, uint64_t asker_sum)
{
    return asker_sum == hr_replicated_map_sum(&node->replicated_map) && !hr_core_has_map_entry(node->first) &&
           (node->caps == NULL || hr_cap_backup_is_ready(node->caps));
}

static void restore(struct hr_node_state *node, const struct hr_backup_step *request, struct hr_backup_step *answer,
                    struct hr_le_writer *notes, struct hr_now now)
{
    struct hr_le_reader in = hr_le_reader_of(request->data);
    struct hr_backup_record record;
    if (!hr_backup_parts_has(&request->parts, HR_BACKUP_SETTINGS) && !has_limits(node, request->origin)) {
        return;
    }
    while (hr_backup_record_read(&in, &record)) {
        if (hr_backup_parts_has(&request->parts, record.part)) {
            hr_backup_import(node, &record, notes, now);
        }
    }
    if (in.failed) {
        hr_backup_note(notes, HR_BACKUP_INVALID, 0);
    }
    node->backup->restored_at = now.steady;
    answer->parts = request->parts;
}

static void confirm_stored(struct hr_node_state *node, const struct hr_backup_step *request,
                           struct hr_backup_step *answer, struct hr_le_writer *notes, struct hr_now now)
{
    bool has_settings = has_limits(node, request->origin);
    HR_BACKUP_EACH_PART (part, &request->parts) {
        bool is_stored = has_settings;
        if (is_stored && part != HR_BACKUP_SETTINGS) {
            const struct hr_shard *shard = node->cores[hr_slice_of(part, node->worker_count)]->shard;
            is_stored = hr_shard_oldest_change(shard, now.steady) > node->backup->restored_at &&
                        (node->caps == NULL || hr_cap_backup_is_stored(node->caps, part));
            if (is_stored && node->caps != NULL && hr_cap_backup_has_forfeited(node->caps, part, request->ended_at)) {
                hr_backup_note(notes, HR_BACKUP_FORFEITED, 0);
            }
        }
        hr_backup_parts_set(&answer->parts, part, is_stored || hr_defect(RESTORE_UNSYNCED));
    }
}

static void reclaim_partitions(struct hr_node_state *node, const struct hr_backup_step *step, struct hr_now now)
{
    HR_BACKUP_EACH_PART (part, &step->parts) {
        if (part != HR_BACKUP_SETTINGS && hr_cap_backup_has_forfeited(node->caps, part, step->ended_at)) {
            hr_cap_backup_reclaim(node->caps, part, now);
        }
    }
}

/* A standby that misses the message keeps the forfeit, which is safe. */
static void reclaim(struct hr_node_state *node, struct hr_backup_step request, struct hr_now now)
{
    const struct hr_members *members = node->members;
    reclaim_partitions(node, &request, now);
    request.op = HR_BACKUP_RECLAIMED;
    request.generation = map_version(node, now.steady);
    request.data = HR_SPAN("");
    const struct hr_span message = hr_backup_step_encode(&request, node->backup->message);
    /* NOLINTNEXTLINE(clang-analyzer-core.NullPointerArithm): the table always holds this node */
    for (const struct hr_member *member = members->all; member < members->all + members->count; member++) {
        if (member->id != node->id && hr_member_is_near(members, member) && hr_member_is_live(member)) {
            hr_outbox_send(node->outbox, HR_PEER_MESSAGE_BACKUP, member->id, message);
        }
    }
}

/* Carries the request out for the parts that this node owns. */
static struct hr_span serve(struct hr_node_state *node, struct hr_backup_step *request, struct hr_now now)
{
    struct hr_backup *backup = node->backup;
    now.wall = hr_core_wall(node->first, now); /* records are dated and aged by the region's time */
    const uint64_t identity[] = {node->id, (uint64_t)backup->started_at.steady, map_version(node, now.steady)};
    struct hr_backup_step answer = {HR_BACKUP_ANSWER, request->id,
                                    .generation = hr_plain_hash(identity, sizeof(identity), 0) | 1};
    struct hr_le_writer out = hr_le_writer_of(backup->data, sizeof(backup->data));
    HR_BACKUP_EACH_PART (part, &request->parts) {
        uint32_t owner;
        bool is_mine = standing_of(node, part, now.steady, &owner) == HR_STANDING_MINE;
        hr_backup_parts_set(&request->parts, part, is_mine || hr_defect(BACKUP_UNOWNED));
    }
    if (request->op == HR_BACKUP_READ) {
        hr_backup_export(node, request, &answer, &out, now);
    } else if (request->op == HR_BACKUP_RESTORE) {
        restore(node, request, &answer, &out, now);
    } else if (request->op == HR_BACKUP_SYNC) {
        confirm_stored(node, request, &answer, &out, now);
    } else {
        answer.parts = request->parts;
        if (node->caps != NULL && request->generation == answer.generation) {
            reclaim(node, *request, now);
        }
    }
    answer.data = (struct hr_span){(const char *)backup->data, out.used};
    return hr_backup_step_encode(&answer, backup->message);
}

void hr_backup_receive(struct hr_node_state *node, uint64_t from, struct hr_span body, struct hr_now now)
{
    struct hr_backup *backup = node->backup;
    struct hr_backup_step step;
    if (backup == NULL || !hr_backup_step_decode(body, &step)) {
        return;
    }
    if (step.op <= HR_BACKUP_RECLAIM) {
        hr_outbox_send(node->outbox, HR_PEER_MESSAGE_BACKUP, from, serve(node, &step, now));
    } else if (step.op == HR_BACKUP_ANSWER) {
        backup->answer_id = step.id;
        backup->answer_bytes = body.bytes;
        memcpy(backup->answer, body.at, body.bytes);
    } else if (step.op == HR_BACKUP_RECLAIMED && node->caps != NULL &&
               step.generation == map_version(node, now.steady)) {
        reclaim_partitions(node, &step, now);
    }
}

/* --- at the node that is asked --- */

/* The other node that owns the first part with an owner. NULL: this node owns it, or there is none. */
static const struct hr_member *find_owner(const struct hr_node_state *node, const struct hr_backup_parts *parts,
                                          hr_ns now)
{
    HR_BACKUP_EACH_PART (part, parts) {
        uint32_t owner = HR_MEMBER_NONE;
        enum hr_standing standing = standing_of(node, part, now, &owner);
        if (standing == HR_STANDING_MINE) {
            break;
        }
        if (standing == HR_STANDING_AT) {
            return &node->members->all[owner];
        }
    }
    return NULL;
}

enum hr_err hr_core_backup_step(struct hr_core *first, struct hr_span request, struct hr_now now,
                                struct hr_span *ret_answer)
{
    struct hr_node_state *node = hr_node_to_change(first);
    struct hr_backup *backup = node->backup;
    struct hr_backup_step step;
    if (!hr_backup_step_decode(request, &step) || step.op > HR_BACKUP_POLL) {
        return HR_E_INVALID;
    }
    if (step.origin != hr_plain_hash(backup->origin, backup->origin_bytes, 0)) {
        return HR_E_NOT_FOUND;
    }
    if (step.op == HR_BACKUP_POLL) {
        *ret_answer = (struct hr_span){(char *)backup->answer, backup->answer_id == step.id ? backup->answer_bytes : 0};
        return HR_OK;
    }
    step.origin = hr_replicated_map_sum(&node->replicated_map);
    const struct hr_member *owner = find_owner(node, &step.parts, now.steady);
    if (owner == NULL) {
        *ret_answer = serve(node, &step, now);
        return HR_OK;
    }
    hr_backup_parts_set(&step.parts, HR_BACKUP_SETTINGS, false);
    hr_outbox_send(&first->outbox, HR_PEER_MESSAGE_BACKUP, owner->id, hr_backup_step_encode(&step, backup->message));
    *ret_answer = HR_SPAN("");
    return HR_OK;
}
