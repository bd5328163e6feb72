/* A worker that gets no answer cannot tell whether its message was carried out. It goes on as if it was not, records a
 * doubt for each counter, and asks the other worker when that can be reached. What that worker has done to a quota is
 * never lost: it reaches the present owner with a hand-over or a merge. So the verdict decides:
 *
 *   not executed    a change that was held back is added
 *   executed        the doubt's remedy
 *   maybe executed  as if not, and the counter is marked
 *   passed on       the worker that got the call is asked instead
 *
 * A change is held back only while its owner can be expected to answer. After a failover it is added, so that the limit
 * holds, and its remedy becomes an undo. A rate is merged only by maximum, so its doubt ends there.
 *
 * Several workers may doubt their admissions of one id, and exactly one must stay. A worker that is asked yields,
 * unless its admission is certain, or it is asking too and has the lower id. Yielding also holds for a later admission,
 * until the id expires. An admission is certain once all other workers have been asked. */
#include <string.h>

#include "base/assert.h"
#include "base/defect.h"
#include "base/feature_level.h"
#include "base/minmax.h"
#include "gossip/message/protocol_level.h"
#include "limiter/fallback/fallback.h"
#include "limiter/memory/estimates.h"
#include "region/fallback/journal_state.h"

/* Longer than a change of owners takes to reach all nodes. */
#define PATIENCE_NS HR_NS_PER_S

/* A worker that no node knows of by then has gone without a trace, unless the marks say that it has left. */
#define UNKNOWN_NS (30 * HR_NS_PER_S)

/* --- verdicts --- */

static void yield(struct hr_journal *journal, struct hr_id128 id, hr_ns admitted_at)
{
    hr_executed_note(&journal->executed, id, HR_YIELDED, admitted_at);
    hr_limiter_estimates(journal->config.limiter)->may_doubt_ids = true;
}

static void release(struct hr_journal *journal, struct hr_journal_entry *entry, struct hr_now now)
{
    if (entry->doubt.remedy == HR_REMEDY_DROP) {
        /* A refund may have found less than its units, and then cannot be undone exactly. */
        entry->doubt.remedy = entry->is_refund ? HR_REMEDY_UNDO_AND_MARK : HR_REMEDY_UNDO;
        hr_journal_note_change(journal, entry, now.steady);
        (void)hr_journal_apply_entry(journal, entry, entry->is_refund, now);
    }
}

static void end_unexecuted(struct hr_journal *journal, struct hr_journal_entry *entry, struct hr_now now)
{
    release(journal, entry, now);
    hr_journal_set_kind(journal, entry, HR_ENTRY_ENDED, now.steady);
}

static void end_executed(struct hr_journal *journal, struct hr_journal_entry *entry, struct hr_now now)
{
    const enum hr_remedy remedy = entry->doubt.remedy;
    if (!entry->is_quota && !entry->is_refund) { /* units that have drained cannot be given back */
        (void)hr_journal_age_entry(journal, entry, now);
    }
    if ((remedy == HR_REMEDY_UNDO || remedy == HR_REMEDY_UNDO_AND_MARK) && !hr_defect(DUPLICATE_KEPT)) {
        (void)hr_journal_apply_entry(journal, entry, !entry->is_refund, now);
    }
    if (remedy == HR_REMEDY_RELEASE) {
        (void)hr_journal_release(journal, entry->counter.id, now);
    } else if (remedy >= HR_REMEDY_UNDO_AND_MARK) {
        hr_journal_mark_entry(journal, entry, now.steady);
    }
    if (entry->doubt.member == 0) { /* this worker's admission of the id no longer counts */
        yield(journal, entry->doubt.ticket, entry->made_at);
    }
    hr_journal_set_kind(journal, entry, HR_ENTRY_ENDED, now.steady);
}

