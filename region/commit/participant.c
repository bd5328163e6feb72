#include "region/commit/participant.h"

#include "base/defect.h"
#include "base/feature_level.h"
#include "limiter/adjust/adjust.h"
#include "limiter/adjust/reading.h"
#include "limiter/decide/loan.h"
#include "limiter/fallback/fallback.h"
#include "limiter/fallback/late_charge.h"
#include "limiter/persist/save.h"
#include "region/commit/adjustment.h"
#include "region/commit/conflict.h"
#include "region/commit/deferred.h"
#include "rpc/api/params.h"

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

/* Values in `finished`, besides the hr_held_result of an adjustment or an undecided hold. */
#define FINISHED 0
#define COUNTED UINT8_MAX /* it was denied, and the denial is booked */

void hr_participant_init(struct hr_participant *participant, uint32_t holds_max, uint32_t hash_size,
                         struct hr_bump *bump)
{
    hr_hold_table_init(&participant->holds, holds_max, hash_size, bump);
    hr_undo_log_init(&participant->undo_log, 4 * holds_max + 2 * HR_TOUCHED_MAX, bump);
    hr_buffer_pool_init(&participant->buffers, 2 * holds_max, bump);
    hr_recent_init(&participant->finished, 2 * hash_size, bump);
    hr_recent_init(&participant->tallied, 2 * hash_size, bump);
}

static void free_hold(struct hr_participant *participant, struct hr_hold *hold)
{
    hr_buffer_free(&participant->buffers, &hold->body);
    hr_buffer_free(&participant->buffers, &hold->held);
    hr_hold_free(&participant->holds, hold);
}

/* --- answers --- */

static bool is_local(const struct hr_participant *participant, uint64_t coordinator)
{
    return coordinator == participant->context->config.self;
}

/* Sends participant->held to a remote coordinator. Returns the message's body; for a local coordinator it is empty. */
static struct hr_span send_held(struct hr_participant *participant, struct hr_hold_key key)
{
    participant->held.serial = key.serial;
    if (is_local(participant, key.coordinator)) {
        return HR_SPAN("");
    }
    return hr_commit_send_held(participant->context, key.coordinator, HR_PEER_MESSAGE_HELD, &participant->held);
}

static bool may_book_denial(const struct hr_participant *participant)
{
    const struct hr_wire_hold *wire = participant->wire;
    bool may = false;
    for (uint32_t i = 0; (wire->verb == HR_HOLD_TAKE || wire->verb == HR_HOLD_DENIED) && i < wire->counter_count; i++) {
        const struct hr_limit *limit =
            hr_limiter_limit_by_name(participant->context->config.limiter, wire->counters[i].name);
        may |= limit != NULL && hr_limit_counts_denial(limit);
    }
    return may;
}

/* After an answer that decides nothing, the coordinator begins another attempt. A resent HOLD may cross that answer.
 * It must not be decided then, because an abort cannot undo a booked denial. */
static void remember_undecided(struct hr_participant *participant, const struct hr_hold *hold)
{
    const struct hr_wire_held *held = &participant->held;
    if (held->result == HR_HELD_YES || held->result == HR_HELD_NO || hold->is_counted ||
        is_local(participant, hold->key.coordinator) || !may_book_denial(participant)) {
        return;
    }
    const bool has_met_hold = held->result == HR_HELD_BUSY && held->code != HR_CODE_UNAVAILABLE;
    hr_recent_add(&participant->finished, hold->key.coordinator, hold->key.serial,
                  (uint8_t)(has_met_hold ? HR_HELD_RETRY : held->result)); /* a repeated BUSY names the store */
}

/* An open hold keeps its answer for resending, if there is room. Any other hold is freed. */
static void answer(struct hr_participant *participant, struct hr_hold *hold)
{
    struct hr_span body = send_held(participant, hold->key);
    if (hold->state != HR_HOLD_OPEN) {
        remember_undecided(participant, hold);
        free_hold(participant, hold);
    } else if (body.bytes > 0) {
        hold->may_be_deferred = hr_deferred_is_allowed(participant->context, hold->key.coordinator, &participant->held);
        (void)hr_buffer_store(&participant->buffers, body, &hold->held);
    }
}

/* Starts an answer without rows. The row array is large, so it is not cleared. */
static void begin_held(struct hr_participant *participant, enum hr_held_result result, enum hr_code code)
{
    participant->held.result = result;
    participant->held.code = code;
    participant->held.delay_ms = 0;
    participant->held.row_count = 0;
}

