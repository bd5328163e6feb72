#include <stddef.h>
#include <string.h>

#include "limiter/adjust/adjust.h"
#include "limiter/fallback/fallback.h"
#include "region/commit/adjustment.h"
#include "region/commit/holds_state.h"

/* Delay before the next attempt. The jitter keeps two requests from colliding repeatedly. */
#define RETRY_NS (HR_NS_PER_MS / 2)
#define RETRY_SPREAD_NS (2 * HR_NS_PER_MS)
#define MOVING_AGAIN_NS HR_NS_PER_MS

/* An owner counts as silent only if it was asked within this fraction of the request's time. */
#define LATE_PARTS 4

/* The shortest interval for resending an unanswered HOLD. */
#define RESEND_NS (5 * HR_NS_PER_MS)

/* --- entries --- */

/* A serial modulo coordinators_max is the entry's index. */
static void begin_attempt(const struct hr_holds *holds, struct hr_coordinator *coordinator)
{
    uint64_t index = (uint64_t)(coordinator - holds->coordinators);
    coordinator->state = HR_COORDINATOR_PAUSED;
    coordinator->serial = ++coordinator->generation * holds->config.coordinators_max + index;
    coordinator->owner_count = 0;
    coordinator->is_degraded = false;
    coordinator->delay_ms = 0;
    coordinator->asked_at = INT64_MAX;
}

static struct hr_coordinator *new_coordinator(struct hr_holds *holds)
{
    uint32_t index = holds->coordinator_free;
    if (index != HR_NO_ENTRY) {
        holds->coordinator_free = holds->coordinators[index].next;
    } else if (holds->coordinator_fresh < holds->config.coordinators_max) {
        index = holds->coordinator_fresh++;
        holds->coordinators[index].generation = holds->config.first_serial / holds->config.coordinators_max;
    } else {
        return NULL;
    }
    struct hr_coordinator *coordinator = &holds->coordinators[index];
    uint64_t generation = coordinator->generation;
    memset(coordinator, 0, offsetof(struct hr_coordinator, owners)); /* the arrays are filled as they grow */
    coordinator->generation = generation;
    begin_attempt(holds, coordinator);
    hr_active_add(&holds->active_coordinators, index, &coordinator->place);
    return coordinator;
}

static void free_coordinator(struct hr_holds *holds, struct hr_coordinator *coordinator)
{
    struct hr_active *active = &holds->active_coordinators;
    uint32_t last = active->indices[--active->count];
    active->indices[coordinator->place] = last;
    holds->coordinators[last].place = coordinator->place;
    coordinator->state = HR_COORDINATOR_FREE;
    coordinator->next = holds->coordinator_free;
    holds->coordinator_free = (uint32_t)(coordinator - holds->coordinators);
}

static struct hr_coordinator *find_asking(const struct hr_holds *holds, uint64_t serial)
{
    struct hr_coordinator *coordinator = &holds->coordinators[serial % holds->config.coordinators_max];
    return coordinator->state == HR_COORDINATOR_ASKING && coordinator->serial == serial ? coordinator : NULL;
}

/* --- OUTCOME --- */

/* True if the owner may have a hold, or may still open one. */
static bool may_hold(const struct hr_coordinator_owner *owner)
{
    return !owner->has_answered || owner->result == HR_HELD_YES || owner->is_asked_again;
}

/* Sends the outcome to every owner that may have a hold. Cancels an unanswered adjustment. */
static void send_outcome(struct hr_holds *holds, const struct hr_coordinator *coordinator, enum hr_outcome_verb verb,
                         struct hr_now now)
{
    bool commits = verb == HR_OUTCOME_COMMIT, adjusts = hr_hold_verb_adjusts(coordinator->request.verb);
    for (uint32_t i = 0; i < coordinator->owner_count; i++) {
        const struct hr_coordinator_owner *owner = &coordinator->owners[i];
        bool keeps = commits && owner->has_answered && !owner->is_silent;
        const struct hr_wire_outcome outcome = {coordinator->serial, commits && !keeps ? HR_OUTCOME_ABORT : verb,
                                                owner->is_asked_again};
        if (adjusts ? !owner->is_asked || owner->has_answered : !owner->takes || !may_hold(owner)) {
            continue;
        }
        if (owner->member == hr_holds_self(holds)) {
            hr_participant_finish(holds, owner->member, &outcome, now);
            continue;
        }
        if (!keeps) {
            hr_recent_add(&holds->aborted, owner->member, coordinator->serial, 0);
        }
        hr_holds_post_outcome(holds, owner->member, &outcome);
    }
    if (coordinator->is_falling_back) {
        hr_unavailable_finish(holds, coordinator, commits, now);
    }
}