/* The lowest id above `after` among the other workers of the region that can tell; 0: there is none. */
static uint64_t next_worker(const struct hr_journal *journal, uint64_t after, hr_ns now)
{
    const struct hr_members *members = journal->config.members;
    uint64_t next = hr_places_next_missing(&journal->config.places, after, now);
    for (const struct hr_member *member = members->all; member < members->all + members->count; member++) {
        uint64_t id = after < member->id ? member->id : after + 1;
        id += id == journal->config.self;
        if (id - member->id <= member->last_worker && (next == 0 || id < next) &&
            hr_member_level(member) >= HR_LEVEL_JOURNAL &&
            strcmp(member->region, members->all[members->self].region) == 0) {
            next = id;
        }
    }
    return next;
}

/* What this worker itself knows of an id. False: it has yielded. */
static bool contest(struct hr_journal *journal, const struct hr_journal_entry *entry, hr_ns now)
{
    const struct hr_executed_query query = {entry->doubt.ticket, entry->doubt.since, INT64_MAX, 0};
    const enum hr_execution own = hr_executed_ask(&journal->executed, &query);
    if (entry->sent_to == 0 && (own == HR_MAYBE_EXECUTED || journal->executed.unknown_before > query.since)) {
        hr_journal_mark_entry(journal, entry, now);
    }
    if (entry->sent_to == 0 && own == HR_CLAIMED) {
        hr_executed_change(&journal->executed, query.ticket, query.since, HR_CLAIMED, HR_CONTESTED);
    } else if (entry->sent_to == 0 && own != HR_YIELDED && own != HR_CONTESTED) {
        hr_executed_note(&journal->executed, query.ticket, HR_CONTESTED, entry->made_at);
    }
    return own != HR_YIELDED;
}

/* The workers of a node have consecutive ids, and mostly share a bit. */
static uint64_t filter_bit(uint64_t worker)
{
    return UINT64_C(1) << (worker / HR_WORKERS_MAX % 64);
}

/* Moves on to the next worker to ask about an id, or to none. The store is told when only silent workers are left: by
 * the time of a restart, the others may have forgotten the id. */
static void advance(struct hr_journal *journal, struct hr_journal_entry *entry, hr_ns now)
{
    uint64_t next = next_worker(journal, entry->sent_to, now);
    for (; !entry->skipped.are_due && next != 0 && !hr_places_in_contact(&journal->config.places, next, now);
         next = next_worker(journal, next, now)) {
        entry->skipped.first = entry->skipped.first != 0 ? entry->skipped.first : next;
        entry->skipped.last = next;
        entry->skipped.filter |= filter_bit(next);
    }
    if (!entry->skipped.are_due && next == 0) {
        entry->skipped.are_due = true;
        next = entry->skipped.first;
        hr_journal_note_change(journal, entry, now);
    }
    while (entry->skipped.are_due && next != 0 && (entry->skipped.filter & filter_bit(next)) == 0) {
        next = next_worker(journal, next, now);
    }
    entry->sent_to = entry->skipped.are_due && next > entry->skipped.last ? 0 : next;
}

static void take_verdict(struct hr_journal *journal, struct hr_journal_entry *entry, enum hr_execution verdict,
                         struct hr_now now)
{
    hr_assert(entry->kind == HR_ENTRY_DOUBT);
    if (verdict == HR_EXECUTED ||
        (entry->doubt.member == 0 && entry->sent_to != 0 && !contest(journal, entry, now.steady))) {
        end_executed(journal, entry, now);
        return;
    }
    if (verdict == HR_MAYBE_EXECUTED) {
        hr_journal_mark_entry(journal, entry, now.steady);
    }
    if (entry->doubt.member == 0) {
        advance(journal, entry, now.steady);
    } else {
        entry->sent_to = 0;
    }
    entry->resend_at = entry->sent_at = 0;
    if (entry->sent_to == 0 && entry->doubt.member == 0) { /* without its doubt, it could not undo what it yields */
        hr_executed_change(&journal->executed, entry->doubt.ticket, entry->doubt.since, HR_CONTESTED, HR_EXECUTED);
    }
    if (entry->sent_to == 0) {
        end_unexecuted(journal, entry, now);
    }
}