/* This and the following functions return true if the hold was answered, and false if it has to wait. */
static bool answer_plainly(struct hr_participant *participant, struct hr_hold *hold, enum hr_held_result result,
                           enum hr_code code)
{
    /* An adjustment has no outcome that could undo it, so a resent HOLD must get the same answer. */
    if (hr_hold_verb_adjusts(participant->wire->verb) && participant->wire->verb != HR_HOLD_USAGE) {
        hr_assert(result != FINISHED);
        hr_recent_add(&participant->finished, hold->key.coordinator, hold->key.serial, (uint8_t)result);
    }
    begin_held(participant, result, code);
    answer(participant, hold);
    return true;
}

static void fill_row(const struct hr_row *before, const struct hr_row *after, bool has_numbers, struct hr_held_row *row)
{
    *row = (struct hr_held_row){
        .allowed = before->allowed,
        .retry_after_ms = after->retry_after_ms, /* count_denied lengthens it */
        .asks_loan = hr_row_asks_loan(before),
        .has_lease = after->has_lease,
        .wants_share = before->wants_share,
        .is_shared = after->is_shared,
        .warning = before->warning,
        .reached = before->reached,
        .is_inexact = before->is_inexact,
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
        row->more_before_ms = before->more_after_ms;
        row->more_after_ms = after->more_after_ms;
        if (!after->has_lease && after->denied_reset_ms != 0) { /* a denial keeps the charge, but not the rate */
            row->remaining_before = after->remaining;
            row->reset_before_ms = after->denied_reset_ms;
        }
        row->elsewhere = after->is_shared ? after->elsewhere : 0;
        row->earned = after->capacity > before->capacity ? after->capacity - before->capacity : 0;
    }
}

/* Answers with each counter's numbers before and after the charge. */
static bool answer_rows(struct hr_participant *participant, struct hr_hold *hold, enum hr_held_result result,
                        const struct hr_decision *after)
{
    const struct hr_decision *before = &participant->before;
    begin_held(participant, result, 0);
    participant->held.delay_ms = before->delay_ms;
    participant->held.row_count = before->row_count;
    for (uint32_t i = 0; i < before->row_count; i++) {
        struct hr_held_row *row = &participant->held.rows[i];
        fill_row(&before->rows[i], &after->rows[i], participant->wire->detail, row);
        if ((participant->wire->counters[i].terms.options & HR_TERM_LENDS) != 0) {
            row->lends = true;
            row->loan_wait_ms = before->rows[i].loan_wait_ms;
        }
    }
    answer(participant, hold);
    return true;
}

static bool fail(struct hr_participant *participant, struct hr_hold *hold, enum hr_err err, struct hr_now now)
{
    switch ((int)err) {
    case HR_E_NOT_FOUND: /* the two nodes' limits differ for a moment */
        return answer_plainly(participant, hold, HR_HELD_MOVED, 0);
    case HR_E_PENDING: /* waits for the store or a recall; hr_holds_wake follows */
        return now.steady >= hold->wait_until && answer_plainly(participant, hold, HR_HELD_BUSY, HR_CODE_UNAVAILABLE);
    case HR_E_FULL:
    case HR_E_TOO_MANY:
        return answer_plainly(participant, hold, HR_HELD_FAULT, HR_CODE_RESOURCE_EXHAUSTED);
    default:
        return answer_plainly(participant, hold, HR_HELD_FAULT, HR_CODE_INTERNAL);
    }
}

/* --- queries --- */

static void query(struct hr_participant *participant, struct hr_hold *hold)
{
    const struct hr_wire_outcome outcome = {.serial = hold->key.serial, .verb = HR_OUTCOME_QUERY};
    hold->may_be_deferred = false;
    hr_commit_send_outcome(participant->context, hold->key.coordinator, &outcome);
}

void hr_participant_query_deferred(struct hr_participant *participant, struct hr_hold *hold)
{
    if (hold->may_be_deferred && !hr_defect(DEFERRED_UNASKED)) {
        query(participant, hold);
    }
}

