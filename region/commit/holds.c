#include "region/commit/holds.h"

#include "base/defect.h"
#include "gossip/message/protocol_level.h"
#include "region/commit/adjustment.h"
#include "region/commit/holds_state.h"

/* A hold waits for at most this fraction of the time left, so that its answer reaches the coordinator in time. */
#define WAIT_PARTS 2

/* Retry interval of a hold that waits for a partition or for the store. */
#define AGAIN_NS HR_NS_PER_MS

/* A request waits this long for older ones before it aborts. Most are finished by then, unless there is a deadlock. */
#define YIELD_NS HR_NS_PER_MS

/* The longest wait for a moving partition. It is short because the move waits for the request's other holds. */
#define MOVING_NS_MAX (2 * HR_NS_PER_MS)

/* The coordinator id of a hold that hr_holds_take opened. */
#define NO_COORDINATOR 0

#define ASK_AGAIN_NS (50 * HR_NS_PER_MS)

/* --- memory --- */

static struct hr_late_charges *init_late_charges(const struct hr_holds_config *config, struct hr_bump *bump)
{
    const struct hr_late_charges_config late_charges = {
        .entries_max = config->late_charges_max > config->holds_max ? config->late_charges_max : config->holds_max,
        .calls_max = config->is_one_process ? 1 : 32 * config->holds_max,
        .self = config->self,
        .first_serial = config->first_serial,
        .limiter = config->limiter,
        .members = config->members,
        .places = config->places,
        .outbox = config->outbox,
    };
    return hr_late_charges_init(&late_charges, bump);
}

struct hr_holds *hr_holds_init(const struct hr_holds_config *config, struct hr_bump *bump)
{
    struct hr_holds parts = {.config = *config, .clock = 1, .wake_at = INT64_MAX};
    struct hr_holds *holds = hr_bump_take(bump, 1, sizeof(*holds), 64);
    hr_buffer_pool_init(&parts.buffers, 2 * config->holds_max, bump);
    hr_undo_log_init(&parts.undo_log, 4 * config->holds_max + 2 * HR_TOUCHED_MAX, bump);
    uint32_t bucket_count = 64;
    while (bucket_count < config->holds_max) {
        bucket_count *= 2;
    }
    hr_recent_init(&parts.finished, 2 * bucket_count, bump);
    hr_recent_init(&parts.tallied, 2 * bucket_count, bump);
    hr_recent_init(&parts.aborted, 4 * bucket_count, bump);
    parts.holds = hr_bump_take(bump, config->holds_max, sizeof(struct hr_hold), 64);
    parts.bucket_mask = bucket_count - 1;
    parts.buckets = hr_bump_take(bump, bucket_count, sizeof(uint32_t), 64);
    parts.active_holds.indices = hr_bump_take(bump, config->holds_max, sizeof(uint32_t), 64);
    parts.due = hr_bump_take(bump, config->holds_max, sizeof(uint32_t), 64);
    parts.coordinators = hr_bump_take(bump, config->coordinators_max, sizeof(struct hr_coordinator), 64);
    parts.active_coordinators.indices = hr_bump_take(bump, config->coordinators_max, sizeof(uint32_t), 64);
    parts.late_charges = init_late_charges(config, bump);
    hr_standby_grants_init(&parts.grants, config->is_one_process ? 1 : 4 * config->holds_max, bump);
    parts.hold_free = parts.coordinator_free = HR_NO_ENTRY;
    if (holds != NULL) {
        *holds = parts;
    }
    return holds;
}

/* Buckets and chains contain hold numbers (index + 1). */
static uint32_t *bucket_of(const struct hr_holds *holds, struct hr_hold_key key)
{
    return &holds->buckets[hr_plain_hash(&key, sizeof(key), 0) & holds->bucket_mask];
}

static struct hr_hold *new_hold(struct hr_holds *holds, struct hr_hold_key key)
{
    uint32_t index = holds->hold_free;
    if (index != HR_NO_ENTRY) {
        holds->hold_free = holds->holds[index].next;
    } else if (holds->hold_fresh < holds->config.holds_max) {
        index = holds->hold_fresh++;
    } else {
        return NULL;
    }
    struct hr_hold *hold = &holds->holds[index];
    uint32_t *bucket = bucket_of(holds, key);
    *hold = (struct hr_hold){.state = HR_HOLD_WAITING, .key = key, .chain = *bucket};
    *bucket = index + 1;
    hr_active_add(&holds->active_holds, index, &hold->place);
    holds->waiting_count++;
    return hold;
}

