#include <stddef.h>
#include <string.h>

#include "limiter/adjust/adjust.h"
#include "limiter/fallback/fallback.h"
#include "region/commit/adjustment.h"
#include "region/commit/holds_state.h"

/* After a hold that must not wait, the next attempt comes this much later, and a little more by chance, so that two of
 * them do not meet again and again. */
#define RETRY_NS (HR_NS_PER_MS / 2)
#define RETRY_SPREAD_NS (2 * HR_NS_PER_MS)
#define MOVING_AGAIN_NS HR_NS_PER_MS

/* Who does not answer is silent only if it had most of the time: it was asked before one part of so many was gone. */
#define LATE_PARTS 4

/* A letter that was not answered is sent again. */
#define RESEND_NS (5 * HR_NS_PER_MS)

/* --- entries --- */

/* A serial says in which entry it is. */
static void begin_attempt(const struct hr_holds *holds, struct hr_coordinator *lead)
{
    uint64_t index = (uint64_t)(lead - holds->leads);
    lead->state = HR_COORDINATOR_PAUSED;
    lead->serial = ++lead->generation * holds->config.leads_max + index;
    lead->owner_count = 0;
    lead->is_degraded = false;
    lead->delay_ms = 0;
    lead->asked_at = INT64_MAX;
}

static struct hr_coordinator *new_lead(struct hr_holds *holds)
{
    uint32_t index = holds->lead_free;
    if (index != HR_NO_ENTRY) {
        holds->lead_free = holds->leads[index].next;
    } else if (holds->lead_fresh < holds->config.leads_max) {
        index = holds->lead_fresh++;
        holds->leads[index].generation = holds->config.first_serial / holds->config.leads_max;
    } else {
        return NULL;
    }
    struct hr_coordinator *lead = &holds->leads[index];
    uint64_t generation = lead->generation;
    memset(lead, 0, offsetof(struct hr_coordinator, owners)); /* what is counted is written when it is */
    lead->generation = generation;
    begin_attempt(holds, lead);
    hr_active_add(&holds->active_leads, index, &lead->place);
    return lead;
}

static void free_lead(struct hr_holds *holds, struct hr_coordinator *lead)
{
    struct hr_active *active = &holds->active_leads;
    uint32_t last = active->indices[--active->count];
    active->indices[lead->place] = last;
    holds->leads[last].place = lead->place;
    lead->state = HR_COORDINATOR_FREE;
    lead->next = holds->lead_free;
    holds->lead_free = (uint32_t)(lead - holds->leads);
}

static struct hr_coordinator *find_asking(const struct hr_holds *holds, uint64_t serial)
{
    struct hr_coordinator *lead = &holds->leads[serial % holds->config.leads_max];
    return lead->state == HR_COORDINATOR_ASKING && lead->serial == serial ? lead : NULL;
}

/* --- settling --- */

/* May the owner hold something now, or take it yet? */
static bool may_hold(const struct hr_coordinator_owner *owner)
{
    return !owner->has_answered || owner->result == HR_HELD_YES || owner->is_asked_again;
}

/* Tells all owners what becomes of what they hold. An adjustment that was not answered is called off. */
static void settle(struct hr_holds *holds, const struct hr_coordinator *lead, enum hr_settle_verb verb,
                   struct hr_now now)
{
    bool commits = verb == HR_SETTLE_COMMIT, adjusts = hr_hold_verb_adjusts(lead->request.verb);
    for (uint32_t i = 0; i < lead->owner_count; i++) {
        const struct hr_coordinator_owner *owner = &lead->owners[i];
        bool keeps = commits && owner->has_answered && !owner->is_silent;
        const struct hr_wire_settle settle = {lead->serial, commits && !keeps ? HR_SETTLE_GIVE_BACK : verb,
                                              owner->is_asked_again};
        if (adjusts ? !owner->is_asked || owner->has_answered : !owner->takes || !may_hold(owner)) {
            continue;
        }
        if (owner->member == hr_holds_self(holds)) {
            hr_owner_settle(holds, owner->member, &settle, now);
            continue;
        }
        if (!keeps) {
            hr_recent_add(&holds->returned, owner->member, lead->serial, 0);
        }
        hr_holds_post_settle(holds, owner->member, &settle);
    }
    if (lead->is_falling_back) {
        hr_unavailable_settle(holds, lead, commits, now);
    }
}