static enum hr_outcome_verb denial_verb(struct hr_holds *holds, const struct hr_coordinator *coordinator)
{
    bool is_counted = coordinator->counts_denial && !coordinator->is_denied_by_rule && !hr_holds_has_old_member(holds);
    return is_counted ? HR_OUTCOME_DENIED : HR_OUTCOME_ABORT;
}

/* Answers a late HELD or a query. A hold that is not remembered as aborted is committed, because the client may have
 * been admitted. */
static void answer_late(struct hr_holds *holds, uint64_t owner, uint64_t serial)
{
    uint8_t value;
    bool is_aborted = hr_recent_find(&holds->aborted, owner, serial, &value);
    const struct hr_wire_outcome outcome = {serial, is_aborted ? HR_OUTCOME_ABORT : HR_OUTCOME_COMMIT, true};
    hr_holds_post_outcome(holds, owner, &outcome);
}

void hr_coordinator_query(struct hr_holds *holds, uint64_t from, uint64_t serial)
{
    if (find_asking(holds, serial) == NULL) { /* otherwise the outcome is still to come */
        answer_late(holds, from, serial);
    }
}

/* --- completion --- */

/* Commits or aborts the request, and queues its result for the caller. */
static void complete(struct hr_holds *holds, struct hr_coordinator *coordinator, enum hr_coordinator_outcome outcome,
                     struct hr_now now)
{
    uint32_t number = (uint32_t)(coordinator - holds->coordinators) + 1;
    coordinator->state = HR_COORDINATOR_DONE; /* first, because an outcome wakes waiting holds */
    coordinator->outcome = hr_hold_verb_adjusts(coordinator->request.verb)
                               ? hr_adjustment_finish(holds, coordinator, outcome, now)
                               : outcome;
    hr_coordinator_finish_blocks(holds, coordinator, outcome == HR_COORDINATOR_ALLOWED, now.steady);
    send_outcome(holds, coordinator,
                 outcome == HR_COORDINATOR_ALLOWED  ? HR_OUTCOME_COMMIT
                 : outcome == HR_COORDINATOR_DENIED ? denial_verb(holds, coordinator)
                                                    : HR_OUTCOME_ABORT,
                 now);
    hr_undo_log_drop(&holds->undo_log, &coordinator->fallback_charges);
    coordinator->next = 0;
    if (holds->queue_tail == 0) {
        holds->queue_head = number;
    } else {
        holds->coordinators[holds->queue_tail - 1].next = number;
    }
    holds->queue_tail = number;
}

static void fail(struct hr_holds *holds, struct hr_coordinator *coordinator, enum hr_code code, const char *error_text,
                 struct hr_now now)
{
    coordinator->code = code;
    coordinator->error_text = error_text;
    complete(holds, coordinator, HR_COORDINATOR_FAULT, now);
}

/* --- counters --- */

static bool is_up_to_date(const struct hr_holds *holds, const struct hr_coordinator *coordinator)
{
    return coordinator->limits == hr_limiter_generation(holds->config.limiter);
}

static void note_touches(const struct hr_holds *holds, struct hr_coordinator *coordinator,
                         const struct hr_touches *touches)
{
    coordinator->limits = hr_limiter_generation(holds->config.limiter);
    coordinator->counter_count = touches->count;
    coordinator->required_by = touches->required_by;
    coordinator->counts_denial = false;
    for (uint32_t i = 0; i < touches->count; i++) {
        coordinator->counters[i].touch = touches->at[i];
        coordinator->counters[i].is_done = coordinator->counters[i].has_row = false;
        coordinator->counters[i].block_use = HR_BLOCK_UNUSED;
        coordinator->counters[i].owner = coordinator->counters[i].asked = HR_COORDINATOR_NO_OWNER;
        coordinator->counts_denial |=
            coordinator->request.verb == HR_HOLD_TAKE && hr_limit_counts_denial(touches->at[i].limit);
    }
}

/* Fills holds->touches under the current limits. Decodes the params again only if the limits have changed. */
static bool look_up(struct hr_holds *holds, const struct hr_coordinator *coordinator)
{
    struct hr_fault fault;
    enum hr_method method = hr_hold_verb_method(coordinator->request.verb);
    if (!is_up_to_date(holds, coordinator)) {
        bool is_read = hr_params_decode(method, coordinator->request.params, &holds->params, &fault);
        const struct hr_request request = hr_params_request(&holds->params, 0);
        return is_read && hr_limiter_touches_for(holds->config.limiter, &request,
                                                 hr_method_adjustment(method, coordinator->request.status),
                                                 &holds->touches) == HR_OK;
    }
    holds->touches.count = coordinator->counter_count;
    holds->touches.required_by = coordinator->required_by;
    for (uint32_t i = 0; i < coordinator->counter_count; i++) {
        holds->touches.at[i] = coordinator->counters[i].touch;
    }
    return true;
}