static void free_hold(struct hr_holds *holds, struct hr_hold *hold)
{
    hr_hold_stop_waiting(holds, hold);
    struct hr_active *active = &holds->active_holds;
    uint32_t last = active->indices[--active->count];
    active->indices[hold->place] = last;
    holds->holds[last].place = hold->place;
    uint32_t *link = bucket_of(holds, hold->key);
    while (*link != (uint32_t)(hold - holds->holds) + 1) {
        link = &holds->holds[*link - 1].chain;
    }
    *link = hold->chain;
    hr_buffer_free(&holds->buffers, &hold->body);
    hr_buffer_free(&holds->buffers, &hold->held);
    holds->waiting_count -= hold->state == HR_HOLD_WAITING;
    hold->state = HR_HOLD_FREE;
    hold->next = holds->hold_free;
    holds->hold_free = (uint32_t)(hold - holds->holds);
}

static struct hr_hold *find_hold(struct hr_holds *holds, struct hr_hold_key key)
{
    uint32_t number = *bucket_of(holds, key);
    while (number != 0) {
        struct hr_hold *hold = &holds->holds[number - 1];
        if (hold->key.serial == key.serial && hold->key.coordinator == key.coordinator) {
            return hold;
        }
        number = hold->chain;
    }
    return NULL;
}

/* --- messages --- */

uint32_t hr_holds_region_level(struct hr_holds *holds)
{
    const struct hr_members *members = holds->config.members;
    if (holds->config.is_one_process) {
        return HR_PROTOCOL_LEVEL;
    }
    if (holds->view != members->view + 1) {
        holds->view = members->view + 1;
        holds->region_level = hr_region_level(members);
    }
    return holds->region_level;
}

bool hr_holds_has_old_member(struct hr_holds *holds)
{
    return hr_holds_region_level(holds) == 0;
}

void hr_holds_post(struct hr_holds *holds, uint64_t to, enum hr_peer_message_kind kind, const struct hr_le_writer *body)
{
    hr_outbox_send(holds->config.outbox, kind, to, (struct hr_span){(const char *)body->at, body->used});
}

void hr_holds_post_outcome(struct hr_holds *holds, uint64_t to, const struct hr_wire_outcome *outcome)
{
    uint8_t bytes[HR_OUTCOME_BYTES];
    struct hr_le_writer out = hr_le_writer_of(bytes, sizeof(bytes));
    hr_wire_put_outcome(&out, outcome);
    hr_holds_post(holds, to, HR_PEER_MESSAGE_OUTCOME, &out);
}

bool hr_holds_of_partition(const struct hr_holds *holds, uint32_t partition)
{
    for (uint32_t i = 0; i < holds->active_holds.count; i++) {
        const struct hr_hold *hold = &holds->holds[holds->active_holds.indices[i]];
        for (uint32_t number = hold->taken; number != 0; number = holds->undo_log.all[number].next) {
            if (hr_place_partition(holds->undo_log.all[number].taken.counter) == partition) {
                return true;
            }
        }
    }
    return false;
}

/* --- HOLD --- */

/* Delivers holds->held to the coordinator. Returns the message's body, which is empty for a local coordinator. */
static struct hr_span send_held(struct hr_holds *holds, struct hr_hold_key key, struct hr_now now)
{
    struct hr_le_writer out = hr_le_writer_of(holds->message, sizeof(holds->message));
    holds->held.serial = key.serial;
    if (key.coordinator == hr_holds_self(holds)) {
        hr_coordinator_held(holds, key.coordinator, &holds->held, now);
        return HR_SPAN("");
    }
    for (uint32_t i = 0; hr_holds_has_old_member(holds) && i < holds->held.row_count; i++) {
        struct hr_held_row *row = &holds->held.rows[i];
        row->is_shared = row->warning = row->has_capacity = false;
        row->reason = HR_REASON_NONE;
        row->earned = 0;
    }
    hr_wire_put_held(&out, &holds->held);
    hr_holds_post(holds, key.coordinator, HR_PEER_MESSAGE_HELD, &out);
    return (struct hr_span){(const char *)out.at, out.used};
}