static enum hr_settle_verb denial_verb(struct hr_holds *holds, const struct hr_coordinator *lead)
{
    bool is_counted = lead->counts_denial && !lead->is_denied_by_rule && !hr_holds_has_old_member(holds);
    return is_counted ? HR_SETTLE_DENIED : HR_SETTLE_GIVE_BACK;
}

/* An owner that held when nobody waited for it any more, or that asks. What was not taken back is kept, also where this
 * node does not remember it: it may have been told "allowed". */
static void tell_late(struct hr_holds *holds, uint64_t owner, uint64_t serial)
{
    uint8_t value;
    bool is_returned = hr_recent_find(&holds->returned, owner, serial, &value);
    const struct hr_wire_settle settle = {serial, is_returned ? HR_SETTLE_GIVE_BACK : HR_SETTLE_COMMIT, true};
    hr_holds_post_settle(holds, owner, &settle);
}

void hr_coordinator_asked(struct hr_holds *holds, uint64_t from, uint64_t serial)
{
    if (find_asking(holds, serial) == NULL) { /* else it will be told */
        tell_late(holds, from, serial);
    }
}

/* --- telling the caller --- */

/* Settles it, and queues it for its caller. */
static void tell(struct hr_holds *holds, struct hr_coordinator *lead, enum hr_coordinator_outcome outcome,
                 struct hr_now now)
{
    uint32_t number = (uint32_t)(lead - holds->leads) + 1;
    lead->state = HR_COORDINATOR_TOLD; /* before its holds are settled: others that wait for them may go on at once */
    lead->outcome =
        hr_hold_verb_adjusts(lead->request.verb) ? hr_adjustment_finish(holds, lead, outcome, now) : outcome;
    hr_coordinator_settle_blocks(holds, lead, outcome == HR_COORDINATOR_ALLOWED, now.steady);
    settle(holds, lead,
           outcome == HR_COORDINATOR_ALLOWED  ? HR_SETTLE_COMMIT
           : outcome == HR_COORDINATOR_DENIED ? denial_verb(holds, lead)
                                              : HR_SETTLE_GIVE_BACK,
           now);
    hr_undo_log_drop(&holds->takings, &lead->shares);
    lead->next = 0;
    if (holds->queue_tail == 0) {
        holds->queue_head = number;
    } else {
        holds->leads[holds->queue_tail - 1].next = number;
    }
    holds->queue_tail = number;
}

static void fail(struct hr_holds *holds, struct hr_coordinator *lead, enum hr_code code, const char *words,
                 struct hr_now now)
{
    lead->code = code;
    lead->words = words;
    tell(holds, lead, HR_COORDINATOR_FAULT, now);
}

/* --- which counters --- */

static bool is_up_to_date(const struct hr_holds *holds, const struct hr_coordinator *lead)
{
    return lead->limits == hr_limiter_generation(holds->config.limiter);
}

static void note_touches(const struct hr_holds *holds, struct hr_coordinator *lead, const struct hr_touches *touches)
{
    lead->limits = hr_limiter_generation(holds->config.limiter);
    lead->counter_count = touches->count;
    lead->required_by = touches->required_by;
    lead->counts_denial = false;
    for (uint32_t i = 0; i < touches->count; i++) {
        lead->counters[i].touch = touches->at[i];
        lead->counters[i].is_done = lead->counters[i].has_row = false;
        lead->counters[i].block_use = HR_BLOCK_UNUSED;
        lead->counters[i].owner = lead->counters[i].asked = HR_COORDINATOR_NO_OWNER;
        lead->counts_denial |= lead->request.verb == HR_HOLD_TAKE && hr_limit_counts_denial(touches->at[i].limit);
    }
}

/* Finds what the request touches by the limits of now, into holds->touches: it is read again only where they have
 * changed. */