/* The owner knows the admissions of its own time and those in its copy, but not the last ones of a former owner. So
 * the other workers are still asked about a quota. Its charge can be undone exactly and goes ahead; its refund waits.
 */
void hr_doubt_end_claim(struct hr_journal *journal, struct hr_journal_entry *entry, enum hr_execution verdict,
                        struct hr_now now)
{
    hr_assert(entry->kind == HR_ENTRY_DOUBT && entry->doubt.member == 0);
    entry->doubt.claim = (struct hr_id128){0, 0};
    if (verdict == HR_EXECUTED) {
        end_executed(journal, entry, now);
    } else if (verdict == HR_NOT_EXECUTED && !entry->is_quota) {
        end_unexecuted(journal, entry, now);
    } else if (verdict == HR_NOT_EXECUTED && !entry->is_refund) {
        release(journal, entry, now);
    }
}

/* --- asking --- */

/* A change that is not held back has been booked already, perhaps before the last reset. Only its owner can tell. */
static uint64_t reset_version_of(const struct hr_journal *journal, const struct hr_journal_entry *entry,
                                 const struct hr_doubt *doubt)
{
    struct hr_limiter *limiter = journal->config.limiter;
    if (doubt->remedy == HR_REMEDY_DROP) {
        return entry->reset_version;
    }
    return doubt->period != 0 && !hr_limiter_was_reset(limiter, entry->counter.id, entry->charge.since - 1)
               ? hr_limiter_reset_version(limiter, entry->counter, entry->charge.period)
               : 0;
}

static bool is_zero(struct hr_id128 id)
{
    return id.hi == 0 && id.lo == 0;
}

bool hr_journal_add_doubt(struct hr_journal *journal, const struct hr_journal_change *change,
                          const struct hr_doubt *doubt, struct hr_now now)
{
    hr_assert(doubt->ticket.hi != 0 && doubt->since <= now.steady);
    struct hr_journal_entry entry = hr_journal_entry_of(journal, change, now);
    struct hr_journal_entry *claim = is_zero(doubt->claim) ? NULL : hr_journal_find_entry(journal, doubt->claim);
    entry.kind = HR_ENTRY_DOUBT;
    entry.doubt = *doubt;
    if (!hr_journal_fits_retries(journal, &entry) &&
        !hr_journal_has_room(journal, hr_doubt_is_unlikely(doubt) ? HR_ROOM_RETRIES : HR_ROOM_HINTS, 1)) {
        hr_journal_mark_entry(journal, &entry, now.steady);
        return doubt->remedy != HR_REMEDY_DROP || hr_journal_apply_entry(journal, &entry, entry.is_refund, now);
    }
    entry.key = claim != NULL ? hr_doubt_key(claim->key, claim->claim.doubt_count++) : hr_journal_new_ticket(journal);
    entry.reset_version = reset_version_of(journal, &entry, doubt);
    entry.is_dated = entry.is_quota && (doubt->is_dated || doubt->period == entry.charge.period);
    entry.sent_to = doubt->member;
    (void)hr_journal_add_entry(journal, &entry, now.steady);
    return true;
}

static bool is_expected(const struct hr_journal *journal, uint64_t worker, hr_ns now)
{
    struct hr_absence absence;
    bool is = hr_places_next_missing(&journal->config.places, worker - 1, now) == worker;
    for (uint32_t cursor = 0;
         hr_estimates_next_absence(hr_limiter_estimates(journal->config.limiter), &cursor, &absence);) {
        is |= worker - absence.member <= UINT8_MAX;
    }
    return is;
}

static bool has_left(const struct hr_journal *journal, uint64_t worker)
{
    bool has = false;
    for (uint64_t i = 0; i < HR_WORKERS_MAX && !has; i++) {
        has = hr_estimates_has_left(hr_limiter_estimates(journal->config.limiter), worker - i);
    }
    return has;
}

/* True if the worker will not answer, with the verdict to take instead. One that has left cleanly had no doubts about
 * it, and one that was forgotten has had its whole region marked. */