/* Answers the coordinator. An open hold keeps its answer for resending; any other hold is freed. A local coordinator
 * may finish the hold during this call, so the caller must not use it afterwards. */
static void answer(struct hr_holds *holds, struct hr_hold *hold, struct hr_now now)
{
    struct hr_hold_key key = hold->key;
    if (hold->state != HR_HOLD_OPEN) {
        free_hold(holds, hold);
        (void)send_held(holds, key, now);
    } else if (key.coordinator == hr_holds_self(holds)) {
        (void)send_held(holds, key, now);
    } else {
        (void)hr_buffer_store(&holds->buffers, send_held(holds, key, now),
                              &hold->held); /* without room it is not resent */
    }
}

/* Starts an answer without rows. The row array is large, so it is not cleared. */
static void begin_held(struct hr_holds *holds, enum hr_held_result result, enum hr_code code)
{
    holds->held.result = result;
    holds->held.code = code;
    holds->held.delay_ms = 0;
    holds->held.row_count = 0;
}

/* This and the following functions return true if the hold was answered, and false if it has to wait. */
static bool answer_plainly(struct hr_holds *holds, struct hr_hold *hold, enum hr_held_result result, enum hr_code code,
                           struct hr_now now)
{
    begin_held(holds, result, code);
    answer(holds, hold, now);
    return true;
}

static void fill_row(const struct hr_row *before, const struct hr_row *after, bool has_numbers, struct hr_held_row *row)
{
    *row = (struct hr_held_row){
        .allowed = before->allowed,
        .retry_after_ms = after->retry_after_ms, /* count_denied lengthens it */
        .has_lease = after->has_lease,
        .wants_share = before->wants_share,
        .warning = before->warning,
        .reason = before->reason,
        .has_capacity = before->has_capacity,
        .capacity = before->has_capacity ? before->capacity : 0,
    };
    if (after->has_lease) {
        row->lease = after->lease;
    }
    if (has_numbers) {
        row->remaining_before = before->remaining;
        row->reset_before_ms = before->reset_after_ms;
        row->remaining_after = after->remaining;
        row->reset_after_ms = after->reset_after_ms;
        row->is_shared = after->is_shared;
        row->elsewhere = after->elsewhere;
        row->earned = after->capacity > before->capacity ? after->capacity - before->capacity : 0;
    }
}

/* Answers with each counter's numbers before and after the charge. */
static bool answer_rows(struct hr_holds *holds, struct hr_hold *hold, enum hr_held_result result,
                        const struct hr_decision *after, struct hr_now now)
{
    const struct hr_decision *before = &holds->before;
    begin_held(holds, result, 0);
    holds->held.delay_ms = before->delay_ms;
    holds->held.row_count = before->row_count;
    for (uint32_t i = 0; i < before->row_count; i++) {
        fill_row(&before->rows[i], &after->rows[i], holds->wire.detail, &holds->held.rows[i]);
    }
    answer(holds, hold, now);
    return true;
}

static bool fail(struct hr_holds *holds, struct hr_hold *hold, enum hr_err err, struct hr_now now)
{
    switch ((int)err) {
    case HR_E_NOT_FOUND: /* the two nodes' limits differ for a moment */
        return answer_plainly(holds, hold, HR_HELD_MOVED, 0, now);
    case HR_E_PENDING: /* waits for the store or a recall; hr_holds_wake follows */
        return now.steady >= hold->wait_until && answer_plainly(holds, hold, HR_HELD_BUSY, HR_CODE_UNAVAILABLE, now);
    case HR_E_FULL:
    case HR_E_TOO_MANY:
        return answer_plainly(holds, hold, HR_HELD_FAULT, HR_CODE_RESOURCE_EXHAUSTED, now);
    default:
        return answer_plainly(holds, hold, HR_HELD_FAULT, HR_CODE_INTERNAL, now);
    }
}