/* --- conclusion --- */

/* Ends a request that timed out although no owner is silent. The caller retries it if it waits for a store, but not if
 * it waits for other holds, which may last long. */
static void give_up(struct hr_holds *holds, struct hr_coordinator *coordinator, struct hr_now now)
{
    if (coordinator->was_held_up && !coordinator->awaits_store) {
        fail(holds, coordinator, HR_CODE_UNAVAILABLE, "its counters wait for other requests", now);
    } else {
        complete(holds, coordinator, HR_COORDINATOR_MOVING, now);
    }
}

static bool has_result(const struct hr_coordinator *coordinator, enum hr_held_result result, enum hr_code *ret_code)
{
    for (uint32_t i = 0; i < coordinator->owner_count; i++) {
        const struct hr_coordinator_owner *owner = &coordinator->owners[i];
        if (owner->has_answered && !owner->is_silent && owner->result == result) {
            *ret_code = owner->code;
            return true;
        }
    }
    return false;
}

static bool is_denied(const struct hr_coordinator *coordinator)
{
    enum hr_code code;
    return coordinator->is_denied || has_result(coordinator, HR_HELD_NO, &code);
}

/* A booked denial is final: a fresh start would book it twice. */
static bool is_denial_booked(const struct hr_coordinator *coordinator)
{
    return coordinator->counts_denial && is_denied(coordinator);
}

/* Keeps the rows that owners have sent, so that those owners are not asked again. */
static void keep_denial(struct hr_coordinator *coordinator)
{
    coordinator->is_denied = true;
    for (uint32_t i = 0; i < coordinator->counter_count; i++) {
        coordinator->counters[i].is_done = coordinator->counters[i].has_row;
    }
}

/* Aborts this attempt and schedules the next. False: the deadline leaves no time for it. */
static bool retry(struct hr_holds *holds, struct hr_coordinator *coordinator, struct hr_now now)
{
    hr_ns resume_at = now.steady + RETRY_NS + (hr_ns)(coordinator->serial * 0x9e3779b9U % (uint64_t)RETRY_SPREAD_NS);
    if (resume_at >= coordinator->request.deadline) {
        return false;
    }
    coordinator->state = HR_COORDINATOR_PAUSED;
    if (is_denial_booked(coordinator)) {
        keep_denial(coordinator);
    }
    hr_adjustment_note_done(coordinator);
    send_outcome(holds, coordinator, coordinator->is_denied ? denial_verb(holds, coordinator) : HR_OUTCOME_ABORT, now);
    begin_attempt(holds, coordinator);
    coordinator->resume_at = resume_at;
    hr_holds_wake_by(holds, resume_at);
    holds->counts.retried++;
    return true;
}

/* Marks the owner as silent, which leaves its counters to the fallback. */
static void give_up_on(struct hr_coordinator *coordinator, uint32_t owner)
{
    coordinator->owners[owner].is_silent = true;
    for (uint32_t i = 0; i < coordinator->counter_count; i++) {
        struct hr_coordinator_counter *counter = &coordinator->counters[i];
        counter->owner = counter->owner == owner ? HR_COORDINATOR_NO_OWNER : counter->owner;
    }
}

/* Gives up on the nodes that still answer that they do not own their counters. */
static void give_up_on_moved(struct hr_coordinator *coordinator)
{
    for (uint32_t i = 0; i < coordinator->owner_count; i++) {
        if (coordinator->owners[i].has_answered && coordinator->owners[i].result == HR_HELD_MOVED) {
            give_up_on(coordinator, i);
        }
    }
}

static bool has_all_owners(const struct hr_coordinator *coordinator)
{
    for (uint32_t i = 0; i < coordinator->counter_count; i++) {
        if (coordinator->counters[i].owner == HR_COORDINATOR_NO_OWNER && !coordinator->counters[i].is_done) {
            return false;
        }
    }
    return true;
}

/* True if a require_limit rule forbids the fallback. Shadow limits do not count. */
static bool lacks_required_owner(const struct hr_coordinator *coordinator)
{
    for (uint32_t i = 0; coordinator->required_by.bytes > 0 && i < coordinator->counter_count; i++) {
        const struct hr_touch *touch = &coordinator->counters[i].touch;
        if (coordinator->counters[i].owner == HR_COORDINATOR_NO_OWNER &&
            hr_terms_mode(&touch->terms, touch->limit) == HR_ENFORCE) {
            return true;
        }
    }
    return false;
}