static bool look_up(struct hr_holds *holds, const struct hr_coordinator *lead)
{
    struct hr_fault fault;
    enum hr_method method = hr_hold_verb_method(lead->request.verb);
    if (!is_up_to_date(holds, lead)) {
        bool is_read = hr_params_decode(method, lead->request.params, &holds->params, &fault);
        const struct hr_request request = hr_params_request(&holds->params, 0);
        return is_read &&
               hr_limiter_touches_for(holds->config.limiter, &request,
                                      hr_method_adjustment(method, lead->request.status), &holds->touches) == HR_OK;
    }
    holds->touches.count = lead->counter_count;
    holds->touches.required_by = lead->required_by;
    for (uint32_t i = 0; i < lead->counter_count; i++) {
        holds->touches.at[i] = lead->counters[i].touch;
    }
    return true;
}

/* --- when all have answered --- */

/* Time is up, and nobody is known to be silent. A store is waited for; others' holds may stay for long. */
static void give_up(struct hr_holds *holds, struct hr_coordinator *lead, struct hr_now now)
{
    if (lead->was_held_up && !lead->awaits_store) {
        fail(holds, lead, HR_CODE_UNAVAILABLE, "its counters wait for other requests", now);
    } else {
        tell(holds, lead, HR_COORDINATOR_MOVING, now);
    }
}

static bool has_result(const struct hr_coordinator *lead, enum hr_held_result result, enum hr_code *ret_code)
{
    for (uint32_t i = 0; i < lead->owner_count; i++) {
        const struct hr_coordinator_owner *owner = &lead->owners[i];
        if (owner->has_answered && !owner->is_silent && owner->result == result) {
            *ret_code = owner->code;
            return true;
        }
    }
    return false;
}

static bool is_denied(const struct hr_coordinator *lead)
{
    enum hr_code code;
    return lead->is_denied || has_result(lead, HR_HELD_NO, &code);
}

/* Then the verdict stands: starting again would book it a second time. */
static bool is_denial_booked(const struct hr_coordinator *lead)
{
    return lead->counts_denial && is_denied(lead);
}

/* Owners that have answered with rows keep them, and are not asked again. */
static void keep_denial(struct hr_coordinator *lead)
{
    lead->is_denied = true;
    for (uint32_t i = 0; i < lead->counter_count; i++) {
        lead->counters[i].is_done = lead->counters[i].has_row;
    }
}

/* The same request once more, a little later. */
static bool retry(struct hr_holds *holds, struct hr_coordinator *lead, struct hr_now now)
{
    hr_ns resume_at = now.steady + RETRY_NS + (hr_ns)(lead->serial * 0x9e3779b9U % (uint64_t)RETRY_SPREAD_NS);
    if (resume_at >= lead->request.deadline) {
        return false;
    }
    lead->state = HR_COORDINATOR_PAUSED;
    if (is_denial_booked(lead)) {
        keep_denial(lead);
    }
    hr_adjustment_note_done(lead);
    settle(holds, lead, lead->is_denied ? denial_verb(holds, lead) : HR_SETTLE_GIVE_BACK, now);
    begin_attempt(holds, lead);
    lead->resume_at = resume_at;
    hr_holds_wake_by(holds, resume_at);
    holds->counts.retried++;
    return true;
}

/* Its counters are decided without it. */
static void do_without(struct hr_coordinator *lead, uint32_t owner)
{
    lead->owners[owner].is_silent = true;
    for (uint32_t i = 0; i < lead->counter_count; i++) {
        struct hr_coordinator_counter *counter = &lead->counters[i];
        counter->owner = counter->owner == owner ? HR_COORDINATOR_NO_OWNER : counter->owner;
    }
}

/* Owners that to the last say they are none. */
static void do_without_moved(struct hr_coordinator *lead)
{
    for (uint32_t i = 0; i < lead->owner_count; i++) {
        if (lead->owners[i].has_answered && lead->owners[i].result == HR_HELD_MOVED) {
            do_without(lead, i);
        }
    }
}

static bool has_all_owners(const struct hr_coordinator *lead)
{
    for (uint32_t i = 0; i < lead->counter_count; i++) {
        if (lead->counters[i].owner == HR_COORDINATOR_NO_OWNER && !lead->counters[i].is_done) {
            return false;
        }
    }
    return true;
}