/* Decides the counters of holds->wire, into holds->before. */
static enum hr_err decide(struct hr_holds *holds, struct hr_request *request, struct hr_now now, uint32_t *ret_taken)
{
    const struct hr_counters part = {holds->wire.counters, holds->wire.counter_count};
    return hr_limiter_take_part(holds->config.limiter, request, part, now, &holds->before, holds->took, ret_taken);
}

/* Answers a request that this or another participant denied. Decides it once more to book the denial: in the
 * statistics, as a strike, or by count_denied. */
static bool count_denial(struct hr_holds *holds, struct hr_hold *hold, struct hr_request *request, struct hr_now now)
{
    bool has_effect = false, may_switch = false; /* a denial also switches override and anchor day */
    bool any_denies = false;                     /* shadow limits included */
    for (uint32_t i = 0; i < holds->before.row_count; i++) {
        any_denies |= !holds->before.rows[i].allowed;
        has_effect |= hr_limit_counts_denial(holds->before.rows[i].limit);
        may_switch |= holds->before.rows[i].limit->override_count > 0 || holds->wire.counters[i].terms.anchor_day != 0;
    }
    enum hr_held_result result = holds->before.allowed ? HR_HELD_YES : HR_HELD_NO;
    uint8_t unused;
    bool is_tallied = any_denies && hr_recent_find(&holds->tallied, hold->key.coordinator, hold->key.serial, &unused);
    if (holds->wire.verb != HR_HOLD_PEEK && !hold->is_counted &&
        (has_effect || (!is_tallied && (may_switch || any_denies)))) {
        uint32_t none;
        request->peek = request->is_trial = false;
        request->is_denied = holds->wire.verb == HR_HOLD_DENIED;
        enum hr_err err = decide(holds, request, now, &none);
        if (err != HR_OK) {
            return fail(holds, hold, err, now);
        }
        if (has_effect) {
            hr_recent_add(&holds->finished, hold->key.coordinator, hold->key.serial, HR_COUNTED);
        } else if (any_denies) {
            hr_recent_add(&holds->tallied, hold->key.coordinator, hold->key.serial, 0);
        }
    }
    return answer_rows(holds, hold, result, &holds->before, now);
}

/* Handles a denial that other holds may have caused, by wait-die. */
static bool deny_or_wait(struct hr_holds *holds, struct hr_hold *hold, struct hr_request *request, struct hr_now now)
{
    uint32_t blocker = 0, none;
    if (request->brief) { /* `remaining` shows whether other holds matter */
        request->brief = false;
        enum hr_err err = decide(holds, request, now, &none);
        if (err != HR_OK) {
            return fail(holds, hold, err, now);
        }
    }
    enum hr_conflict conflict = hr_hold_conflict(holds, hold, &blocker);
    conflict = conflict == HR_CONFLICT_DIE && holds->wire.verb != HR_HOLD_TAKE
                   ? HR_CONFLICT_WAIT
                   /* it holds nothing, so it cannot deadlock */
                   : conflict;
    hr_ns until = conflict == HR_CONFLICT_DIE && hold->die_at < hold->wait_until ? hold->die_at : hold->wait_until;
    if (conflict != HR_CONFLICT_NONE && now.steady < until) {
        hr_hold_wait_for(holds, hold, blocker, until);
        return false;
    }
    if (conflict != HR_CONFLICT_NONE) {
        holds->counts.died++;
        return answer_plainly(holds, hold, conflict == HR_CONFLICT_DIE ? HR_HELD_RETRY : HR_HELD_BUSY, 0, now);
    }
    return count_denial(holds, hold, request, now);
}

static void open_hold(struct hr_holds *holds, struct hr_hold *hold, uint32_t taken_count, hr_ns now)
{
    for (uint32_t i = 0; i < taken_count; i++) {
        (void)hr_undo_log_add(&holds->undo_log, &holds->took[i], &hold->taken); /* the caller has checked for room */
    }
    hr_undo_log_index(&holds->undo_log, hold->taken, (uint32_t)(hold - holds->holds));
    hold->state = HR_HOLD_OPEN;
    holds->waiting_count--;
    /* A coordinator in this process cannot fall silent. */
    bool is_local = hold->key.coordinator == hr_holds_self(holds) || hold->key.coordinator == NO_COORDINATOR ||
                    holds->config.is_one_process;
    hold->ask_at = is_local ? INT64_MAX : now + HR_HOLD_QUERY_NS;
    hold->keep_at = is_local ? INT64_MAX : now + HR_HOLD_PRESUME_NS;
    hr_holds_wake_by(holds, hold->ask_at);
    hold->opened = ++holds->events;
    holds->open_count++;
    holds->counts.held++;
}