static void conclude_check(struct hr_holds *holds, struct hr_coordinator *coordinator, struct hr_now now)
{
    bool admits = !is_denied(coordinator), has_owners = has_all_owners(coordinator);
    /* The sender has given up or will retry, or a hot block has ended. */
    bool has_expired = admits && (now.steady >= coordinator->request.expires_at ||
                                  !hr_coordinator_has_blocks(holds, coordinator, now.steady));
    if (has_expired || (!has_owners && !is_up_to_date(holds, coordinator))) { /* or the limits have changed */
        complete(holds, coordinator, HR_COORDINATOR_MOVING, now);
    } else if (admits && !has_owners && lacks_required_owner(coordinator)) {
        coordinator->is_degraded = coordinator->is_denied_by_rule = true;
        complete(holds, coordinator, HR_COORDINATOR_DENIED, now);
    } else if (has_owners || !hr_unavailable_ask(holds, coordinator, admits, now.steady)) {
        admits = has_owners ? admits : hr_unavailable_decide(holds, coordinator, admits, now);
        complete(holds, coordinator, admits ? HR_COORDINATOR_ALLOWED : HR_COORDINATOR_DENIED, now);
    }
}

static void conclude(struct hr_holds *holds, struct hr_coordinator *coordinator, struct hr_now now)
{
    enum hr_code code = HR_CODE_UNAVAILABLE;
    bool is_booked = is_denial_booked(coordinator);
    if (!is_booked && has_result(coordinator, HR_HELD_FAULT, &code)) {
        fail(holds, coordinator, code, "a node that owns one of its counters could not carry the request out", now);
        return;
    }
    bool is_held_up = has_result(coordinator, HR_HELD_RETRY, &code) || has_result(coordinator, HR_HELD_BUSY, &code);
    coordinator->was_held_up |= is_held_up;
    coordinator->awaits_store = is_held_up ? code == HR_CODE_UNAVAILABLE : coordinator->awaits_store;
    bool has_moved = has_result(coordinator, HR_HELD_MOVED, &code);
    if ((is_held_up || has_moved) && retry(holds, coordinator, now)) {
        return;
    }
    if (is_held_up && !is_booked) {
        give_up(holds, coordinator, now);
        return;
    }
    give_up_on_moved(coordinator);
    if (hr_hold_verb_adjusts(coordinator->request.verb)) {
        complete(holds, coordinator, HR_COORDINATOR_ADJUSTED, now);
    } else {
        conclude_check(holds, coordinator, now);
    }
}

/* --- HOLD --- */

static uint32_t owner_index(struct hr_coordinator *coordinator, uint64_t member)
{
    for (uint32_t i = 0; i < coordinator->owner_count; i++) {
        if (coordinator->owners[i].member == member) {
            return i;
        }
    }
    if (coordinator->owner_count == HR_HOLD_OWNERS_MAX) {
        return HR_NO_ENTRY;
    }
    coordinator->owners[coordinator->owner_count] = (struct hr_coordinator_owner){.member = member};
    return coordinator->owner_count++;
}

enum split { SPLIT_DONE, SPLIT_MOVING, SPLIT_TOO_MANY };

/* Groups the touched counters by owner. */
static enum split split_by_owner(struct hr_holds *holds, struct hr_coordinator *coordinator, hr_ns now)
{
    for (uint32_t i = 0; i < coordinator->counter_count; i++) {
        struct hr_coordinator_counter *counter = &coordinator->counters[i];
        struct hr_place place = hr_place_of(&holds->config.places, counter->touch.counter, now);
        counter->owner = counter->asked = HR_COORDINATOR_NO_OWNER;
        counter->has_row &= counter->is_done;
        if (counter->is_done) {
            continue;
        }
        if (place.kind == HR_PLACE_MOVING) {
            return SPLIT_MOVING;
        }
        bool can_ask = place.kind == HR_PLACE_HERE ||
                       (place.kind == HR_PLACE_AT &&
                        !hr_place_is_at_node_of(&place, coordinator->request.unanswered.member) && place.member != 0);
        if (!can_ask) {
            continue;
        }
        uint32_t owner = owner_index(coordinator, place.kind == HR_PLACE_HERE ? hr_holds_self(holds) : place.member);
        if (owner == HR_NO_ENTRY) {
            return SPLIT_TOO_MANY;
        }
        counter->owner = counter->asked = (uint8_t)owner;
    }
    return SPLIT_DONE;
}