void hr_participant_query_blockers(struct hr_participant *participant, const struct hr_decision *denied)
{
    const struct hr_undo_log *log = &participant->undo_log;
    for (uint32_t i = 0; i < denied->row_count; i++) {
        uint32_t number = denied->rows[i].allowed ? 0 : hr_undo_log_of(log, denied->rows[i].counter);
        for (; number != 0; number = log->all[number].older) {
            hr_participant_query_deferred(participant, &participant->holds.all[log->all[number].owner]);
        }
    }
}

/* --- HOLD --- */

/* Decides the counters of participant->wire, into participant->before. */
static enum hr_err decide(struct hr_participant *participant, struct hr_request *request, struct hr_now now,
                          uint32_t *ret_taken)
{
    const struct hr_counters part = {participant->wire->counters, participant->wire->counter_count};
    return hr_limiter_take_part(participant->context->config.limiter, request, part, now, &participant->before,
                                participant->took, ret_taken);
}

/* Answers a request that this or another participant denied. Decides it once more to book the denial: in the
 * statistics, as a strike, or by count_denied. */
static bool count_denial(struct hr_participant *participant, struct hr_hold *hold, struct hr_request *request,
                         struct hr_now now)
{
    bool has_effect = false;
    bool may_switch = false; /* even a denied request moves a counter to its override, amount or anchor day */
    bool any_denies = false; /* shadow limits included */
    for (uint32_t i = 0; i < participant->before.row_count; i++) {
        any_denies |= !participant->before.rows[i].allowed;
        has_effect |= hr_limit_counts_denial(participant->before.rows[i].limit);
        may_switch |= participant->before.rows[i].limit->override_count > 0 ||
                      participant->before.rows[i].limit->amount_from.bytes > 0 ||
                      participant->wire->counters[i].terms.has_amount ||
                      participant->wire->counters[i].terms.anchor_day != 0;
    }
    enum hr_held_result result = participant->before.allowed ? HR_HELD_YES : HR_HELD_NO;
    uint8_t unused;
    bool is_tallied =
        any_denies && hr_recent_find(&participant->tallied, hold->key.coordinator, hold->key.serial, &unused);
    if (participant->wire->verb != HR_HOLD_PEEK && !hold->is_counted &&
        (has_effect || (!is_tallied && (may_switch || any_denies)))) {
        uint32_t none;
        request->peek = request->is_trial = false;
        request->is_denied = participant->wire->verb == HR_HOLD_DENIED;
        enum hr_err err = decide(participant, request, now, &none);
        if (err != HR_OK) {
            return fail(participant, hold, err, now);
        }
        if (has_effect) {
            hr_recent_add(&participant->finished, hold->key.coordinator, hold->key.serial, COUNTED);
        } else if (any_denies) {
            hr_recent_add(&participant->tallied, hold->key.coordinator, hold->key.serial, 0);
        }
    }
    return answer_rows(participant, hold, result, &participant->before);
}

static void retry_at(struct hr_participant *participant, struct hr_hold *hold, hr_ns at)
{
    hold->again_at = at;
    hr_commit_wake_by(participant->context, at);
}

static bool wait_or_die(struct hr_participant *participant, struct hr_hold *hold, enum hr_conflict conflict,
                        struct hr_hold *blocker, hr_ns now)
{
    hr_ns until = conflict == HR_CONFLICT_DIE && hold->die_at < hold->wait_until ? hold->die_at : hold->wait_until;
    if (now < until) {
        hr_participant_query_blockers(participant, &participant->before);
        hr_hold_wait_for(&participant->holds, hold, blocker);
        retry_at(participant, hold, until);
        participant->context->counts.waited++;
        return false;
    }
    participant->context->counts.died++;
    enum hr_held_result result = conflict == HR_CONFLICT_DIE ? HR_HELD_RETRY : HR_HELD_BUSY;
    return answer_rows(participant, hold, result, &participant->before);
}

/* Handles a denial that other holds may have caused. */
static bool deny_or_wait(struct hr_participant *participant, struct hr_hold *hold, struct hr_request *request,
                         struct hr_now now)
{
    uint32_t none;
    struct hr_hold *blocker = NULL;
    if (request->brief) { /* `remaining` shows whether other holds matter */
        request->brief = false;
        enum hr_err err = decide(participant, request, now, &none);
        if (err != HR_OK) {
            return fail(participant, hold, err, now);
        }
    }
    enum hr_conflict conflict = hr_conflict_of(participant, hold, &blocker);
    if (conflict == HR_CONFLICT_DIE && participant->wire->verb != HR_HOLD_TAKE) {
        conflict = HR_CONFLICT_WAIT; /* it holds nothing, so it cannot deadlock */
    }
    return conflict != HR_CONFLICT_NONE ? wait_or_die(participant, hold, conflict, blocker, now.steady)
                                        : count_denial(participant, hold, request, now);
}

