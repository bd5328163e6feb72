#include "region/commit/deferred.h"

/* A counter is far from its limit if it has room for more than this many such requests. */
#define REQUESTS_LEFT_MIN 32U

/* A row without numbers has nothing left. That of a strict cap does not show what is left of this region's share. */
static bool is_far_from_limit(const struct hr_held_row *row)
{
    return !row->is_shared && row->remaining_after / REQUESTS_LEFT_MIN > row->remaining_before - row->remaining_after;
}

bool hr_deferred_is_allowed(struct hr_commit_context *context, uint64_t peer, const struct hr_wire_held *held)
{
    const struct hr_member *self = &context->config.members->all[context->config.members->self];
    bool is_of_this_node = peer - self->id <= self->last_worker;
    bool is = !is_of_this_node && held->result == HR_HELD_YES;
    for (uint32_t i = 0; is && i < held->row_count; i++) {
        is = is_far_from_limit(&held->rows[i]);
    }
    return is;
}

bool hr_deferred_add(struct hr_deferred *deferred, uint64_t owner, uint64_t serial, hr_ns now)
{
    if (deferred->count == HR_DEFERRED_MAX) {
        return false;
    }
    deferred->at[deferred->count++] = (struct hr_deferred_commit){owner, serial, now + HR_COMMIT_DEFER_NS};
    return true;
}

void hr_deferred_send(struct hr_deferred *deferred, struct hr_commit_context *context, uint64_t owner)
{
    uint32_t kept = 0;
    for (uint32_t i = 0; i < deferred->count; i++) {
        const struct hr_deferred_commit commit = deferred->at[i];
        if (commit.owner == owner) {
            hr_commit_send_outcome(context, owner,
                                   &(struct hr_wire_outcome){.serial = commit.serial, .verb = HR_OUTCOME_COMMIT});
        } else {
            deferred->at[kept++] = commit;
        }
    }
    deferred->count = kept;
}

void hr_deferred_tick(struct hr_deferred *deferred, struct hr_commit_context *context, hr_ns now)
{
    while (hr_deferred_deadline(deferred) <= now) {
        hr_deferred_send(deferred, context, deferred->at[0].owner);
    }
}