static bool take(struct hr_holds *holds, struct hr_hold *hold, struct hr_request *request, struct hr_now now)
{
    uint32_t taken_count;
    if (!hr_undo_log_has_room(&holds->undo_log, holds->wire.counter_count)) {
        return fail(holds, hold, HR_E_FULL, now);
    }
    request->peek = request->is_trial = false;
    request->serial = (*holds->config.request_serial)++;
    enum hr_err err =
        hr_limiter_take_part_again(holds->config.limiter, request, now, &holds->after, holds->took, &taken_count);
    if (err != HR_OK) {
        return fail(holds, hold, err, now);
    }
    open_hold(holds, hold, taken_count, now.steady);
    return answer_rows(holds, hold, HR_HELD_YES, &holds->after, now);
}

static bool adjust(struct hr_holds *holds, struct hr_hold *hold, struct hr_now now)
{
    enum hr_err err = hr_adjustment_carry_out(holds, hold->key.coordinator, now);
    if (err != HR_OK && err != HR_E_NOT_FOUND) {
        return fail(holds, hold, err, now);
    }
    enum hr_held_result result = err == HR_OK ? HR_HELD_CHANGED : HR_HELD_NOTHING;
    hr_recent_add(&holds->finished, hold->key.coordinator, hold->key.serial, (uint8_t)result);
    return answer_plainly(holds, hold, result, 0, now);
}

static enum hr_place_kind place_of_all(const struct hr_holds *holds, uint64_t coordinator, hr_ns now)
{
    enum hr_place_kind kind = HR_PLACE_HERE;
    for (uint32_t i = 0; i < holds->wire.counter_count; i++) {
        struct hr_place place = hr_place_of(&holds->config.places, holds->wire.counters[i].id, now);
        /* The coordinator has just handed the counter over, and this node has not learnt of it yet. */
        bool is_passed_on = hr_place_is_at_node_of(&place, coordinator);
        place.kind = is_passed_on ? HR_PLACE_MOVING : place.kind;
        kind = place.kind > kind ? place.kind : kind;
    }
    return kind;
}

/* Tries the HOLD in holds->wire. False: it has to wait, and was not answered. */
static bool try_hold(struct hr_holds *holds, struct hr_hold *hold, struct hr_now now)
{
    enum hr_place_kind kind = place_of_all(holds, hold->key.coordinator, now.steady);
    if (kind == HR_PLACE_MOVING && now.steady < hold->move_until) {
        return false;
    }
    if (kind != HR_PLACE_HERE) {
        return answer_plainly(holds, hold, HR_HELD_MOVED, 0, now);
    }
    uint32_t none;
    struct hr_request request = {.cost = holds->wire.cost,
                                 .peek = true,
                                 .is_trial = holds->wire.verb != HR_HOLD_PEEK,
                                 .brief = !holds->wire.detail};
    if (hr_hold_verb_adjusts(holds->wire.verb)) {
        return adjust(holds, hold, now);
    }
    enum hr_err err = decide(holds, &request, now, &none);
    if (err != HR_OK) {
        return fail(holds, hold, err, now);
    }
    if (!holds->before.allowed) {
        return deny_or_wait(holds, hold, &request, now);
    }
    if (hold->is_counted && holds->wire.verb == HR_HOLD_TAKE) { /* it fits now, but this attempt may be over */
        return answer_plainly(holds, hold, HR_HELD_RETRY, 0, now);
    }
    return holds->wire.verb == HR_HOLD_TAKE ? take(holds, hold, &request, now)
                                            : count_denial(holds, hold, &request, now);
}