/* Does a require_limit rule forbid the fallback? A limit in shadow changes no verdict. */
static bool lacks_required_owner(const struct hr_coordinator *lead)
{
    for (uint32_t i = 0; lead->required_by.bytes > 0 && i < lead->counter_count; i++) {
        const struct hr_touch *touch = &lead->counters[i].touch;
        if (lead->counters[i].owner == HR_COORDINATOR_NO_OWNER &&
            hr_terms_mode(&touch->terms, touch->limit) == HR_ENFORCE) {
            return true;
        }
    }
    return false;
}

static void conclude_check(struct hr_holds *holds, struct hr_coordinator *lead, struct hr_now now)
{
    bool admits = !is_denied(lead), has_owners = has_all_owners(lead);
    /* Who asked has gone on, or will ask again; or a block has ended. */
    bool has_expired =
        admits && (now.steady >= lead->request.expires_at || !hr_coordinator_has_blocks(holds, lead, now.steady));
    if (has_expired || (!has_owners && !is_up_to_date(holds, lead))) { /* or limits that say something else have come */
        tell(holds, lead, HR_COORDINATOR_MOVING, now);
    } else if (admits && !has_owners && lacks_required_owner(lead)) {
        lead->is_degraded = lead->is_denied_by_rule = true;
        tell(holds, lead, HR_COORDINATOR_DENIED, now);
    } else if (has_owners || !hr_unavailable_ask(holds, lead, admits, now.steady)) {
        admits = has_owners ? admits : hr_unavailable_decide(holds, lead, admits, now);
        tell(holds, lead, admits ? HR_COORDINATOR_ALLOWED : HR_COORDINATOR_DENIED, now);
    }
}

static void conclude(struct hr_holds *holds, struct hr_coordinator *lead, struct hr_now now)
{
    enum hr_code code = HR_CODE_UNAVAILABLE;
    bool is_booked = is_denial_booked(lead);
    if (!is_booked && has_result(lead, HR_HELD_FAULT, &code)) {
        fail(holds, lead, code, "a node that owns one of its counters could not carry the request out", now);
        return;
    }
    bool is_held_up = has_result(lead, HR_HELD_RETRY, &code) || has_result(lead, HR_HELD_BUSY, &code);
    lead->was_held_up |= is_held_up;
    lead->awaits_store = is_held_up ? code == HR_CODE_UNAVAILABLE : lead->awaits_store;
    bool has_moved = has_result(lead, HR_HELD_MOVED, &code);
    if ((is_held_up || has_moved) && retry(holds, lead, now)) {
        return;
    }
    if (is_held_up && !is_booked) {
        give_up(holds, lead, now);
        return;
    }
    do_without_moved(lead);
    if (hr_hold_verb_adjusts(lead->request.verb)) {
        tell(holds, lead, HR_COORDINATOR_ADJUSTED, now);
    } else {
        conclude_check(holds, lead, now);
    }
}

/* --- asking --- */

static uint32_t owner_index(struct hr_coordinator *lead, uint64_t member)
{
    for (uint32_t i = 0; i < lead->owner_count; i++) {
        if (lead->owners[i].member == member) {
            return i;
        }
    }
    if (lead->owner_count == HR_HOLD_OWNERS_MAX) {
        return HR_NO_ENTRY;
    }
    lead->owners[lead->owner_count] = (struct hr_coordinator_owner){.member = member};
    return lead->owner_count++;
}

enum split { SPLIT_DONE, SPLIT_MOVING, SPLIT_TOO_MANY };

/* Finds out who owns which of the touched counters. */
static enum split split_by_owner(struct hr_holds *holds, struct hr_coordinator *lead, hr_ns now)
{
    for (uint32_t i = 0; i < lead->counter_count; i++) {
        struct hr_coordinator_counter *counter = &lead->counters[i];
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
                       (place.kind == HR_PLACE_AT && !hr_place_is_at_node_of(&place, lead->request.unanswered.member) &&
                        place.member != 0);
        if (!can_ask) {
            continue;
        }
        uint32_t owner = owner_index(lead, place.kind == HR_PLACE_HERE ? hr_holds_self(holds) : place.member);
        if (owner == HR_NO_ENTRY) {
            return SPLIT_TOO_MANY;
        }
        counter->owner = counter->asked = (uint8_t)owner;
    }
    return SPLIT_DONE;
}