static bool is_gone(const struct hr_journal *journal, const struct hr_journal_entry *entry, hr_ns now,
                    enum hr_execution *ret_verdict)
{
    const struct hr_members *members = journal->config.members;
    uint32_t node = hr_members_find_node(members, entry->sent_to);
    const bool is_unknown = node == HR_MEMBER_NONE;
    const hr_ns wait_ns = is_unknown ? UNKNOWN_NS : entry->doubt.member == 0 ? 0 : PATIENCE_NS;
    if (now - entry->made_at < wait_ns || (!is_unknown && members->all[node].state != HR_MEMBER_LEFT) ||
        is_expected(journal, entry->sent_to, now)) {
        return false;
    }
    *ret_verdict = is_unknown && !has_left(journal, entry->sent_to) ? HR_MAYBE_EXECUTED : HR_NOT_EXECUTED;
    return true;
}

static void ask(struct hr_journal *journal, struct hr_journal_entry *entry, hr_ns now)
{
    const struct hr_doubt *doubt = &entry->doubt;
    const struct hr_journal_item item = {
        .verb = hr_journal_level_of(journal, entry->sent_to) >= HR_LEVEL_JOURNAL ? HR_JOURNAL_ASK : HR_JOURNAL_VERIFY,
        .counter.id = entry->key,
        .ticket = doubt->ticket,
        .units = doubt->member == 0 || doubt->member == entry->sent_to ? 0 : doubt->member % UINT16_MAX + 1,
        .age_ns = hr_clamp_time(now - doubt->since),
        .period = doubt->ttl_ms == 0 ? 0 : entry->made_at - doubt->since + doubt->ttl_ms * HR_NS_PER_MS,
    };
    hr_journal_send(journal, entry, entry->sent_to, &item, now);
}

/* True while a doubt that only a failover makes real is not to be asked. News of one takes a moment. */
static bool awaits_failover(struct hr_journal *journal, struct hr_journal_entry *entry, hr_ns now)
{
    const struct hr_estimates *estimates = hr_limiter_estimates(journal->config.limiter);
    if (entry->doubt.remedy != HR_REMEDY_MARK_AFTER_FAILOVER ||
        hr_estimates_has_failed_over(estimates, entry->counter.id, now - entry->doubt.since)) {
        return false;
    }
    entry->made_at = estimates->has_majority ? entry->made_at : now;
    if (now - entry->made_at >= PATIENCE_NS) {
        hr_journal_set_kind(journal, entry, HR_ENTRY_ENDED, now);
    }
    return true;
}

/* True if what the silent worker has done reaches the owner in addition to this change. For a rate it does not after a
 * failover. Doubts about the ids of a rate are too many to keep for as long as a node is away. A lease can be
 * released at any owner. */
static bool is_undoable(const struct hr_journal *journal, const struct hr_journal_entry *entry, hr_ns now)
{
    const struct hr_estimates *estimates = hr_limiter_estimates(journal->config.limiter);
    if (entry->doubt.remedy == HR_REMEDY_RELEASE) {
        return true;
    }
    return entry->is_quota ? !hr_defect(DOUBT_DROPPED)
                           : entry->doubt.member != 0 &&
                                 !hr_estimates_has_failed_over(estimates, entry->counter.id, now - entry->doubt.since);
}

/* True if the units no longer count. Nobody renews a lease whose hold was aborted. */
static bool has_expired(struct hr_journal *journal, struct hr_journal_entry *entry, struct hr_now now)
{
    if (entry->doubt.remedy == HR_REMEDY_RELEASE) {
        return now.steady - entry->made_at >= hr_limiter_lease_ttl_ns(journal->config.limiter, entry->counter.name);
    }
    return !entry->is_refund && !hr_journal_age_entry(journal, entry, now);
}

