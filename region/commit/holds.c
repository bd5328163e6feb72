#include "region/commit/holds.h"

#include "base/minmax.h"
#include "region/commit/conflict.h"
#include "region/commit/coordinator.h"
#include "region/fallback/record.h"
#include "region/fallback/standby.h"

struct hr_holds {
    struct hr_commit_context context;
    struct hr_participant participant;
    struct hr_coordinator coordinator;
    struct hr_standby standby;
    struct hr_wire_hold hold; /* the message that is being received */
    struct hr_wire_held held;
};

/* On defaults, a node can tell what it has executed for its last 250,000 forwarded calls. */
#define EXECUTED_PER_HOLD 64U
#define EXECUTED_PER_ENTRY 4U
#define EXECUTED_MAX (UINT64_C(1) << 20)

static bool is_deciding(const void *holds, struct hr_id128 ticket)
{
    return hr_coordinator_is_deciding(&((const struct hr_holds *)holds)->coordinator, ticket);
}

static struct hr_journal *init_journal(const struct hr_holds *holds, const struct hr_holds_config *config,
                                       struct hr_bump *bump)
{
    const uint64_t wanted = (uint64_t)EXECUTED_PER_ENTRY * config->journal_max;
    const uint32_t executed_max = hr_max(EXECUTED_PER_HOLD * config->holds_max, (uint32_t)hr_min(wanted, EXECUTED_MAX));
    const struct hr_journal_config journal = {
        .entries_max = hr_max(hr_max(config->journal_max, config->holds_max), 4U),
        .executed_max = config->is_one_process ? 1 : executed_max,
        .self = config->self,
        .first_serial = config->first_serial ^ UINT64_C(1) << 50, /* its tickets must differ from those of holds */
        .saves = config->saves,
        .limiter = config->limiter,
        .members = config->members,
        .places = config->places,
        .outbox = config->outbox,
        .ids = config->ids,
        .is_deciding = is_deciding,
        .user = holds,
    };
    return hr_journal_init(&journal, bump);
}

struct hr_holds *hr_holds_init(const struct hr_holds_config *config, struct hr_bump *bump)
{
    struct hr_holds *holds = hr_bump_take(bump, 1, sizeof(*holds), 64);
    struct hr_holds parts = {.context = {.config = *config, .clock = 1, .wake_at = INT64_MAX}};
    uint32_t hash_size = 64;
    while (hash_size < config->holds_max) {
        hash_size *= 2;
    }
    hr_participant_init(&parts.participant, config->holds_max, hash_size, bump);
    hr_coordinator_init(&parts.coordinator, config->coordinators_max, bump);
    hr_standby_init(&parts.standby, config->is_one_process ? 1 : 4 * config->holds_max, bump);
    parts.context.journal = init_journal(holds, config, bump);
    if (holds != NULL) {
        *holds = parts;
        holds->participant.context = holds->standby.context = &holds->context;
        holds->coordinator.context = holds->coordinator.fallback.context = &holds->context;
        holds->coordinator.participant = &holds->participant;
    }
    return holds;
}

/* --- events --- */

/* Every event that may finish a hold ends with this. The coordinator's reaction to an answer can make more holds due.
 */
static void retry_due(struct hr_holds *holds, struct hr_now now)
{
    for (const struct hr_wire_held *held; (held = hr_participant_retry(&holds->participant, now)) != NULL;) {
        hr_coordinator_held(&holds->coordinator, holds->context.config.self, held, now);
    }
}

enum hr_err hr_holds_coordinate(struct hr_holds *holds, const struct hr_coordinator_request *request, struct hr_now now)
{
    enum hr_err err = hr_coordinator_begin(&holds->coordinator, request, now);
    retry_due(holds, now);
    return err;
}

void hr_holds_repeat_denial(struct hr_holds *holds, const struct hr_coordinator_request *request, struct hr_now now)
{
    hr_record_repeated_denial(&holds->context, request, now);
}

bool hr_holds_next_done(struct hr_holds *holds, struct hr_now now, struct hr_coordinator_done *ret_done)
{
    return hr_coordinator_next_done(&holds->coordinator, now, ret_done);
}

uint32_t hr_holds_take(struct hr_holds *holds, struct hr_counters part, uint64_t cost, bool detail, struct hr_now now,
                       const struct hr_decision **ret_decision)
{
    *ret_decision = &holds->participant.after;
    return hr_participant_take(&holds->participant, part, cost, detail, now);
}

void hr_holds_finish(struct hr_holds *holds, uint32_t number, bool keeps, struct hr_now now)
{
    hr_participant_release(&holds->participant, number, keeps, now);
    retry_due(holds, now);
}

static void receive_outcome(struct hr_holds *holds, uint64_t from, struct hr_span body, struct hr_now now)
{
    struct hr_wire_outcome outcome;
    if (hr_wire_get_outcome(body, &outcome) != HR_OK) {
        return;
    }
    if (outcome.verb == HR_OUTCOME_QUERY) {
        hr_coordinator_query(&holds->coordinator, from, outcome.serial, now.steady);
    } else {
        hr_participant_finish(&holds->participant, from, &outcome, now);
    }
}