static void open_hold(struct hr_participant *participant, struct hr_hold *hold, uint32_t taken_count, hr_ns now)
{
    hr_assert(hold->state == HR_HOLD_WAITING);
    hr_assert(hold->waits_for == 0 && hold->due_at == 0);
    for (uint32_t i = 0; i < taken_count; i++) {
        hr_undo_log_add(&participant->undo_log, &participant->took[i], &hold->taken);
    }
    hr_undo_log_index(&participant->undo_log, hold->taken, hr_hold_index(&participant->holds, hold));
    hold->state = HR_HOLD_OPEN;
    /* A coordinator in this process cannot fall silent. */
    bool is_sure = is_local(participant, hold->key.coordinator) || hold->key.coordinator == NO_COORDINATOR ||
                   participant->context->config.is_one_process;
    hold->ask_at = is_sure ? INT64_MAX : now + HR_HOLD_QUERY_NS;
    hold->opened_at = now;
    hr_commit_wake_by(participant->context, hold->ask_at);
    hold->opened = ++participant->events;
    participant->open_count++;
    participant->context->counts.held++;
}

static bool take(struct hr_participant *participant, struct hr_hold *hold, struct hr_request *request,
                 struct hr_now now)
{
    uint32_t taken_count;
    if (!hr_undo_log_has_room(&participant->undo_log, participant->wire->counter_count)) {
        return fail(participant, hold, HR_E_FULL, now);
    }
    request->peek = request->is_trial = false;
    request->has_waited = hold->has_waited;
    request->serial = (*participant->context->config.request_serial)++;
    const struct hr_counters part = {participant->wire->counters, participant->wire->counter_count};
    enum hr_err err = hr_limiter_take_part(participant->context->config.limiter, request, part, now,
                                           &participant->after, participant->took, &taken_count);
    if (err != HR_OK) {
        hold->has_waited = err == HR_E_PENDING;
        return fail(participant, hold, err, now);
    }
    open_hold(participant, hold, taken_count, now.steady);
    return answer_rows(participant, hold, HR_HELD_YES, &participant->after);
}

/* Takes a cost that fits, unless the request is delayed and has to queue first (holds.h). */
static bool take_in_turn(struct hr_participant *participant, struct hr_hold *hold, struct hr_request *request,
                         struct hr_now now)
{
    unsigned options = 0;
    for (uint32_t i = 0; i < participant->wire->counter_count; i++) {
        options |= participant->wire->counters[i].terms.options;
    }
    if ((options & (HR_TERM_WAITS | HR_TERM_QUEUED)) == HR_TERM_WAITS && participant->before.delay_ms > 0) {
        return answer_rows(participant, hold, HR_HELD_RETRY, &participant->before);
    }
    struct hr_hold *blocker = NULL;
    enum hr_conflict conflict = (options & HR_TERM_QUEUED) != 0 && !hr_defect(QUEUE_SHARED)
                                    ? hr_conflict_in_queue(participant, hold, &blocker)
                                    : HR_CONFLICT_NONE;
    return conflict != HR_CONFLICT_NONE ? wait_or_die(participant, hold, conflict, blocker, now.steady)
                                        : take(participant, hold, request, now);
}

/* Applies an adjustment (adjustment.h), which needs no outcome. */
static bool adjust(struct hr_participant *participant, struct hr_hold *hold, struct hr_now now)
{
    const struct hr_wire_hold *wire = participant->wire;
    const struct hr_request request = {.cost = wire->cost, .age_ms = wire->age_ms};
    const struct hr_counters part = {wire->counters, wire->counter_count};
    struct hr_adjustment adjustment = hr_method_adjustment(hr_hold_verb_method(wire->verb), wire->status);
    struct hr_decision *levels = &participant->before;
    levels->row_count = 0;
    if (wire->detail && hr_commit_region_level(participant->context) >= HR_LEVEL_WARN_LEVELS) {
        adjustment.ret_levels = levels;
    }
    enum hr_err err = hr_limiter_adjust_part(participant->context->config.limiter, &request, adjustment, part, now);
    if (err != HR_OK && err != HR_E_NOT_FOUND) {
        return fail(participant, hold, err, now);
    }
    hr_executed_note(hr_journal_executed(participant->context->journal),
                     (struct hr_id128){hold->key.coordinator, wire->serial}, HR_EXECUTED, now.steady);
    if (err == HR_OK && levels->row_count == part.count) { /* a charge has found a level of warn_at */
        hr_recent_add(&participant->finished, hold->key.coordinator, hold->key.serial, HR_HELD_CHANGED);
        return answer_rows(participant, hold, HR_HELD_CHANGED, levels);
    }
    return answer_plainly(participant, hold, err == HR_OK ? HR_HELD_CHANGED : HR_HELD_NOTHING, 0);
}