/* Fills holds->wire with the HOLD for one owner. */
static void fill_hold(struct hr_holds *holds, const struct hr_coordinator *coordinator, uint32_t owner, hr_ns now)
{
    struct hr_wire_hold *hold = &holds->wire;
    hr_ns left = coordinator->request.deadline > now ? coordinator->request.deadline - now : 0;
    hold->serial = coordinator->serial;
    hold->priority = coordinator->priority;
    hold->left_us = (uint32_t)(left / HR_NS_PER_US);
    hold->verb = coordinator->request.verb == HR_HOLD_TAKE && !coordinator->owners[owner].takes
                     ? HR_HOLD_DENIED
                     : coordinator->request.verb;
    hold->detail = coordinator->request.detail || coordinator->request.wants_values;
    hold->cost = coordinator->request.cost;
    hold->age_ms = coordinator->request.age_ms;
    hold->status = coordinator->request.status;
    hold->counter_count = 0;
    for (uint32_t i = 0; i < coordinator->counter_count; i++) {
        const struct hr_touch *touch = &coordinator->counters[i].touch;
        if (coordinator->counters[i].owner == owner) {
            hold->counters[hold->counter_count++] = hr_touch_counter(touch);
        }
    }
}

static void post_hold(struct hr_holds *holds, const struct hr_coordinator *coordinator, uint32_t owner, hr_ns now)
{
    struct hr_le_writer out = hr_le_writer_of(holds->message, sizeof(holds->message));
    fill_hold(holds, coordinator, owner, now);
    for (uint32_t i = 0; hr_holds_has_old_member(holds) && i < holds->wire.counter_count; i++) {
        holds->wire.counters[i].terms = (struct hr_terms){0}; /* protocol level 0 has no terms */
    }
    hr_wire_put_hold(&out, &holds->wire);
    hr_holds_post(holds, coordinator->owners[owner].member, HR_PEER_MESSAGE_HOLD, &out);
}

static void post_again(struct hr_holds *holds, struct hr_coordinator *coordinator, hr_ns now)
{
    hr_ns backoff_ns = (now - coordinator->asked_at) / 4; /* a long deadline must not flood a busy owner */
    coordinator->resend_at = now + (backoff_ns > RESEND_NS ? backoff_ns : RESEND_NS);
    for (uint32_t i = 0; i < coordinator->owner_count; i++) {
        struct hr_coordinator_owner *owner = &coordinator->owners[i];
        if (owner->is_asked && !owner->has_answered && owner->member != hr_holds_self(holds)) {
            owner->is_asked_again = true;
            post_hold(holds, coordinator, i, now);
        }
    }
}

/* Sends HOLD to the owners that were not asked yet. False: there are none. */
static bool ask_others(struct hr_holds *holds, struct hr_coordinator *coordinator, hr_ns now)
{
    bool any = false, takes = coordinator->request.verb == HR_HOLD_TAKE && !is_denied(coordinator);
    for (uint32_t i = 0; i < coordinator->owner_count; i++) {
        struct hr_coordinator_owner *owner = &coordinator->owners[i];
        if (!owner->is_asked) {
            any = owner->is_asked = true;
            owner->takes = takes;
            post_hold(holds, coordinator, i, now);
        }
    }
    coordinator->asked_at = now;
    coordinator->resend_at = now + RESEND_NS;
    hr_holds_wake_by(holds, coordinator->resend_at);
    return any;
}

/* True if an answer so far has failed the attempt, so that asking more owners is useless. */
static bool is_hindered(const struct hr_coordinator *coordinator)
{
    bool is = false;
    for (uint32_t i = 0; i < coordinator->owner_count; i++) {
        enum hr_held_result result = coordinator->owners[i].result;
        bool hinders =
            result == HR_HELD_RETRY || result == HR_HELD_BUSY || result == HR_HELD_MOVED || result == HR_HELD_FAULT;
        is |= coordinator->owners[i].has_answered && hinders;
    }
    return is;
}

/* Takes the next step once every asked owner has answered or is silent. */
static void proceed(struct hr_holds *holds, struct hr_coordinator *coordinator, struct hr_now now)
{
    for (uint32_t i = 0; i < coordinator->owner_count; i++) {
        const struct hr_coordinator_owner *owner = &coordinator->owners[i];
        if (owner->is_asked && !owner->has_answered && !owner->is_silent) {
            return;
        }
    }
    if (is_hindered(coordinator) || !ask_others(holds, coordinator, now.steady)) {
        conclude(holds, coordinator, now);
    }
}