/* Like try_hold, and schedules a retry if the hold has to wait. */
static bool try_or_wait(struct hr_holds *holds, struct hr_hold *hold, struct hr_now now)
{
    if (try_hold(holds, hold, now)) {
        return true;
    }
    if (hold->waits_for == 0) {
        hr_hold_wait(holds, hold, now.steady + AGAIN_NS);
    }
    return false;
}

static void try_again(struct hr_holds *holds, struct hr_hold *hold, struct hr_now now)
{
    if (hr_wire_get_hold(hr_buffer_bytes(&holds->buffers, hold->body), &holds->wire) == HR_OK) { /* cannot fail */
        (void)try_or_wait(holds, hold, now);
    }
}

static void post_again(struct hr_holds *holds, const struct hr_hold *hold)
{
    struct hr_span held = hr_buffer_bytes(&holds->buffers, hold->held);
    if (held.bytes > 0) {
        hr_outbox_send(holds->config.outbox, HR_PEER_MESSAGE_HELD, hold->key.coordinator, held);
    }
}

/* True for a resent HOLD, whose answer is resent if there is one. A booked denial returns false with *ret_is_counted
 * set: it is decided again but not booked again. */
static bool is_repeated(struct hr_holds *holds, struct hr_hold_key key, struct hr_now now, bool *ret_is_counted)
{
    uint8_t finished;
    const struct hr_hold *hold = find_hold(holds, key);
    if (hr_defect(HOLD_TWICE)) {
        return false;
    }
    if (hold != NULL) {
        post_again(holds, hold);
        return true;
    }
    if (!hr_recent_find(&holds->finished, key.coordinator, key.serial, &finished)) {
        return false;
    }
    if (finished == HR_COUNTED) {
        *ret_is_counted = true;
        return false;
    }
    if (finished != HR_FINISHED) {
        begin_held(holds, (enum hr_held_result)finished, 0);
        (void)send_held(holds, key, now);
    }
    return true;
}

static bool keep_body(struct hr_holds *holds, struct hr_hold *hold)
{
    struct hr_le_writer out = hr_le_writer_of(holds->message, sizeof(holds->message));
    hr_wire_put_hold(&out, &holds->wire);
    return hr_buffer_store(&holds->buffers, (struct hr_span){(const char *)out.at, out.used}, &hold->body);
}

void hr_participant_hold(struct hr_holds *holds, uint64_t coordinator, struct hr_now now)
{
    const struct hr_hold_key key = {coordinator, holds->wire.serial};
    bool is_counted = false;
    if (is_repeated(holds, key, now, &is_counted)) {
        return;
    }
    struct hr_hold *hold = new_hold(holds, key);
    if (hold == NULL) {
        begin_held(holds, HR_HELD_FAULT, HR_CODE_RESOURCE_EXHAUSTED);
        (void)send_held(holds, key, now);
        return;
    }
    hold->is_counted = is_counted;
    hold->priority = holds->wire.priority;
    hold->wait_until = now.steady + (hr_ns)holds->wire.left_us * HR_NS_PER_US / WAIT_PARTS;
    hold->move_until = now.steady + MOVING_NS_MAX;
    hold->die_at = now.steady + YIELD_NS;
    holds->clock = holds->clock > hold->priority ? holds->clock : hold->priority;
    if (!try_or_wait(holds, hold, now) && !keep_body(holds, hold)) {
        (void)answer_plainly(holds, hold, HR_HELD_FAULT, HR_CODE_RESOURCE_EXHAUSTED, now);
    }
}

/* --- OUTCOME --- */

/* Frees a finished hold, and makes its waiters due. */
static void close_hold(struct hr_holds *holds, struct hr_hold *hold, bool is_asked_again)
{
    if (is_asked_again) { /* rare; remembering every hold would cost more than the hold itself */
        hr_recent_add(&holds->finished, hold->key.coordinator, hold->key.serial, HR_FINISHED);
    }
    if (hold->state == HR_HOLD_OPEN) {
        hr_undo_log_unindex(&holds->undo_log, hold->taken);
        hr_undo_log_drop(&holds->undo_log, &hold->taken);
        holds->open_count--;
    }
    while (hold->waiters != 0) {
        hr_hold_make_due(holds, &holds->holds[hold->waiters - 1]);
    }
    free_hold(holds, hold);
}