/* Writes into holds->wire what is asked of one owner. */
static void fill_hold(struct hr_holds *holds, const struct hr_coordinator *lead, uint32_t owner, hr_ns now)
{
    struct hr_wire_hold *hold = &holds->wire;
    hr_ns left = lead->request.deadline > now ? lead->request.deadline - now : 0;
    hold->serial = lead->serial;
    hold->priority = lead->priority;
    hold->left_us = (uint32_t)(left / HR_NS_PER_US);
    hold->verb = lead->request.verb == HR_HOLD_TAKE && !lead->owners[owner].takes ? HR_HOLD_DENIED : lead->request.verb;
    hold->detail = lead->request.detail || lead->request.wants_values;
    hold->cost = lead->request.cost;
    hold->age_ms = lead->request.age_ms;
    hold->status = lead->request.status;
    hold->counter_count = 0;
    for (uint32_t i = 0; i < lead->counter_count; i++) {
        const struct hr_touch *touch = &lead->counters[i].touch;
        if (lead->counters[i].owner == owner) {
            hold->counters[hold->counter_count++] = hr_touch_counter(touch);
        }
    }
}

static void post_hold(struct hr_holds *holds, const struct hr_coordinator *lead, uint32_t owner, hr_ns now)
{
    struct hr_le_writer out = hr_le_writer_of(holds->letter, sizeof(holds->letter));
    fill_hold(holds, lead, owner, now);
    for (uint32_t i = 0; hr_holds_has_old_member(holds) && i < holds->wire.counter_count; i++) {
        holds->wire.counters[i].terms = (struct hr_terms){0}; /* it could not read them */
    }
    hr_wire_put_hold(&out, &holds->wire);
    hr_holds_post(holds, lead->owners[owner].member, HR_PEER_MESSAGE_HOLD, &out);
}

static void post_again(struct hr_holds *holds, struct hr_coordinator *lead, hr_ns now)
{
    hr_ns backoff_ns = (now - lead->asked_at) / 4; /* a long deadline must not flood a busy owner */
    lead->resend_at = now + (backoff_ns > RESEND_NS ? backoff_ns : RESEND_NS);
    for (uint32_t i = 0; i < lead->owner_count; i++) {
        struct hr_coordinator_owner *owner = &lead->owners[i];
        if (owner->is_asked && !owner->has_answered && owner->member != hr_holds_self(holds)) {
            owner->is_asked_again = true;
            post_hold(holds, lead, i, now);
        }
    }
}

/* Asks those owners that were not asked yet. False: there are none. */
static bool ask_others(struct hr_holds *holds, struct hr_coordinator *lead, hr_ns now)
{
    bool any = false, takes = lead->request.verb == HR_HOLD_TAKE && !is_denied(lead);
    for (uint32_t i = 0; i < lead->owner_count; i++) {
        struct hr_coordinator_owner *owner = &lead->owners[i];
        if (!owner->is_asked) {
            any = owner->is_asked = true;
            owner->takes = takes;
            post_hold(holds, lead, i, now);
        }
    }
    lead->asked_at = now;
    lead->resend_at = now + RESEND_NS;
    hr_holds_wake_by(holds, lead->resend_at);
    return any;
}

/* Does an answer that has come make it useless to ask the others? */
static bool is_hindered(const struct hr_coordinator *lead)
{
    bool is = false;
    for (uint32_t i = 0; i < lead->owner_count; i++) {
        enum hr_held_result result = lead->owners[i].result;
        bool hinders =
            result == HR_HELD_RETRY || result == HR_HELD_BUSY || result == HR_HELD_MOVED || result == HR_HELD_FAULT;
        is |= lead->owners[i].has_answered && hinders;
    }
    return is;
}