/* A reading changes nothing, so a resent HOLD is simply read again. */
static bool read_usage(struct hr_participant *participant, struct hr_hold *hold, struct hr_now now)
{
    const struct hr_counters part = {participant->wire->counters, participant->wire->counter_count};
    enum hr_err err = hr_limiter_read_part(participant->context->config.limiter, part, now, &participant->before);
    if (err != HR_OK) {
        return fail(participant, hold, err, now);
    }
    begin_held(participant, HR_HELD_NOTHING, 0);
    hr_adjustment_answer_usage(&participant->before, &participant->held);
    answer(participant, hold);
    return true;
}

static enum hr_place_kind place_of_all(const struct hr_participant *participant, uint64_t coordinator, hr_ns now)
{
    enum hr_place_kind kind = HR_PLACE_HERE;
    for (uint32_t i = 0; i < participant->wire->counter_count; i++) {
        struct hr_place place =
            hr_place_of(&participant->context->config.places, participant->wire->counters[i].id, now);
        /* The coordinator has just handed the counter over, and this node has not learnt of it yet. */
        bool is_passed_on = hr_place_is_at_node_of(&place, coordinator);
        if (is_passed_on) {
            place.kind = HR_PLACE_MOVING;
        }
        kind = hr_max(place.kind, kind);
    }
    return kind;
}

/* Tries the HOLD in participant->wire. False: it has to wait, and was not answered. */
static bool try_hold(struct hr_participant *participant, struct hr_hold *hold, struct hr_now now)
{
    enum hr_place_kind kind = place_of_all(participant, hold->key.coordinator, now.steady);
    if (kind == HR_PLACE_MOVING && now.steady < hold->move_until) {
        return false;
    }
    if (kind != HR_PLACE_HERE || participant->is_drained) {
        return answer_plainly(participant, hold, HR_HELD_MOVED, 0);
    }
    uint32_t none;
    struct hr_request request = {.cost = participant->wire->cost,
                                 .peek = true,
                                 .is_trial = participant->wire->verb != HR_HOLD_PEEK,
                                 .brief = !participant->wire->detail};
    if (hr_hold_verb_adjusts(participant->wire->verb)) {
        return participant->wire->verb == HR_HOLD_USAGE ? read_usage(participant, hold, now)
                                                        : adjust(participant, hold, now);
    }
    enum hr_err err = decide(participant, &request, now, &none);
    if (err != HR_OK) {
        return fail(participant, hold, err, now);
    }
    if (!participant->before.allowed) {
        return deny_or_wait(participant, hold, &request, now);
    }
    if (hold->is_counted && participant->wire->verb == HR_HOLD_TAKE) { /* already denied once: must not charge now */
        return answer_plainly(participant, hold, HR_HELD_RETRY, 0);
    }
    return participant->wire->verb == HR_HOLD_TAKE ? take_in_turn(participant, hold, &request, now)
                                                   : count_denial(participant, hold, &request, now);
}

/* Like try_hold, and schedules a retry if the hold has to wait. */
static bool try_or_wait(struct hr_participant *participant, struct hr_hold *hold, struct hr_now now)
{
    if (try_hold(participant, hold, now)) {
        return true;
    }
    if (hold->waits_for == 0) {
        retry_at(participant, hold, now.steady + AGAIN_NS);
    }
    return false;
}

/* True if the hold is waiting or open. An open one resends its answer. */
static bool is_pending(struct hr_participant *participant, struct hr_hold_key key)
{
    const struct hr_hold *hold = hr_hold_find(&participant->holds, key);
    if (hold != NULL && hold->held.bytes > 0) {
        hr_outbox_send(participant->context->config.outbox, HR_PEER_MESSAGE_HELD, key.coordinator,
                       hr_buffer_bytes(&participant->buffers, hold->held));
    }
    return hold != NULL;
}