void hr_doubt_step(struct hr_journal *journal, struct hr_journal_entry *entry, struct hr_now now)
{
    const struct hr_place owner = hr_journal_owner(journal, entry, now.steady);
    const bool has_owner = owner.kind == HR_PLACE_HERE || owner.kind == HR_PLACE_AT;
    enum hr_execution verdict = HR_NOT_EXECUTED;
    if (!is_zero(entry->doubt.claim) || (entry->sent_to == 0 && !has_owner)) { /* it may not know the members yet */
        return;
    }
    if (awaits_failover(journal, entry, now.steady)) {
        return;
    }
    if (has_expired(journal, entry, now)) {
        hr_journal_set_kind(journal, entry, HR_ENTRY_ENDED, now.steady);
    } else if (entry->doubt.member == 0 && !contest(journal, entry, now.steady)) {
        end_executed(journal, entry, now);
    }
    if (entry->kind == HR_ENTRY_DOUBT && entry->sent_to == journal->config.self) { /* it was the owner for a while */
        const struct hr_executed_query query = {entry->doubt.ticket, entry->doubt.since, INT64_MAX, 0};
        take_verdict(journal, entry, hr_executed_ask(&journal->executed, &query), now);
    }
    while (entry->kind == HR_ENTRY_DOUBT && has_owner &&
           (entry->sent_to == 0 || is_gone(journal, entry, now.steady, &verdict))) {
        take_verdict(journal, entry, verdict, now);
    }
    if (entry->kind != HR_ENTRY_DOUBT) {
        return;
    }
    if (hr_places_in_contact(&journal->config.places, entry->sent_to, now.steady)) {
        ask(journal, entry, now.steady);
    } else if (has_owner && !hr_place_is_at_node_of(&owner, entry->sent_to) &&
               now.steady - entry->made_at >= PATIENCE_NS) {
        (is_undoable(journal, entry, now.steady) ? release : end_unexecuted)(journal, entry, now);
    }
}

/* --- messages --- */

static enum hr_execution verdict_on_id(struct hr_journal *journal, const struct hr_executed_query *query, uint64_t from,
                                       hr_ns admitted_at)
{
    const enum hr_execution own = hr_executed_ask(&journal->executed, query);
    if (own == HR_EXECUTED || (own == HR_CONTESTED && journal->config.self < from)) {
        return HR_EXECUTED;
    }
    if (own != HR_YIELDED && own != HR_MAYBE_EXECUTED) {
        yield(journal, query->ticket, admitted_at);
    }
    return own == HR_MAYBE_EXECUTED ? own : HR_NOT_EXECUTED;
}

static struct hr_id128 passage_of(struct hr_id128 ticket, uint64_t to)
{
    return hr_journal_key(ticket, (struct hr_id128){to, 0});
}

/* A note has no room for a worker's id, so that goes into the ticket of a second one. */
void hr_journal_note_passed_on(struct hr_journal *journal, struct hr_id128 ticket, uint64_t to, hr_ns now)
{
    hr_executed_note(&journal->executed, ticket, HR_MAYBE_EXECUTED, now);
    hr_executed_note(&journal->executed, passage_of(ticket, to), HR_EXECUTED, now);
}

/* The worker to which the call was passed on; 0: none that can tell is known. */
static uint64_t passed_to(struct hr_journal *journal, const struct hr_executed_query *call, hr_ns now)
{
    uint64_t to = journal->executed.unknown_before > call->since ? 0 : next_worker(journal, 0, now);
    for (; to != 0; to = next_worker(journal, to, now)) {
        const struct hr_executed_query query = {passage_of(call->ticket, to), call->since, INT64_MAX, 0};
        if (hr_executed_ask(&journal->executed, &query) == HR_EXECUTED) {
            break;
        }
    }
    return to;
}