/* Goes on when all that were asked have answered, or are done without. */
static void go_on(struct hr_holds *holds, struct hr_coordinator *lead, struct hr_now now)
{
    for (uint32_t i = 0; i < lead->owner_count; i++) {
        const struct hr_coordinator_owner *owner = &lead->owners[i];
        if (owner->is_asked && !owner->has_answered && !owner->is_silent) {
            return;
        }
    }
    if (is_hindered(lead) || !ask_others(holds, lead, now.steady)) {
        conclude(holds, lead, now);
    }
}

/* This node's own counters come first, for they may deny. */
static void ask(struct hr_holds *holds, struct hr_coordinator *lead, struct hr_now now)
{
    lead->state = HR_COORDINATOR_ASKING;
    hr_holds_wake_by(holds, lead->request.deadline);
    for (uint32_t i = 0; i < lead->owner_count; i++) {
        struct hr_coordinator_owner *owner = &lead->owners[i];
        if (owner->member == hr_holds_self(holds)) {
            owner->is_asked = true;
            owner->takes = lead->request.verb == HR_HOLD_TAKE && !lead->is_denied;
            fill_hold(holds, lead, i, now.steady);
            hr_owner_hold(holds, owner->member, now);
            return;
        }
    }
    go_on(holds, lead, now);
}

static void begin(struct hr_holds *holds, struct hr_coordinator *lead, struct hr_now now)
{
    if (!is_up_to_date(holds, lead)) {
        if (lead->is_changed || lead->is_denied) { /* by the limits before: nothing is done twice */
            tell(holds, lead, lead->is_denied ? HR_COORDINATOR_DENIED : HR_COORDINATOR_ADJUSTED, now);
            return;
        }
        if (!look_up(holds, lead)) {
            fail(holds, lead, HR_CODE_RESOURCE_EXHAUSTED, "the request touches more limits than one request may", now);
            return;
        }
        if (holds->touches.count == 0) { /* a rule may decide it now */
            tell(holds, lead, HR_COORDINATOR_MOVING, now);
            return;
        }
        note_touches(holds, lead, &holds->touches);
    }
    hr_coordinator_use_blocks(holds, lead, now.steady);
    switch (split_by_owner(holds, lead, now.steady)) {
    case SPLIT_MOVING:
        lead->owner_count = 0;
        lead->resume_at = now.steady + MOVING_AGAIN_NS;
        hr_holds_wake_by(holds, lead->resume_at);
        if (now.steady >= lead->request.deadline) {
            tell(holds, lead, lead->is_denied ? HR_COORDINATOR_DENIED : HR_COORDINATOR_MOVING, now);
        }
        return;
    case SPLIT_TOO_MANY:
        lead->owner_count = 0;
        fail(holds, lead, HR_CODE_RESOURCE_EXHAUSTED, "the request touches counters of too many nodes", now);
        return;
    case SPLIT_DONE:
        ask(holds, lead, now);
        return;
    }
}

enum hr_err hr_holds_lead(struct hr_holds *holds, const struct hr_coordinator_request *request, struct hr_now now)
{
    struct hr_coordinator *lead = new_lead(holds);
    if (lead == NULL) {
        return HR_E_FULL;
    }
    lead->request = *request;
    lead->began_at = now.steady;
    lead->priority = ++holds->clock;
    holds->counts.led++;
    note_touches(holds, lead, request->touches);
    begin(holds, lead, now);
    hr_owner_try_due(holds, now);
    return HR_OK;
}

/* --- answers --- */

/* The rows come in the order in which the owner's counters were asked for. */
static void note_rows(struct hr_coordinator *lead, uint32_t owner, const struct hr_wire_held *held)
{
    uint32_t row = 0;
    for (uint32_t i = 0; i < lead->counter_count; i++) {
        struct hr_coordinator_counter *counter = &lead->counters[i];
        if (counter->owner == owner && row < held->row_count) {
            counter->row = held->rows[row++];
            counter->has_row = true;
        }
    }
}

static struct hr_coordinator_owner *find_owner(struct hr_coordinator *lead, uint64_t member)
{
    for (uint32_t i = 0; lead != NULL && i < lead->owner_count; i++) {
        if (lead->owners[i].member == member) {
            return &lead->owners[i];
        }
    }
    return NULL;
}