/* Answers a HOLD that gets no entry in the table. */
static bool answer_at_once(struct hr_participant *participant, struct hr_hold_key key, enum hr_held_result result,
                           enum hr_code code)
{
    begin_held(participant, result, code);
    (void)send_held(participant, key);
    return true;
}

/* A resent HOLD whose denial is booked is decided again, but not booked again. False: there is no new answer. */
static bool receive_hold(struct hr_participant *participant, struct hr_hold_key key, struct hr_now now)
{
    uint8_t earlier = FINISHED;
    if (!hr_defect(HOLD_TWICE) && is_pending(participant, key)) {
        return false;
    }
    bool is_resent =
        !hr_defect(HOLD_TWICE) && hr_recent_find(&participant->finished, key.coordinator, key.serial, &earlier);
    if (is_resent && earlier != COUNTED) {
        const enum hr_code code = earlier == HR_HELD_BUSY    ? HR_CODE_UNAVAILABLE
                                  : earlier == HR_HELD_FAULT ? HR_CODE_RESOURCE_EXHAUSTED
                                                             : 0;
        return earlier != FINISHED && answer_at_once(participant, key, (enum hr_held_result)earlier, code);
    }
    struct hr_hold *hold = hr_hold_new(&participant->holds, key);
    if (hold == NULL) {
        return answer_at_once(participant, key, HR_HELD_FAULT, HR_CODE_RESOURCE_EXHAUSTED);
    }
    hold->is_counted = is_resent;
    hold->priority = participant->wire->priority;
    hold->wait_until = now.steady + (hr_ns)participant->wire->left_us * HR_NS_PER_US / WAIT_PARTS;
    hold->move_until = now.steady + MOVING_NS_MAX;
    hold->die_at = now.steady + YIELD_NS;
    participant->context->clock = hr_max(participant->context->clock, hold->priority);
    if (try_or_wait(participant, hold, now)) {
        return true;
    }
    bool is_stored = hr_buffer_store(&participant->buffers,
                                     hr_commit_encode_hold(participant->context, participant->wire), &hold->body);
    return !is_stored && answer_plainly(participant, hold, HR_HELD_FAULT, HR_CODE_RESOURCE_EXHAUSTED);
}

const struct hr_wire_held *hr_participant_hold(struct hr_participant *participant, uint64_t coordinator,
                                               const struct hr_wire_hold *wire, struct hr_now now)
{
    participant->wire = wire;
    bool is_answered = receive_hold(participant, (struct hr_hold_key){coordinator, wire->serial}, now);
    return is_answered && is_local(participant, coordinator) ? &participant->held : NULL;
}

const struct hr_wire_held *hr_participant_retry(struct hr_participant *participant, struct hr_now now)
{
    for (struct hr_hold *hold; (hold = hr_hold_next_due(&participant->holds)) != NULL;) {
        uint64_t coordinator = hold->key.coordinator;
        enum hr_err err = hr_wire_get_hold(hr_buffer_bytes(&participant->buffers, hold->body), &participant->stored);
        participant->wire = &participant->stored;
        if (err == HR_OK && try_or_wait(participant, hold, now) && is_local(participant, coordinator)) {
            return &participant->held;
        }
    }
    return NULL;
}

/* --- OUTCOME --- */

/* Frees a finished hold, and makes its waiters due. */
static void close_hold(struct hr_participant *participant, struct hr_hold *hold, bool is_asked_again)
{
    if (is_asked_again) { /* rare; remembering every hold would cost more than the hold itself */
        hr_recent_add(&participant->finished, hold->key.coordinator, hold->key.serial, FINISHED);
    }
    if (hold->state == HR_HOLD_OPEN) {
        hr_undo_log_unindex(&participant->undo_log, hold->taken);
        hr_undo_log_drop(&participant->undo_log, &hold->taken);
        hr_assert(participant->open_count > 0);
        participant->open_count--;
    }
    free_hold(participant, hold);
}