static void give_back(struct hr_holds *holds, uint32_t chain, bool is_denied, struct hr_now now)
{
    for (uint32_t number = chain; number != 0; number = holds->undo_log.all[number].next) {
        const struct hr_taken *taken = &holds->undo_log.all[number].taken;
        if (is_denied && taken->counts_denied) {
            hr_limiter_keep_denied(holds->config.limiter, taken, now);
            continue;
        }
        hr_undo_log_give_back(&holds->undo_log, number, holds->config.limiter, now);
        holds->returns[taken->counter.lo % HR_RETURNS_COUNT] = ++holds->events;
    }
}

void hr_participant_finish(struct hr_holds *holds, uint64_t coordinator, const struct hr_wire_outcome *outcome,
                           struct hr_now now)
{
    uint8_t finished;
    const struct hr_hold_key key = {coordinator, outcome->serial};
    struct hr_hold *hold = find_hold(holds, key);
    if (hr_defect(OUTCOME_LOST)) {
        return;
    }
    if (hold != NULL) {
        if (outcome->verb != HR_OUTCOME_COMMIT || hr_defect(COMMIT_GIVES)) {
            give_back(holds, hold->taken, outcome->verb == HR_OUTCOME_DENIED, now);
        }
        close_hold(holds, hold, outcome->is_asked_again);
    } else if (outcome->verb != HR_OUTCOME_COMMIT &&
               !hr_recent_find(&holds->finished, key.coordinator, key.serial, &finished)) {
        /* The HOLD was answered without a charge, or is late. A late one must not charge any more. */
        hr_recent_add(&holds->finished, key.coordinator, key.serial, HR_FINISHED);
    }
}

static void receive_outcome(struct hr_holds *holds, uint64_t from, struct hr_span body, struct hr_now now)
{
    struct hr_wire_outcome outcome;
    if (hr_wire_get_outcome(body, &outcome) != HR_OK) {
        return;
    }
    if (outcome.verb == HR_OUTCOME_QUERY) {
        hr_coordinator_query(holds, from, outcome.serial);
    } else {
        hr_participant_finish(holds, from, &outcome, now);
    }
}

/* Queries a silent coordinator, and presumes a commit after HR_HOLD_PRESUME_NS. */
static void tick_open(struct hr_holds *holds, struct hr_hold *hold, hr_ns now)
{
    if (now < hold->ask_at) {
        return;
    }
    if (now >= hold->keep_at) {
        holds->counts.kept++;
        close_hold(holds, hold, true);
        return;
    }
    holds->counts.asked += !hold->has_asked;
    hold->has_asked = true;
    hold->ask_at = now + ASK_AGAIN_NS;
    const struct hr_wire_outcome ask = {.serial = hold->key.serial, .verb = HR_OUTCOME_QUERY};
    hr_holds_post_outcome(holds, hold->key.coordinator, &ask);
}

/* --- holds without a coordinator --- */

/* Its request never waits, so it gets the youngest priority, for which all others may wait. */
static uint32_t hold_without_coordinator(struct hr_holds *holds, uint32_t taken_count, hr_ns now)
{
    struct hr_hold *hold = new_hold(holds, (struct hr_hold_key){NO_COORDINATOR, holds->events + 1});
    hold->priority = UINT64_MAX;
    open_hold(holds, hold, taken_count, now);
    return (uint32_t)(hold - holds->holds) + 1;
}

uint32_t hr_holds_take(struct hr_holds *holds, struct hr_counters part, uint64_t cost, bool detail, struct hr_now now,
                       const struct hr_decision **ret_decision)
{
    uint32_t count;
    const struct hr_request request = {
        .cost = cost, .serial = (*holds->config.request_serial)++, .is_trial = true, .brief = !detail};
    if (holds->active_holds.count == holds->config.holds_max || !hr_undo_log_has_room(&holds->undo_log, part.count)) {
        return 0;
    }
    enum hr_err err =
        hr_limiter_take_part(holds->config.limiter, &request, part, now, &holds->after, holds->took, &count);
    *ret_decision = &holds->after;
    return err == HR_OK && holds->after.allowed ? hold_without_coordinator(holds, count, now.steady) : 0;
}