void hr_coordinator_held(struct hr_holds *holds, uint64_t from, const struct hr_wire_held *held, struct hr_now now)
{
    struct hr_coordinator *lead = find_asking(holds, held->serial);
    struct hr_coordinator_owner *owner = find_owner(lead, from);
    if (owner == NULL && held->result == HR_HELD_YES && from != hr_holds_self(holds)) {
        tell_late(holds, from, held->serial); /* nobody waits for it any more */
    }
    if (owner == NULL || owner->has_answered || lead->is_falling_back) {
        return;
    }
    owner->has_answered = true;
    owner->result = held->result;
    owner->code = held->code;
    lead->delay_ms = held->delay_ms > lead->delay_ms ? held->delay_ms : lead->delay_ms;
    note_rows(lead, (uint32_t)(owner - lead->owners), held);
    go_on(holds, lead, now);
}

void hr_coordinator_standby_held(struct hr_holds *holds, uint64_t from, const struct hr_wire_held *held,
                                 struct hr_now now)
{
    struct hr_coordinator *lead = find_asking(holds, hr_unavailable_coordinator_serial(held->serial));
    if (lead != NULL && lead->is_falling_back && !hr_unavailable_note_answer(lead, from, held)) {
        conclude(holds, lead, now);
    }
}

/* --- time --- */

/* Others are asked when this node's own part is done, which may have waited for the store. Not so an adjustment,
 * of which nothing is to be done twice. */
static bool were_asked_late(const struct hr_coordinator *lead)
{
    return !hr_hold_verb_adjusts(lead->request.verb) &&
           lead->asked_at - lead->began_at > (lead->request.deadline - lead->began_at) / LATE_PARTS;
}

static void tend_asking(struct hr_holds *holds, struct hr_coordinator *lead, struct hr_now now)
{
    if (lead->is_falling_back) {
        if (now.steady >= lead->resend_at && !hr_unavailable_ask_again(holds, lead, now.steady)) {
            conclude(holds, lead, now);
        }
        return;
    }
    if (now.steady < lead->request.deadline) {
        if (now.steady >= lead->resend_at) {
            post_again(holds, lead, now.steady);
        }
        return;
    }
    if ((lead->was_held_up || were_asked_late(lead)) &&
        !is_denial_booked(lead)) { /* who does not answer may still be waiting */
        give_up(holds, lead, now);
        return;
    }
    for (uint32_t i = 0; i < lead->owner_count; i++) {
        if (!lead->owners[i].has_answered) {
            do_without(lead, i);
        }
    }
    conclude(holds, lead, now);
}

static hr_ns next_at(const struct hr_coordinator *lead)
{
    switch (lead->state) {
    case HR_COORDINATOR_PAUSED:
        return lead->resume_at;
    case HR_COORDINATOR_ASKING:
        return lead->is_falling_back || lead->resend_at < lead->request.deadline ? lead->resend_at
                                                                                 : lead->request.deadline;
    case HR_COORDINATOR_TOLD:
    case HR_COORDINATOR_FREE:
        break;
    }
    return INT64_MAX;
}

void hr_coordinator_tick(struct hr_holds *holds, struct hr_now now)
{
    for (uint32_t i = holds->active_leads.count; i-- > 0;) { /* none goes meanwhile */
        struct hr_coordinator *lead = &holds->leads[holds->active_leads.indices[i]];
        if (lead->state == HR_COORDINATOR_PAUSED && now.steady >= lead->resume_at) {
            begin(holds, lead, now);
        } else if (lead->state == HR_COORDINATOR_ASKING) {
            tend_asking(holds, lead, now);
        }
        hr_holds_wake_by(holds, next_at(lead));
    }
}

/* --- the decision --- */

static const struct hr_coordinator_counter *find_counter(const struct hr_coordinator *lead, struct hr_id128 id)
{
    for (uint32_t i = 0; i < lead->counter_count; i++) {
        if (lead->counters[i].has_row && hr_id128_equal(lead->counters[i].touch.counter, id)) {
            return &lead->counters[i];
        }
    }
    return NULL;
}