/* A charge of an open hold, for the journal. False: it is not that of a quota. */
static bool change_of(const struct hr_participant *participant, const struct hr_hold *hold,
                      const struct hr_taken *taken, hr_ns now, struct hr_journal_change *ret_change)
{
    const struct hr_limiter *limiter = participant->context->config.limiter;
    *ret_change = (struct hr_journal_change){
        {.id = taken->counter, .name = taken->name}, taken->cost, now - hold->opened_at, false};
    return taken->cost > 0 && hr_limiter_is_billed(limiter, ret_change->counter.name);
}

/* If this node no longer owns a quota, the next owner may have the charge, so it is refunded through the journal. */
static void give_back(struct hr_participant *participant, const struct hr_hold *hold, bool is_denied, struct hr_now now)
{
    const struct hr_commit_context *context = participant->context;
    for (uint32_t number = hold->taken; number != 0; number = participant->undo_log.all[number].next) {
        const struct hr_taken *taken = &participant->undo_log.all[number].taken;
        enum hr_place_kind kind = hr_place_of(&context->config.places, taken->counter, now.steady).kind;
        struct hr_journal_change change;
        if (is_denied && taken->counts_denied) {
            hr_limiter_keep_denied(context->config.limiter, taken, now);
        } else if (kind != HR_PLACE_HERE && kind != HR_PLACE_MOVING &&
                   change_of(participant, hold, taken, now.steady, &change)) {
            change.is_refund = true;
            (void)hr_journal_add(context->journal, &change, now);
        } else {
            hr_undo_log_give_back(&participant->undo_log, number, context->config.limiter, now);
            participant->returns[taken->counter.lo % HR_RETURNS_COUNT] = ++participant->events;
        }
    }
}

void hr_participant_finish(struct hr_participant *participant, uint64_t coordinator,
                           const struct hr_wire_outcome *outcome, struct hr_now now)
{
    hr_assert(outcome->verb != HR_OUTCOME_QUERY);
    uint8_t finished;
    const struct hr_hold_key key = {coordinator, outcome->serial};
    struct hr_hold *hold = hr_hold_find(&participant->holds, key);
    if (hr_defect(OUTCOME_LOST)) {
        return;
    }
    if (hold != NULL) {
        if (outcome->verb != HR_OUTCOME_COMMIT || hr_defect(COMMIT_GIVES)) {
            give_back(participant, hold, outcome->verb == HR_OUTCOME_DENIED, now);
        } else if (outcome->delay_ms > 0) {
            hr_undo_log_postpone(&participant->undo_log, hold->taken, outcome->delay_ms,
                                 participant->context->config.limiter, now);
        }
        close_hold(participant, hold, outcome->is_asked_again);
    } else if (outcome->verb != HR_OUTCOME_COMMIT &&
               !hr_recent_find(&participant->finished, key.coordinator, key.serial, &finished)) {
        /* The HOLD was answered without a charge, or is late. A late one must not charge any more. */
        hr_recent_add(&participant->finished, key.coordinator, key.serial, FINISHED);
    }
}

/* Keeps the charges, with doubts that ask the coordinator if it aborted the hold, perhaps before the HOLD arrived. A
 * stored rate gets a doubt only in a clean stop: after a silence, a failover may have dropped its charge already. */
static void presume_commit(struct hr_participant *participant, struct hr_hold *hold, bool is_stopping,
                           struct hr_now now)
{
    const struct hr_limiter *limiter = participant->context->config.limiter;
    struct hr_doubt doubt = {.ticket = {participant->context->config.self, hold->key.serial},
                             .member = hold->key.coordinator,
                             .since = hold->opened_at - HR_HOLD_AGE_NS_MAX};
    for (uint32_t number = hold->taken; number != 0; number = participant->undo_log.all[number].next) {
        const struct hr_taken *taken = &participant->undo_log.all[number].taken;
        struct hr_journal_change change;
        const bool is_quota = change_of(participant, hold, taken, now.steady, &change),
                   is_lease = !hr_id128_equal(taken->lease, (struct hr_id128){0, 0});
        change.counter.id = is_lease ? taken->lease : taken->counter;
        doubt.remedy = is_lease ? HR_REMEDY_RELEASE : taken->counts_denied ? HR_REMEDY_MARK : HR_REMEDY_UNDO;
        if (is_quota || is_lease ||
            (is_stopping && taken->cost > 0 && hr_limiter_is_replicated(limiter, taken->name))) {
            (void)hr_journal_add_doubt(participant->context->journal, &change, &doubt, now);
        }
    }
    participant->context->counts.kept++;
    close_hold(participant, hold, true);
}

