#include "region/fallback/standby.h"

#include "limiter/decide/loan.h"

struct hr_place hr_standby_place(const struct hr_commit_context *context, struct hr_counter counter, hr_ns now)
{
    return hr_limiter_is_replicated(context->config.limiter, counter.name)
               ? hr_place_of_copy(&context->config.places, counter.id, now)
               : (struct hr_place){.kind = HR_PLACE_NOBODY};
}

static struct hr_fallback_view view_of(const struct hr_commit_context *context, struct hr_counter counter, hr_ns now)
{
    const struct hr_members *members = context->config.members;
    const struct hr_member *self = &members->all[members->self];
    struct hr_fallback_view view = {.has_copy = hr_standby_place(context, counter, now).kind == HR_PLACE_HERE,
                                    .live_nodes = 1,
                                    .nodes = 1,
                                    .workers = self->last_worker + 1U};
    for (uint32_t i = 0; i < members->count; i++) {
        const struct hr_member *member = &members->all[i];
        if (member != self && strcmp(member->region, self->region) == 0) {
            view.live_nodes += hr_member_is_live(member);
            view.nodes += member->state != HR_MEMBER_LEFT;
        }
    }
    return view;
}

enum hr_err hr_standby_take(const struct hr_commit_context *context, struct hr_counter counter, uint64_t cost,
                            bool is_peek, struct hr_now now, struct hr_fallback_result *ret_result)
{
    const struct hr_request request = {.cost = cost, .peek = is_peek, .serial = (*context->config.request_serial)++};
    return hr_limiter_take_fallback(context->config.limiter, &request, counter, view_of(context, counter, now.steady),
                                    now, ret_result);
}

struct hr_held_row hr_standby_row(const struct hr_fallback_result *result)
{
    const struct hr_row *row = &result->row;
    return (struct hr_held_row){
        .allowed = row->allowed,
        .asks_loan = hr_row_asks_loan(row),
        .has_lease = row->has_lease,
        .warning = row->warning,
        .reached = row->reached,
        .is_inexact = row->is_inexact,
        .reason = row->reason,
        .has_capacity = row->has_capacity,
        .capacity = row->has_capacity ? row->capacity : 0,
        .lease = row->has_lease ? row->lease : (struct hr_id128){0, 0},
        .remaining_before = row->remaining + (result->is_taken ? result->taken.cost : 0),
        .remaining_after = row->remaining,
        .retry_after_ms = row->retry_after_ms,
        .reset_before_ms = row->reset_after_ms,
        .reset_after_ms = row->reset_after_ms,
    };
}

/* --- grants to other workers --- */

struct hr_standby_grant {
    struct hr_id128 key;
    struct hr_fallback_result result;
};

void hr_standby_init(struct hr_standby *standby, uint32_t count_max, struct hr_bump *bump)
{
    standby->grants = hr_bump_take(bump, count_max, sizeof(*standby->grants), 64);
    standby->count_max = count_max;
    hr_id_index_init(&standby->index, count_max, bump);
}

static void remember(struct hr_standby *standby, const struct hr_standby_grant *grant)
{
    uint32_t slot = (uint32_t)(standby->added % standby->count_max);
    if (standby->added++ >= standby->count_max) {
        hr_id_index_erase(&standby->index, standby->grants[slot].key);
    }
    standby->grants[slot] = *grant;
    hr_id_index_insert(&standby->index, grant->key, slot);
}

/* A NULL result means that this worker cannot decide the counter. */
static void answer(struct hr_standby *standby, uint64_t to, uint64_t serial, const struct hr_fallback_result *result)
{
    struct hr_wire_held held = {.serial = serial, .result = HR_HELD_MOVED};
    if (result != NULL) {
        held.result = result->row.allowed ? HR_HELD_YES : HR_HELD_NO;
        held.delay_ms = result->delay_ms;
        held.rows[held.row_count++] = hr_standby_row(result);
    }
    (void)hr_commit_send_held(standby->context, to, HR_PEER_MESSAGE_STANDBY_HELD, &held);
}

/* Decides only as the owner, with a complete copy, or with an incomplete one that already shows the counter spent. */
static void grant_new(struct hr_standby *standby, uint64_t from, const struct hr_wire_hold *hold, struct hr_id128 key,
                      struct hr_now now)
{
    const struct hr_counter counter = hold->counters[0];
    struct hr_standby_grant grant = {.key = key};
    bool knows = hr_place_of(&standby->context->config.places, counter.id, now.steady).kind == HR_PLACE_HERE ||
                 hr_standby_place(standby->context, counter, now.steady).kind == HR_PLACE_HERE ||
                 hr_limiter_is_known_spent(standby->context->config.limiter, counter, hold->cost, now);
    if (!knows || hr_standby_take(standby->context, counter, hold->cost, hold->verb != HR_HOLD_TAKE, now,
                                  &grant.result) != HR_OK) {
        answer(standby, from, hold->serial, NULL);
        return;
    }
    if (grant.result.is_taken) {
        remember(standby, &grant);
    }
    answer(standby, from, hold->serial, &grant.result);
}

void hr_standby_hold(struct hr_standby *standby, uint64_t from, const struct hr_wire_hold *hold, struct hr_now now)
{
    const uint64_t name[] = {from, hold->serial};
    const struct hr_id128 key = {hr_plain_hash(name, sizeof(name), 0), hr_plain_hash(name, sizeof(name), 1)};
    uint32_t slot = hr_id_index_find(&standby->index, key);
    bool cancels = hold->verb == HR_HOLD_REFUND;
    if (slot == HR_SLOT_NONE) {
        if (!cancels) {
            grant_new(standby, from, hold, key, now);
        }
        return;
    }
    struct hr_fallback_result *granted = &standby->grants[slot].result;
    if (!cancels) {
        answer(standby, from, hold->serial, granted);
    } else if (granted->is_taken) {
        (void)hr_limiter_give_back(standby->context->config.limiter, &granted->taken, now);
        granted->is_taken = false;
    }
}