/* The caller sees what stands: after the decision if it was admitted, and before it if nothing was taken. */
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
        .remaining = remaining < most ? remaining : most, /* the limit may have been another when the owner looked */
        .retry_after_ms = held->retry_after_ms,
        .reset_after_ms = is_charged ? held->reset_after_ms : held->reset_before_ms,
        .lease = held->lease,
    };
}

/* A limit that has come since, or that had no say when its owner looked and has one now. */
static bool had_no_say(const struct hr_touch *touch, const struct hr_coordinator_counter *counter, bool is_taken)
{
    return counter == NULL ||
           (is_taken && !counter->row.allowed && hr_terms_mode(&touch->terms, touch->limit) == HR_ENFORCE);
}

/* False: what denied the request is not there any more, or has no say now. Nothing was taken. */
static bool fill_decision(struct hr_holds *holds, const struct hr_coordinator *lead, struct hr_now now)
{
    struct hr_decision *decision = &holds->after;
    bool is_taken = lead->outcome == HR_COORDINATOR_ALLOWED;
    if (lead->is_denied_by_rule) {
        hr_decision_by_rule(decision, holds->touches.required_by, false, HR_FALLBACK_RETRY_MS);
        return holds->touches.required_by.bytes > 0;
    }
    decision->row_count = 0;
    for (uint32_t i = 0; i < holds->touches.count; i++) {
        const struct hr_touch *touch = &holds->touches.at[i];
        const struct hr_coordinator_counter *counter = find_counter(lead, touch->counter);
        if (had_no_say(touch, counter, is_taken)) {
            continue;
        }
        struct hr_row *row = &decision->rows[decision->row_count++];
        fill_row(touch, &counter->row, is_taken, row);
        if (lead->request.windows) {
            row->window_ms = hr_rule_window_ms(hr_terms_rule(&touch->terms, touch->limit), now.wall);
        }
    }
    hr_decision_reduce(decision, lead->delay_ms);
    return decision->allowed == is_taken;
}

static void count_done(struct hr_holds *holds, const struct hr_coordinator *lead)
{
    holds->counts.admitted += lead->outcome == HR_COORDINATOR_ALLOWED;
    holds->counts.denied += lead->outcome == HR_COORDINATOR_DENIED;
    holds->counts.faults += lead->outcome == HR_COORDINATOR_FAULT;
    holds->counts.degraded += lead->is_degraded;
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
    struct hr_coordinator *lead = &holds->leads[holds->queue_head - 1];
    holds->queue_head = lead->next;
    holds->queue_tail = holds->queue_head == 0 ? 0 : holds->queue_tail;
    bool is_moving = lead->outcome == HR_COORDINATOR_MOVING;
    bool is_decided = lead->outcome == HR_COORDINATOR_ALLOWED || lead->outcome == HR_COORDINATOR_DENIED;
    bool is_fault = lead->outcome == HR_COORDINATOR_FAULT || (is_decided && !look_up(holds, lead));
    *ret_done = (struct hr_coordinator_done){
        .job = lead->request.job,
        .verb = lead->request.verb,
        .has_id = lead->request.has_id,
        .params = lead->request.params,
        .is_moving = is_moving,
        .is_fault = is_fault,
        .code = lead->outcome == HR_COORDINATOR_FAULT ? lead->code : HR_CODE_INTERNAL,
        .words =
            lead->outcome == HR_COORDINATOR_FAULT ? lead->words : "the limits changed while the request was decided",
        .degraded = lead->is_degraded,
        .refunded = lead->is_changed,
        .detail = lead->request.detail,
        .has_values = lead->request.detail || lead->request.wants_values,
        .first_counter = lead->counter_count > 0 ? lead->counters[0].touch.counter : (struct hr_id128){0, 0},
        .decision = &holds->after,
    };
    if (is_decided && !is_fault) {
        /* Where the limits have changed, it may be led again by those of now. */
        ret_done->is_moving = !fill_decision(holds, lead, now) && !is_up_to_date(holds, lead);
    }
    if (is_moving || !ret_done->is_moving) {
        count_done(holds, lead);
    }
    free_lead(holds, lead);
    return true;
}
