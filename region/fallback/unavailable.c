#include "region/fallback/unavailable.h"

#include <string.h>

#include "limiter/fallback/fallback.h"
#include "region/commit/holds_state.h"

/* A standby is asked four times per call deadline: for one deadline, or for four if a limit has a long period, because
 * deciding without the copy reopens part of it. Counting tries keeps a stall of this node from using up the time. */
#define TRIES 4
#define TRIES_LONG 16

/* If a standby is silent too, the region is probably overloaded, and more messages would make it worse. Standbys are
 * then asked only about limits with a long period, for this long. */
#define BACK_OFF_NS HR_NS_PER_S

static struct hr_place copy_of(const struct hr_holds *holds, struct hr_counter counter, hr_ns now)
{
    const struct hr_places *places = &holds->config.places;
    if (places->copy == NULL || !hr_limiter_is_replicated(holds->config.limiter, counter.name)) {
        return (struct hr_place){.kind = HR_PLACE_NOBODY};
    }
    return places->copy(places->context, hr_place_partition(counter.id), now);
}

static struct hr_fallback_view view_of(const struct hr_holds *holds, struct hr_counter counter, hr_ns now)
{
    const struct hr_members *members = holds->config.members;
    const struct hr_member *self = &members->all[members->self];
    struct hr_fallback_view view = {.has_copy = copy_of(holds, counter, now).kind == HR_PLACE_HERE,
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

static enum hr_err take(struct hr_holds *holds, struct hr_counter counter, uint64_t cost, bool is_peek,
                        struct hr_now now, struct hr_fallback_result *ret_result)
{
    const struct hr_request request = {.cost = cost, .peek = is_peek, .serial = (*holds->config.request_serial)++};
    return hr_limiter_take_fallback(holds->config.limiter, &request, counter, view_of(holds, counter, now.steady), now,
                                    ret_result);
}

static struct hr_held_row row_of(const struct hr_fallback_result *result)
{
    const struct hr_row *row = &result->row;
    return (struct hr_held_row){
        .allowed = row->allowed,
        .has_lease = row->has_lease,
        .warning = row->warning,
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

/* --- as the standby --- */

struct hr_standby_grant {
    struct hr_id128 key;
    struct hr_fallback_result result;
};

void hr_standby_grants_init(struct hr_standby_grants *grants, uint32_t count_max, struct hr_bump *bump)
{
    grants->all = hr_bump_take(bump, count_max, sizeof(*grants->all), 64);
    grants->count_max = count_max;
    hr_id_index_init(&grants->index, count_max, bump);
}

static void remember(struct hr_standby_grants *grants, const struct hr_standby_grant *grant)
{
    uint32_t slot = (uint32_t)(grants->added % grants->count_max);
    if (grants->added++ >= grants->count_max) {
        hr_id_index_erase(&grants->index, grants->all[slot].key);
    }
    grants->all[slot] = *grant;
    hr_id_index_insert(&grants->index, grant->key, slot);
}

/* A NULL result means that this worker cannot decide the counter. */
static void answer(struct hr_holds *holds, uint64_t to, const struct hr_fallback_result *result)
{
    struct hr_wire_held *held = &holds->held;
    struct hr_le_writer out = hr_le_writer_of(holds->message, sizeof(holds->message));
    held->serial = holds->wire.serial;
    held->result = HR_HELD_MOVED;
    held->code = 0;
    held->delay_ms = 0;
    held->row_count = 0;
    if (result != NULL) {
        held->result = result->row.allowed ? HR_HELD_YES : HR_HELD_NO;
        held->delay_ms = result->delay_ms;
        held->rows[held->row_count++] = row_of(result);
    }
    hr_wire_put_held(&out, held);
    hr_holds_post(holds, to, HR_PEER_MESSAGE_STANDBY_HELD, &out);
}

/* An incomplete copy is good enough to deny. */
static void grant_new(struct hr_holds *holds, uint64_t from, struct hr_id128 key, struct hr_now now)
{
    const struct hr_wire_hold *hold = &holds->wire;
    const struct hr_counter counter = hold->counters[0];
    struct hr_standby_grant grant = {.key = key};
    bool knows = copy_of(holds, counter, now.steady).kind == HR_PLACE_HERE ||
                 hr_limiter_is_known_spent(holds->config.limiter, counter, hold->cost, now);
    if (!knows || take(holds, counter, hold->cost, hold->verb != HR_HOLD_TAKE, now, &grant.result) != HR_OK) {
        answer(holds, from, NULL);
        return;
    }
    if (grant.result.is_taken) {
        remember(&holds->grants, &grant);
    }
    answer(holds, from, &grant.result);
}

void hr_standby_hold(struct hr_holds *holds, uint64_t from, struct hr_now now)
{
    const uint64_t name[] = {from, holds->wire.serial};
    const struct hr_id128 key = {hr_plain_hash(name, sizeof(name), 0), hr_plain_hash(name, sizeof(name), 1)};
    uint32_t slot = hr_id_index_find(&holds->grants.index, key);
    bool cancels = holds->wire.verb == HR_HOLD_REFUND;
    if (slot == HR_SLOT_NONE) {
        if (!cancels) {
            grant_new(holds, from, key, now);
        }
        return;
    }
    struct hr_fallback_result *granted = &holds->grants.all[slot].result;
    if (!cancels) {
        answer(holds, from, granted);
    } else if (granted->is_taken) {
        (void)hr_limiter_give_back(holds->config.limiter, &granted->taken, now);
        granted->is_taken = false;
    }
}

/* --- as the coordinator: asking standbys --- */

static struct hr_counter name_of(const struct hr_coordinator_counter *counter)
{
    return hr_touch_counter(&counter->touch);
}

static void post(struct hr_holds *holds, const struct hr_coordinator *coordinator, uint32_t index,
                 enum hr_hold_verb verb)
{
    const struct hr_wire_hold hold = {.serial = coordinator->serial * HR_TOUCHED_MAX + index,
                                      .verb = verb,
                                      .cost = coordinator->request.cost,
                                      .counter_count = 1,
                                      .counters = {name_of(&coordinator->counters[index])}};
    struct hr_le_writer out = hr_le_writer_of(holds->message, sizeof(holds->message));
    hr_wire_put_hold(&out, &hold);
    hr_holds_post(holds, coordinator->counters[index].standby, HR_PEER_MESSAGE_STANDBY_HOLD, &out);
}

bool hr_unavailable_ask_again(struct hr_holds *holds, struct hr_coordinator *coordinator, hr_ns now)
{
    /* Half of a forwarded request's remaining time is left for the answer's trip back. */
    hr_ns wait = holds->config.deadline_ns / TRIES, spare = (coordinator->request.expires_at - now) / 2;
    if (coordinator->standbys_awaited == 0) {
        return false;
    }
    if (coordinator->standby_tries == 0) {
        holds->back_off_until = now + BACK_OFF_NS;
        return false;
    }
    coordinator->standby_tries = spare <= wait ? 0 : coordinator->standby_tries - 1;
    coordinator->resend_at = now + (spare <= wait ? spare : wait);
    hr_holds_wake_by(holds, coordinator->resend_at);
    for (uint32_t i = 0; i < coordinator->counter_count; i++) {
        if (coordinator->counters[i].standby != 0 && !coordinator->counters[i].has_row) {
            post(holds, coordinator, i, coordinator->fallback_verb);
        }
    }
    return true;
}

/* The standby to ask about the counter. 0: none. */
static uint64_t standby_for(const struct hr_holds *holds, const struct hr_coordinator_counter *counter, hr_ns now)
{
    if (counter->owner != HR_COORDINATOR_NO_OWNER || counter->is_done ||
        counter->touch.limit->on_unavailable != HR_UNAVAILABLE_LOCAL) {
        return 0;
    }
    if (now < holds->back_off_until && !hr_rule_is_long(&counter->touch.limit->rule)) {
        return 0;
    }
    const struct hr_place copy = copy_of(holds, name_of(counter), now);
    return copy.kind == HR_PLACE_AT ? copy.member : 0;
}

bool hr_unavailable_ask(struct hr_holds *holds, struct hr_coordinator *coordinator, bool admits, hr_ns now)
{
    if (coordinator->is_falling_back) {
        return false;
    }
    coordinator->is_falling_back = true;
    coordinator->fallback_verb = admits ? coordinator->request.verb : HR_HOLD_PEEK;
    coordinator->standby_tries = TRIES;
    for (uint32_t i = 0; i < coordinator->counter_count; i++) {
        struct hr_coordinator_counter *counter = &coordinator->counters[i];
        counter->is_owed = false;
        counter->standby = standby_for(holds, counter, now);
        coordinator->standbys_awaited += counter->standby != 0;
        if (counter->standby != 0 && hr_rule_is_long(&counter->touch.limit->rule)) {
            coordinator->standby_tries = TRIES_LONG;
        }
    }
    return hr_unavailable_ask_again(holds, coordinator, now);
}

bool hr_unavailable_note_answer(struct hr_coordinator *coordinator, uint64_t from, const struct hr_wire_held *held)
{
    uint32_t index = (uint32_t)(held->serial % HR_TOUCHED_MAX);
    struct hr_coordinator_counter *counter = &coordinator->counters[index];
    if (index >= coordinator->counter_count || counter->standby != from || counter->has_row) {
        return true;
    }
    if (held->row_count == 1) {
        counter->row = held->rows[0];
        counter->has_row = true;
        counter->is_owed = counter->row.allowed && coordinator->fallback_verb == HR_HOLD_TAKE;
        coordinator->delay_ms = held->delay_ms > coordinator->delay_ms ? held->delay_ms : coordinator->delay_ms;
    } else {
        counter->standby = 0;
    }
    return --coordinator->standbys_awaited > 0;
}

/* --- as the coordinator: deciding --- */

/* False: the fallback cannot decide it. */
static bool take_here(struct hr_holds *holds, struct hr_coordinator *coordinator,
                      struct hr_coordinator_counter *counter, bool is_peek, struct hr_now now)
{
    struct hr_fallback_result result;
    if (!hr_undo_log_has_room(&holds->undo_log, 1) ||
        take(holds, name_of(counter), coordinator->request.cost, is_peek, now, &result) != HR_OK) {
        return false;
    }
    counter->is_owed =
        result.is_taken && hr_undo_log_add(&holds->undo_log, &result.taken, &coordinator->fallback_charges);
    counter->row = row_of(&result);
    coordinator->delay_ms = result.delay_ms > coordinator->delay_ms ? result.delay_ms : coordinator->delay_ms;
    return true;
}

static void cancel(struct hr_holds *holds, const struct hr_coordinator *coordinator, uint32_t index)
{
    const struct hr_coordinator_counter *counter = &coordinator->counters[index];
    if (counter->standby != 0 && coordinator->fallback_verb == HR_HOLD_TAKE &&
        (!counter->has_row || counter->is_owed)) {
        post(holds, coordinator, index, HR_HOLD_REFUND);
    }
}

static void decide_here(struct hr_holds *holds, struct hr_coordinator *coordinator, uint32_t index, bool is_peek,
                        struct hr_now now)
{
    struct hr_coordinator_counter *counter = &coordinator->counters[index];
    const struct hr_limit *limit = counter->touch.limit;
    cancel(holds, coordinator, index); /* a standby that has not answered may still grant it */
    counter->standby = 0;
    counter->has_row = true;
    if (limit->on_unavailable == HR_UNAVAILABLE_ALLOW) {
        uint64_t capacity = hr_terms_rule(&counter->touch.terms, limit)->capacity;
        counter->row = (struct hr_held_row){.allowed = true,
                                            .has_capacity = true,
                                            .capacity = capacity,
                                            .remaining_before = capacity,
                                            .remaining_after = capacity};
    } else if (limit->on_unavailable == HR_UNAVAILABLE_DENY || !take_here(holds, coordinator, counter, is_peek, now)) {
        counter->row = (struct hr_held_row){.retry_after_ms = HR_FALLBACK_RETRY_MS};
    }
}

bool hr_unavailable_decide(struct hr_holds *holds, struct hr_coordinator *coordinator, bool admits, struct hr_now now)
{
    coordinator->is_degraded = true;
    for (uint32_t i = 0; i < coordinator->counter_count; i++) {
        const struct hr_coordinator_counter *counter = &coordinator->counters[i];
        if (counter->owner != HR_COORDINATOR_NO_OWNER) {
            continue;
        }
        if (!counter->has_row) {
            decide_here(holds, coordinator, i, !admits || coordinator->request.verb == HR_HOLD_PEEK, now);
        }
        admits &= counter->row.allowed || hr_terms_mode(&counter->touch.terms, counter->touch.limit) == HR_SHADOW;
    }
    return admits;
}

void hr_unavailable_finish(struct hr_holds *holds, const struct hr_coordinator *coordinator, bool commits,
                           struct hr_now now)
{
    for (uint32_t i = 0; i < coordinator->counter_count; i++) {
        const struct hr_coordinator_counter *counter = &coordinator->counters[i];
        uint64_t cost = hr_terms_cost(&counter->touch.terms, coordinator->request.cost);
        if (!commits) {
            cancel(holds, coordinator, i);
        } else if (counter->is_owed && cost > 0 && !counter->row.has_lease) {
            hr_late_charges_add(holds->late_charges, name_of(counter), cost, coordinator->request.unanswered, now);
        }
    }
    /* These charges were made at this instant, so nothing has drained and no later charge needs adjusting. */
    for (uint32_t link = commits ? 0 : coordinator->fallback_charges; link != 0;
         link = holds->undo_log.all[link].next) {
        (void)hr_limiter_give_back(holds->config.limiter, &holds->undo_log.all[link].taken, now);
    }
}