/* An older node asks about a call, and does not say when that was. */
static void answer(struct hr_journal *journal, uint64_t from, struct hr_journal_item *item, hr_ns now)
{
    static const enum hr_journal_verb verbs[] = {
        [HR_NOT_EXECUTED] = HR_JOURNAL_NOT_EXECUTED,     [HR_EXECUTED] = HR_JOURNAL_EXECUTED,
        [HR_MAYBE_EXECUTED] = HR_JOURNAL_MAYBE_EXECUTED, [HR_CLAIMED] = HR_JOURNAL_MAYBE_EXECUTED,
        [HR_CONTESTED] = HR_JOURNAL_MAYBE_EXECUTED,      [HR_YIELDED] = HR_JOURNAL_NOT_EXECUTED};
    const struct hr_journal_config *config = &journal->config;
    if (config->is_deciding != NULL && config->is_deciding(config->user, item->ticket)) {
        return;
    }
    const bool is_old = item->verb == HR_JOURNAL_VERIFY, is_id = item->period > 0;
    const uint32_t node = hr_members_find_node(config->members, from);
    struct hr_executed_query query = {item->ticket, is_old ? INT64_MIN : now - item->age_ns, INT64_MAX, 0};
    query.until = is_id ? query.since + hr_min(item->period, HR_TIME_NS_MAX / 2) + PATIENCE_NS : INT64_MAX;
    /* A call may have come both directly and through another worker. The asker then has a doubt for each. */
    query.asker = is_id ? 0 : (node == HR_MEMBER_NONE ? from : config->members->all[node].id) + item->units;
    /* The period of an id reaches one ttl to either side of its admission. */
    const hr_ns admitted_at = now - hr_max(item->age_ns - hr_max(item->period, (int64_t)0) / 2, (hr_ns)0);
    enum hr_execution execution =
        is_id ? verdict_on_id(journal, &query, from, admitted_at) : hr_executed_ask(&journal->executed, &query);
    const uint64_t next = execution == HR_MAYBE_EXECUTED && !is_id && !is_old ? passed_to(journal, &query, now) : 0;
    if (execution == HR_EXECUTED && !is_zero(item->id)) {
        execution = HR_MAYBE_EXECUTED; /* the asker is of 0.2.0, has denied the check, and would undo this admission */
    }
    item->verb = verbs[is_old && execution != HR_EXECUTED ? HR_NOT_EXECUTED : execution];
    if (next != 0) {
        item->verb = HR_JOURNAL_PASSED_ON;
        item->ticket.hi = next;
    }
    hr_journal_queue(journal, from, item);
}

/* The doubt keeps its member, and starts there again after a restart. A worker that has carried out the origin's retry
 * has dropped any other copy of the call. The origin itself has no such rule, and keeps no note of its own tickets. */
static void follow(struct hr_journal *journal, struct hr_journal_entry *entry, uint64_t to, struct hr_now now)
{
    if (entry->sent_to != entry->doubt.member || (to == journal->config.self && to == entry->doubt.ticket.hi)) {
        take_verdict(journal, entry, HR_MAYBE_EXECUTED, now);
    } else if (to == journal->config.self) {
        take_verdict(journal, entry, HR_NOT_EXECUTED, now);
    } else {
        entry->sent_to = to;
        entry->resend_at = entry->sent_at = 0;
    }
}

void hr_doubt_receive(struct hr_journal *journal, uint64_t from, struct hr_journal_item *item, struct hr_now now)
{
    if (item->verb == HR_JOURNAL_ASK || item->verb == HR_JOURNAL_VERIFY) {
        answer(journal, from, item, now.steady);
        return;
    }
    struct hr_journal_entry *entry = hr_journal_find_entry(journal, item->counter.id);
    if (entry == NULL || entry->kind != HR_ENTRY_DOUBT || entry->sent_to != from) {
        return;
    }
    if (item->verb == HR_JOURNAL_PASSED_ON) {
        follow(journal, entry, item->ticket.hi, now);
    } else {
        take_verdict(journal, entry,
                     item->verb == HR_JOURNAL_EXECUTED       ? HR_EXECUTED
                     : item->verb == HR_JOURNAL_NOT_EXECUTED ? HR_NOT_EXECUTED
                                                             : HR_MAYBE_EXECUTED,
                     now);
    }
    if (entry->kind == HR_ENTRY_DOUBT) {
        hr_doubt_step(journal, entry, now);
    }
}