/* Asks the local participant first, because its denial saves the others a hold. */
static void ask(struct hr_holds *holds, struct hr_coordinator *coordinator, struct hr_now now)
{
    coordinator->state = HR_COORDINATOR_ASKING;
    hr_holds_wake_by(holds, coordinator->request.deadline);
    for (uint32_t i = 0; i < coordinator->owner_count; i++) {
        struct hr_coordinator_owner *owner = &coordinator->owners[i];
        if (owner->member == hr_holds_self(holds)) {
            owner->is_asked = true;
            owner->takes = coordinator->request.verb == HR_HOLD_TAKE && !coordinator->is_denied;
            fill_hold(holds, coordinator, i, now.steady);
            hr_participant_hold(holds, owner->member, now);
            return;
        }
    }
    proceed(holds, coordinator, now);
}

static void begin(struct hr_holds *holds, struct hr_coordinator *coordinator, struct hr_now now)
{
    if (!is_up_to_date(holds, coordinator)) {
        if (coordinator->is_changed || coordinator->is_denied) { /* under the old limits; must not be repeated */
            complete(holds, coordinator, coordinator->is_denied ? HR_COORDINATOR_DENIED : HR_COORDINATOR_ADJUSTED, now);
            return;
        }
        if (!look_up(holds, coordinator)) {
            fail(holds, coordinator, HR_CODE_RESOURCE_EXHAUSTED, "the request touches more limits than one request may",
                 now);
            return;
        }
        if (holds->touches.count == 0) { /* a rule may decide it now */
            complete(holds, coordinator, HR_COORDINATOR_MOVING, now);
            return;
        }
        note_touches(holds, coordinator, &holds->touches);
    }
    hr_coordinator_use_blocks(holds, coordinator, now.steady);
    switch (split_by_owner(holds, coordinator, now.steady)) {
    case SPLIT_MOVING:
        coordinator->owner_count = 0;
        coordinator->resume_at = now.steady + MOVING_AGAIN_NS;
        hr_holds_wake_by(holds, coordinator->resume_at);
        if (now.steady >= coordinator->request.deadline) {
            complete(holds, coordinator, coordinator->is_denied ? HR_COORDINATOR_DENIED : HR_COORDINATOR_MOVING, now);
        }
        return;
    case SPLIT_TOO_MANY:
        coordinator->owner_count = 0;
        fail(holds, coordinator, HR_CODE_RESOURCE_EXHAUSTED, "the request touches counters of too many nodes", now);
        return;
    case SPLIT_DONE:
        ask(holds, coordinator, now);
        return;
    }
}

enum hr_err hr_holds_coordinate(struct hr_holds *holds, const struct hr_coordinator_request *request, struct hr_now now)
{
    struct hr_coordinator *coordinator = new_coordinator(holds);
    if (coordinator == NULL) {
        return HR_E_FULL;
    }
    coordinator->request = *request;
    coordinator->began_at = now.steady;
    coordinator->priority = ++holds->clock;
    holds->counts.coordinated++;
    note_touches(holds, coordinator, request->touches);
    begin(holds, coordinator, now);
    hr_participant_try_due(holds, now);
    return HR_OK;
}

/* --- HELD --- */

/* The rows are in the order of the HOLD's counters. */
static void note_rows(struct hr_coordinator *coordinator, uint32_t owner, const struct hr_wire_held *held)
{
    uint32_t row = 0;
    for (uint32_t i = 0; i < coordinator->counter_count; i++) {
        struct hr_coordinator_counter *counter = &coordinator->counters[i];
        if (counter->owner == owner && row < held->row_count) {
            counter->row = held->rows[row++];
            counter->has_row = true;
        }
    }
}

static struct hr_coordinator_owner *find_owner(struct hr_coordinator *coordinator, uint64_t member)
{
    for (uint32_t i = 0; coordinator != NULL && i < coordinator->owner_count; i++) {
        if (coordinator->owners[i].member == member) {
            return &coordinator->owners[i];
        }
    }
    return NULL;
}

void hr_coordinator_held(struct hr_holds *holds, uint64_t from, const struct hr_wire_held *held, struct hr_now now)
{
    struct hr_coordinator *coordinator = find_asking(holds, held->serial);
    struct hr_coordinator_owner *owner = find_owner(coordinator, from);
    if (owner == NULL && held->result == HR_HELD_YES && from != hr_holds_self(holds)) {
        answer_late(holds, from, held->serial); /* the attempt is over */
    }
    if (owner == NULL || owner->has_answered || coordinator->is_falling_back) {
        return;
    }
    owner->has_answered = true;
    owner->result = held->result;
    owner->code = held->code;
    coordinator->delay_ms = held->delay_ms > coordinator->delay_ms ? held->delay_ms : coordinator->delay_ms;
    note_rows(coordinator, (uint32_t)(owner - coordinator->owners), held);
    proceed(holds, coordinator, now);
}