static void keep(struct hr_holds *holds, uint32_t chain)
{
    for (uint32_t number = chain; number != 0; number = holds->undo_log.all[number].next) {
        hr_limiter_keep(holds->config.limiter, &holds->undo_log.all[number].taken);
    }
}

void hr_holds_finish(struct hr_holds *holds, uint32_t number, bool keeps, struct hr_now now)
{
    struct hr_hold *hold = &holds->holds[number - 1];
    if (keeps) {
        keep(holds, hold->taken);
    } else {
        give_back(holds, hold->taken, false, now);
    }
    close_hold(holds, hold, false);
    hr_participant_try_due(holds, now);
}

/* --- events --- */

void hr_participant_try_due(struct hr_holds *holds, struct hr_now now)
{
    while (holds->due_count > 0) {
        struct hr_hold *hold = &holds->holds[holds->due[0]];
        hr_hold_stop_waiting(holds, hold);
        try_again(holds, hold, now);
    }
}

void hr_holds_receive(struct hr_holds *holds, uint64_t from, enum hr_peer_message_kind kind, struct hr_span body,
                      struct hr_now now)
{
    switch ((int)kind) {
    case HR_PEER_MESSAGE_HOLD:
        if (hr_wire_get_hold(body, &holds->wire) == HR_OK) {
            hr_participant_hold(holds, from, now);
        }
        break;
    case HR_PEER_MESSAGE_HELD:
        if (hr_wire_get_held(body, &holds->held) == HR_OK) {
            hr_coordinator_held(holds, from, &holds->held, now);
        }
        break;
    case HR_PEER_MESSAGE_OUTCOME:
        receive_outcome(holds, from, body, now);
        break;
    case HR_PEER_MESSAGE_STANDBY_HOLD:
        if (hr_wire_get_hold(body, &holds->wire) == HR_OK) {
            hr_standby_hold(holds, from, now);
        }
        break;
    case HR_PEER_MESSAGE_STANDBY_HELD:
        if (hr_wire_get_held(body, &holds->held) == HR_OK) {
            hr_coordinator_standby_held(holds, from, &holds->held, now);
        }
        break;
    case HR_PEER_MESSAGE_LATE_CHARGES:
        hr_late_charges_receive(holds->late_charges, from, body, now);
        break;
    default:
        return;
    }
    hr_participant_try_due(holds, now);
}

void hr_holds_wake(struct hr_holds *holds, struct hr_now now)
{
    for (uint32_t i = 0; holds->waiting_count > 0 && i < holds->active_holds.count; i++) {
        struct hr_hold *hold = &holds->holds[holds->active_holds.indices[i]];
        if (hold->state != HR_HOLD_WAITING) {
            continue;
        }
        if (hold->waits_for == 0 || now.steady >= hold->again_at) {
            hr_hold_make_due(holds, hold);
        } else {
            hr_holds_wake_by(holds, hold->again_at);
        }
    }
    hr_participant_try_due(holds, now);
}

void hr_holds_tick(struct hr_holds *holds, struct hr_now now)
{
    if (now.steady < holds->wake_at) {
        return;
    }
    holds->wake_at = INT64_MAX;
    for (uint32_t i = holds->active_holds.count; i-- > 0;) { /* backwards, so removal skips none */
        struct hr_hold *hold = &holds->holds[holds->active_holds.indices[i]];
        if (hold->state == HR_HOLD_OPEN) {
            tick_open(holds, hold, now.steady);
        }
        if (hold->state == HR_HOLD_OPEN) {
            hr_holds_wake_by(holds, hold->ask_at);
        }
    }
    hr_coordinator_tick(holds, now);
    hr_holds_wake(holds, now);
}

hr_ns hr_holds_deadline(const struct hr_holds *holds)
{
    return holds->active_holds.count + holds->active_coordinators.count == 0 ? INT64_MAX : holds->wake_at;
}

struct hr_late_charges *hr_holds_late_charges(const struct hr_holds *holds)
{
    return holds->late_charges;
}

struct hr_holds_counts hr_holds_counts(const struct hr_holds *holds)
{
    return holds->counts;
}

uint32_t hr_holds_open_count(const struct hr_holds *holds)
{
    return holds->open_count;
}