void hr_participant_drain(struct hr_participant *participant, struct hr_now now)
{
    participant->is_drained = true;
    for (uint32_t i = participant->holds.slots.count; i-- > 0;) {
        struct hr_hold *hold = &participant->holds.all[participant->holds.slots.order[i]];
        if (hold->state == HR_HOLD_OPEN && hold->ask_at != INT64_MAX) {
            presume_commit(participant, hold, true, now);
        }
    }
}

/* Queries a silent coordinator, and presumes a commit after HR_HOLD_PRESUME_NS. */
static void tick_open(struct hr_participant *participant, struct hr_hold *hold, struct hr_now now)
{
    if (now.steady < hold->ask_at) {
        return;
    }
    if (now.steady - hold->opened_at >= HR_HOLD_PRESUME_NS) {
        presume_commit(participant, hold, false, now);
        return;
    }
    participant->context->counts.asked += !hold->has_asked;
    hold->has_asked = true;
    hold->ask_at = now.steady + ASK_AGAIN_NS;
    query(participant, hold);
}

/* --- holds without a coordinator --- */

/* Such a request never waits, so it gets the youngest priority: under wait-die, all others may then wait for it. */
static uint32_t hold_without_coordinator(struct hr_participant *participant, uint32_t taken_count, hr_ns now)
{
    struct hr_hold *hold =
        hr_hold_new(&participant->holds, (struct hr_hold_key){NO_COORDINATOR, participant->events + 1});
    hr_assert(hold != NULL);
    hold->priority = UINT64_MAX;
    open_hold(participant, hold, taken_count, now);
    return hr_hold_index(&participant->holds, hold) + 1;
}

uint32_t hr_participant_take(struct hr_participant *participant, struct hr_counters part, uint64_t cost, bool detail,
                             struct hr_now now)
{
    uint32_t count;
    const struct hr_request request = {
        .cost = cost, .serial = (*participant->context->config.request_serial)++, .is_trial = true, .brief = !detail};
    if (participant->holds.slots.count == participant->context->config.holds_max ||
        !hr_undo_log_has_room(&participant->undo_log, part.count)) {
        return 0;
    }
    enum hr_err err = hr_limiter_take_part(participant->context->config.limiter, &request, part, now,
                                           &participant->after, participant->took, &count);
    return err == HR_OK && participant->after.allowed ? hold_without_coordinator(participant, count, now.steady) : 0;
}

static void keep(struct hr_participant *participant, uint32_t chain)
{
    for (uint32_t number = chain; number != 0; number = participant->undo_log.all[number].next) {
        hr_limiter_keep(participant->context->config.limiter, &participant->undo_log.all[number].taken);
    }
}

void hr_participant_release(struct hr_participant *participant, uint32_t number, bool keeps, struct hr_now now)
{
    struct hr_hold *hold = &participant->holds.all[number - 1];
    hr_assert(hold->state == HR_HOLD_OPEN);
    hr_assert(hold->key.coordinator == NO_COORDINATOR);
    if (keeps) {
        keep(participant, hold->taken);
    } else {
        give_back(participant, hold, false, now);
    }
    close_hold(participant, hold, false);
}

/* --- time --- */

void hr_participant_wake(struct hr_participant *participant, hr_ns now)
{
    const struct hr_slots *slots = &participant->holds.slots;
    hr_limiter_note_wake(participant->context->config.limiter);
    for (uint32_t i = 0; participant->open_count < slots->count && i < slots->count; i++) {
        struct hr_hold *hold = &participant->holds.all[slots->order[i]];
        if (hold->state != HR_HOLD_WAITING) {
            continue;
        }
        if (hold->waits_for == 0 || now >= hold->again_at) {
            hr_hold_make_due(&participant->holds, hold);
        } else {
            hr_commit_wake_by(participant->context, hold->again_at);
        }
    }
}

void hr_participant_tick(struct hr_participant *participant, struct hr_now now)
{
    for (uint32_t i = participant->holds.slots.count; i-- > 0;) { /* backwards, so removal skips none */
        struct hr_hold *hold = &participant->holds.all[participant->holds.slots.order[i]];
        if (hold->state == HR_HOLD_OPEN) {
            tick_open(participant, hold, now);
        }
        if (hold->state == HR_HOLD_OPEN) {
            hr_commit_wake_by(participant->context, hold->ask_at);
        }
    }
}