void hr_holds_receive(struct hr_holds *holds, uint64_t from, enum hr_peer_message_kind kind, struct hr_span body,
                      struct hr_now now)
{
    switch ((int)kind) {
    case HR_PEER_MESSAGE_HOLD:
        if (hr_wire_get_hold(body, &holds->hold) == HR_OK) {
            (void)hr_participant_hold(&holds->participant, from, &holds->hold, now);
        }
        break;
    case HR_PEER_MESSAGE_HELD:
        if (hr_wire_get_held(body, &holds->held) == HR_OK) {
            hr_coordinator_held(&holds->coordinator, from, &holds->held, now);
        }
        break;
    case HR_PEER_MESSAGE_OUTCOME:
        receive_outcome(holds, from, body, now);
        break;
    case HR_PEER_MESSAGE_STANDBY_HOLD:
        if (hr_wire_get_hold(body, &holds->hold) == HR_OK) {
            hr_standby_hold(&holds->standby, from, &holds->hold, now);
        }
        break;
    case HR_PEER_MESSAGE_STANDBY_HELD:
        if (hr_wire_get_held(body, &holds->held) == HR_OK) {
            hr_coordinator_standby_held(&holds->coordinator, from, &holds->held, now);
        }
        break;
    case HR_PEER_MESSAGE_LATE_CHARGES:
        hr_journal_receive(holds->context.journal, from, body, now);
        break;
    default:
        return;
    }
    retry_due(holds, now);
}

void hr_holds_wake(struct hr_holds *holds, struct hr_now now)
{
    hr_participant_wake(&holds->participant, now.steady);
    hr_coordinator_wake(&holds->coordinator, now.steady);
    retry_due(holds, now);
}

void hr_holds_tick(struct hr_holds *holds, struct hr_now now)
{
    hr_deferred_tick(&holds->coordinator.deferred, &holds->context, now.steady);
    if (now.steady < holds->context.wake_at) {
        return;
    }
    holds->context.wake_at = INT64_MAX;
    hr_participant_tick(&holds->participant, now);
    hr_coordinator_tick(&holds->coordinator, now);
    hr_holds_wake(holds, now);
}

void hr_holds_set_unread_time(struct hr_holds *holds, hr_ns unread_ns)
{
    holds->context.unread_ns = unread_ns;
}

hr_ns hr_holds_read_until(const struct hr_holds *holds, hr_ns now)
{
    return now - holds->context.unread_ns;
}

void hr_holds_drain(struct hr_holds *holds, struct hr_now now)
{
    hr_coordinator_drain(&holds->coordinator, now);
    hr_participant_drain(&holds->participant, now);
}

/* --- deferred commits --- */

void hr_holds_send_deferred(struct hr_holds *holds, uint64_t member)
{
    hr_deferred_send(&holds->coordinator.deferred, &holds->context, member);
}

void hr_holds_query_blockers(struct hr_holds *holds, const struct hr_decision *denied)
{
    hr_participant_query_blockers(&holds->participant, denied);
}

bool hr_holds_delay_handover(struct hr_holds *holds, uint32_t partition)
{
    const struct hr_hold_table *table = &holds->participant.holds;
    const struct hr_undo_entry *entries = holds->participant.undo_log.all;
    bool delays = hr_coordinator_owes_answer(&holds->coordinator, partition);
    for (uint32_t i = 0; i < table->slots.count; i++) {
        struct hr_hold *hold = &table->all[table->slots.order[i]];
        for (uint32_t number = hold->taken; number != 0; number = entries[number].next) {
            if (hr_place_partition(entries[number].taken.counter) == partition) {
                hr_participant_query_deferred(&holds->participant, hold);
                delays = true;
            }
        }
    }
    return delays;
}

/* --- queries --- */

hr_ns hr_holds_deadline(const struct hr_holds *holds)
{
    bool is_idle = holds->participant.holds.slots.count + holds->coordinator.slots.count == 0;
    return hr_min(is_idle ? INT64_MAX : holds->context.wake_at, hr_deferred_deadline(&holds->coordinator.deferred));
}

uint32_t hr_holds_free_coordinators(const struct hr_holds *holds)
{
    return holds->context.config.coordinators_max - holds->coordinator.slots.count;
}

bool hr_holds_has_done(const struct hr_holds *holds)
{
    return holds->coordinator.done_head != 0;
}

bool hr_holds_has(const struct hr_holds *holds, struct hr_id128 counter)
{
    return hr_conflict_on_counter(&holds->participant, counter);
}

uint64_t hr_holds_units(const struct hr_holds *holds, struct hr_id128 counter)
{
    return hr_undo_log_units(&holds->participant.undo_log, counter);
}

uint32_t hr_holds_region_level(struct hr_holds *holds)
{
    return hr_commit_region_level(&holds->context);
}

const struct hr_participant *hr_holds_participant(const struct hr_holds *holds)
{
    return &holds->participant;
}

struct hr_journal *hr_holds_journal(const struct hr_holds *holds)
{
    return holds->context.journal;
}

struct hr_holds_counts hr_holds_counts(const struct hr_holds *holds)
{
    return holds->context.counts;
}

uint32_t hr_holds_open_count(const struct hr_holds *holds)
{
    return holds->participant.open_count;
}