void hr_coordinator_standby_held(struct hr_holds *holds, uint64_t from, const struct hr_wire_held *held,
                                 struct hr_now now)
{
    struct hr_coordinator *coordinator = find_asking(holds, hr_unavailable_coordinator_serial(held->serial));
    if (coordinator != NULL && coordinator->is_falling_back && !hr_unavailable_note_answer(coordinator, from, held)) {
        conclude(holds, coordinator, now);
    }
}

/* --- time --- */

/* True if the remote owners had too little time, because the local participant waited for the store. Never true for an
 * adjustment, which must not be repeated. */
static bool were_asked_late(const struct hr_coordinator *coordinator)
{
    return !hr_hold_verb_adjusts(coordinator->request.verb) &&
           coordinator->asked_at - coordinator->began_at >
               (coordinator->request.deadline - coordinator->began_at) / LATE_PARTS;
}

static void tick_asking(struct hr_holds *holds, struct hr_coordinator *coordinator, struct hr_now now)
{
    if (coordinator->is_falling_back) {
        if (now.steady >= coordinator->resend_at && !hr_unavailable_ask_again(holds, coordinator, now.steady)) {
            conclude(holds, coordinator, now);
        }
        return;
    }
    if (now.steady < coordinator->request.deadline) {
        if (now.steady >= coordinator->resend_at) {
            post_again(holds, coordinator, now.steady);
        }
        return;
    }
    if ((coordinator->was_held_up || were_asked_late(coordinator)) &&
        !is_denial_booked(coordinator)) { /* an owner that has not answered may be waiting too */
        give_up(holds, coordinator, now);
        return;
    }
    for (uint32_t i = 0; i < coordinator->owner_count; i++) {
        if (!coordinator->owners[i].has_answered) {
            give_up_on(coordinator, i);
        }
    }
    conclude(holds, coordinator, now);
}

static hr_ns next_at(const struct hr_coordinator *coordinator)
{
    switch (coordinator->state) {
    case HR_COORDINATOR_PAUSED:
        return coordinator->resume_at;
    case HR_COORDINATOR_ASKING:
        return coordinator->is_falling_back || coordinator->resend_at < coordinator->request.deadline
                   ? coordinator->resend_at
                   : coordinator->request.deadline;
    case HR_COORDINATOR_DONE:
    case HR_COORDINATOR_FREE:
        break;
    }
    return INT64_MAX;
}

void hr_coordinator_tick(struct hr_holds *holds, struct hr_now now)
{
    for (uint32_t i = holds->active_coordinators.count; i-- > 0;) { /* none is freed in this loop */
        struct hr_coordinator *coordinator = &holds->coordinators[holds->active_coordinators.indices[i]];
        if (coordinator->state == HR_COORDINATOR_PAUSED && now.steady >= coordinator->resume_at) {
            begin(holds, coordinator, now);
        } else if (coordinator->state == HR_COORDINATOR_ASKING) {
            tick_asking(holds, coordinator, now);
        }
        hr_holds_wake_by(holds, next_at(coordinator));
    }
}

/* --- the decision --- */

static const struct hr_coordinator_counter *find_counter(const struct hr_coordinator *coordinator, struct hr_id128 id)
{
    for (uint32_t i = 0; i < coordinator->counter_count; i++) {
        if (coordinator->counters[i].has_row && hr_id128_equal(coordinator->counters[i].touch.counter, id)) {
            return &coordinator->counters[i];
        }
    }
    return NULL;
}

/* A row shows the numbers after the charge if the counter was charged, and else those before it. */
static void fill_row(const struct hr_touch *touch, const struct hr_held_row *held, bool is_taken, struct hr_row *row)
{
    bool is_charged = is_taken || touch->limit->count_denied;
    uint64_t remaining = is_charged ? held->remaining_after : held->remaining_before;
    uint64_t most = held->has_capacity ? held->capacity + (is_taken ? held->earned : 0) : touch->limit->rule.capacity;
    *row = (struct hr_row){
        .limit = touch->limit,
        .allowed = held->allowed,
        .has_lease = is_taken && held->has_lease,
        .wants_share = held->wants_share,
        .is_shared = held->is_shared,
        .elsewhere = held->elsewhere,
        .is_shadow = touch->terms.is_shadow,
        .warning = held->warning,
        .reason = held->reason,
        .has_capacity = held->has_capacity,
        .capacity = most,
        .counter = touch->counter,
        .remaining = remaining < most ? remaining : most, /* the owner may have had another limit */
        .retry_after_ms = held->retry_after_ms,
        .reset_after_ms = is_charged ? held->reset_after_ms : held->reset_before_ms,
        .lease = held->lease,
    };
}

/* True for a limit that was added, or changed from shadow to enforced, after its owner answered. */
static bool was_not_enforced(const struct hr_touch *touch, const struct hr_coordinator_counter *counter, bool is_taken)
{
    return counter == NULL ||
           (is_taken && !counter->row.allowed && hr_terms_mode(&touch->terms, touch->limit) == HR_ENFORCE);
}

/* False: the limit or rule that denied the request is gone or in shadow. Nothing was charged. */
static bool fill_decision(struct hr_holds *holds, const struct hr_coordinator *coordinator, struct hr_now now)
{
    struct hr_decision *decision = &holds->after;
    bool is_taken = coordinator->outcome == HR_COORDINATOR_ALLOWED;
    if (coordinator->is_denied_by_rule) {
        hr_decision_by_rule(decision, holds->touches.required_by, false, HR_FALLBACK_RETRY_MS);
        return holds->touches.required_by.bytes > 0;
    }
    decision->row_count = 0;
    for (uint32_t i = 0; i < holds->touches.count; i++) {
        const struct hr_touch *touch = &holds->touches.at[i];
        const struct hr_coordinator_counter *counter = find_counter(coordinator, touch->counter);
        if (was_not_enforced(touch, counter, is_taken)) {
            continue;
        }
        struct hr_row *row = &decision->rows[decision->row_count++];
        fill_row(touch, &counter->row, is_taken, row);
        if (coordinator->request.windows) {
            row->window_ms = hr_rule_window_ms(hr_terms_rule(&touch->terms, touch->limit), now.wall);
        }
    }
    hr_decision_reduce(decision, coordinator->delay_ms);
    return decision->allowed == is_taken;
}

static void count_done(struct hr_holds *holds, const struct hr_coordinator *coordinator)
{
    holds->counts.admitted += coordinator->outcome == HR_COORDINATOR_ALLOWED;
    holds->counts.denied += coordinator->outcome == HR_COORDINATOR_DENIED;
    holds->counts.faults += coordinator->outcome == HR_COORDINATOR_FAULT;
    holds->counts.degraded += coordinator->is_degraded;
}

bool hr_holds_has_done(const struct hr_holds *holds)
{
    return holds->queue_head != 0;
}

bool hr_holds_next_done(struct hr_holds *holds, struct hr_now now, struct hr_coordinator_done *ret_done)
{
    if (holds->queue_head == 0) {
        return false;
    }
    struct hr_coordinator *coordinator = &holds->coordinators[holds->queue_head - 1];
    holds->queue_head = coordinator->next;
    holds->queue_tail = holds->queue_head == 0 ? 0 : holds->queue_tail;
    bool is_moving = coordinator->outcome == HR_COORDINATOR_MOVING;
    bool is_decided = coordinator->outcome == HR_COORDINATOR_ALLOWED || coordinator->outcome == HR_COORDINATOR_DENIED;
    bool is_fault = coordinator->outcome == HR_COORDINATOR_FAULT || (is_decided && !look_up(holds, coordinator));
    *ret_done = (struct hr_coordinator_done){
        .job = coordinator->request.job,
        .verb = coordinator->request.verb,
        .has_id = coordinator->request.has_id,
        .params = coordinator->request.params,
        .is_moving = is_moving,
        .is_fault = is_fault,
        .code = coordinator->outcome == HR_COORDINATOR_FAULT ? coordinator->code : HR_CODE_INTERNAL,
        .error_text = coordinator->outcome == HR_COORDINATOR_FAULT ? coordinator->error_text
                                                                   : "the limits changed while the request was decided",
        .degraded = coordinator->is_degraded,
        .refunded = coordinator->is_changed,
        .detail = coordinator->request.detail,
        .has_values = coordinator->request.detail || coordinator->request.wants_values,
        .first_counter =
            coordinator->counter_count > 0 ? coordinator->counters[0].touch.counter : (struct hr_id128){0, 0},
        .decision = &holds->after,
    };
    if (is_decided && !is_fault) {
        /* If new limits void the denial, the caller retries the request under them. */
        ret_done->is_moving = !fill_decision(holds, coordinator, now) && !is_up_to_date(holds, coordinator);
    }
    if (is_moving || !ret_done->is_moving) {
        count_done(holds, coordinator);
    }
    free_coordinator(holds, coordinator);
    return true;
}
