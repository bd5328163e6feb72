/* A worker that gets no answer cannot tell whether its message was carried out. It assumes not, records a doubt for
 * each counter, and asks the silent worker once that is reachable. A doubt about a request with an id takes the verdict
 * of its claim instead (journal_claims.c). The first verdict is final:
 *
 *   not executed    a change that was held back is added
 *   executed        the doubt's remedy is applied
 *   maybe executed  as for "not executed", and the counter is marked
 *
 * A change is held back only while its owner can be expected to answer. After a failover it is added, so that the limit
 * holds, and its remedy becomes an undo. A rate's doubt ends then: a merge by maximum cannot count the change twice. */
#include "base/assert.h"
#include "base/defect.h"
#include "base/feature_level.h"
#include "limiter/fallback/fallback.h"
#include "limiter/memory/estimates.h"
#include "region/fallback/journal_state.h"

/* Longer than a change of owners takes to reach all nodes. */
#define PATIENCE_NS HR_NS_PER_S

/* By then a node that has started knows all members that are left. */
#define UNKNOWN_NS (30 * HR_NS_PER_S)

/* --- verdicts --- */

static void release(struct hr_journal *journal, struct hr_journal_entry *entry, struct hr_now now)
{
    if (entry->doubt.remedy == HR_REMEDY_DROP) {
        /* A refund may have found less than its units, and then cannot be undone exactly. */
        entry->doubt.remedy = entry->is_refund ? HR_REMEDY_UNDO_AND_MARK : HR_REMEDY_UNDO;
        hr_journal_note_change(journal, entry, now.steady);
        (void)hr_journal_apply_entry(journal, entry, entry->is_refund, now);
    }
}

static void apply_remedy(struct hr_journal *journal, struct hr_journal_entry *entry, struct hr_now now)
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
        hr_journal_mark_entry(journal, entry);
    }
}

void hr_doubt_end(struct hr_journal *journal, struct hr_journal_entry *entry, enum hr_execution verdict,
                  struct hr_now now)
{
    hr_assert(entry->kind == HR_ENTRY_DOUBT);
    if (verdict == HR_MAYBE_EXECUTED) {
        hr_journal_mark_entry(journal, entry);
    }
    (verdict == HR_EXECUTED ? apply_remedy : release)(journal, entry, now);
    hr_journal_set_kind(journal, entry, HR_ENTRY_ENDED, now.steady);
}

/* --- asking --- */

bool hr_journal_add_doubt(struct hr_journal *journal, const struct hr_journal_change *change,
                          const struct hr_doubt *doubt, struct hr_now now)
{
    hr_assert(doubt->since <= now.steady);
    struct hr_journal_entry entry = hr_journal_entry_of(journal, change, now);
    const bool has_claim = doubt->member == 0 && doubt->ticket.hi != 0;
    struct hr_journal_entry *claim = has_claim ? hr_journal_find_entry(journal, doubt->ticket) : NULL;
    if ((doubt->member == 0 && claim == NULL) || !hr_journal_has_room(journal, HR_ROOM_HINTS, 1)) {
        hr_journal_mark_entry(journal, &entry);
        return doubt->remedy != HR_REMEDY_DROP || hr_journal_apply_entry(journal, &entry, entry.is_refund, now);
    }
    entry.kind = HR_ENTRY_DOUBT;
    entry.doubt = *doubt;
    entry.key = claim != NULL ? hr_doubt_key(claim->key, claim->claim.doubt_count++) : hr_journal_new_ticket(journal);
    entry.sent_to = doubt->member;
    (void)hr_journal_add_entry(journal, &entry, now.steady);
    return true;
}

static void ask(struct hr_journal *journal, struct hr_journal_entry *entry, hr_ns now)
{
    const struct hr_doubt *doubt = &entry->doubt;
    const struct hr_journal_item item = {
        .verb = hr_journal_level_of(journal, doubt->member) >= HR_LEVEL_JOURNAL ? HR_JOURNAL_ASK : HR_JOURNAL_VERIFY,
        .counter.id = entry->key,
        .ticket = doubt->ticket,
        .age_ns = hr_clamp_time(now - doubt->since),
    };
    hr_journal_send(journal, entry, doubt->member, &item, now);
}

/* True if a change by the silent worker would count in addition to this one, and so may need an undo. False for a rate
 * after a failover, because rates are merged by maximum. A lease can be released at any owner. */
static bool is_undoable(const struct hr_journal *journal, const struct hr_journal_entry *entry, hr_ns now)
{
    const struct hr_estimates *estimates = hr_limiter_estimates(journal->config.limiter);
    return entry->doubt.remedy == HR_REMEDY_RELEASE || entry->is_quota ||
           !hr_estimates_has_failed_over(estimates, entry->counter.id, now - entry->doubt.since);
}

/* The worker to ask is out of contact. A LEFT node has answered all doubts, or else its absence is an incident. */
static void await_silent(struct hr_journal *journal, struct hr_journal_entry *entry, struct hr_now now)
{
    const struct hr_place owner = hr_journal_owner(journal, entry, now.steady);
    const struct hr_members *members = journal->config.members;
    const uint32_t node = hr_members_find_node(members, entry->doubt.member);
    const hr_ns age_ns = now.steady - entry->made_at;
    const bool is_replaced = (owner.kind == HR_PLACE_HERE || owner.kind == HR_PLACE_AT) &&
                             !hr_place_is_at_node_of(&owner, entry->doubt.member);
    if (!is_replaced || age_ns < PATIENCE_NS) {
        return;
    }
    if (node == HR_MEMBER_NONE && age_ns >= UNKNOWN_NS) {
        hr_doubt_end(journal, entry, HR_MAYBE_EXECUTED, now);
    } else if ((node != HR_MEMBER_NONE && members->all[node].state == HR_MEMBER_LEFT) ||
               !is_undoable(journal, entry, now.steady)) {
        hr_doubt_end(journal, entry, HR_NOT_EXECUTED, now);
    } else {
        release(journal, entry, now);
    }
}

/* True if the units no longer count. The lease of an aborted hold is never renewed, so it ends after one ttl. */
static bool has_expired(struct hr_journal *journal, struct hr_journal_entry *entry, struct hr_now now)
{
    if (entry->doubt.remedy == HR_REMEDY_RELEASE) {
        return now.steady - entry->made_at >= hr_limiter_lease_ttl_ns(journal->config.limiter, entry->counter.name);
    }
    return !entry->is_refund && !hr_journal_age_entry(journal, entry, now);
}

void hr_doubt_step(struct hr_journal *journal, struct hr_journal_entry *entry, struct hr_now now)
{
    const struct hr_doubt *doubt = &entry->doubt;
    if (doubt->member == 0) {
        if (entry->is_restored) { /* its claim was not stored */
            hr_doubt_end(journal, entry, HR_MAYBE_EXECUTED, now);
        }
    } else if (has_expired(journal, entry, now)) {
        hr_journal_set_kind(journal, entry, HR_ENTRY_ENDED, now.steady);
    } else if (doubt->member == journal->config.self) { /* this worker may have executed it, as a temporary owner */
        hr_doubt_end(journal, entry, hr_executed_ask(&journal->executed, doubt->ticket, doubt->since, 0), now);
    } else if (hr_places_in_contact(&journal->config.places, doubt->member, now.steady)) {
        ask(journal, entry, now.steady);
    } else {
        await_silent(journal, entry, now);
    }
}

/* --- messages --- */

/* Answers an ASK or VERIFY. Old nodes add three cases. 0.2.0 may ask about an id (`period` is set), for which no note
 * is kept. If it has denied the check (`id` is set), it must not hear EXECUTED, or it would undo this admission. A
 * VERIFY has no age, and its sender does not know MAYBE_EXECUTED. */
static void answer(struct hr_journal *journal, uint64_t from, struct hr_journal_item *item, hr_ns now)
{
    const struct hr_journal_config *config = &journal->config;
    if (config->is_deciding != NULL && config->is_deciding(config->user, item->ticket)) {
        return;
    }
    const bool is_verify = item->verb == HR_JOURNAL_VERIFY, is_id = item->period > 0;
    const bool was_denied = item->id.hi != 0 || item->id.lo != 0;
    const uint32_t node = hr_members_find_node(config->members, from);
    const uint64_t asker = (node == HR_MEMBER_NONE ? from : config->members->all[node].id) + item->units;
    const enum hr_execution execution =
        hr_executed_ask(&journal->executed, item->ticket, is_verify ? INT64_MIN : now - item->age_ns, asker);
    if (execution == HR_EXECUTED && !was_denied) {
        item->verb = HR_JOURNAL_EXECUTED;
    } else {
        const bool is_certain = execution == HR_NOT_EXECUTED && !is_id;
        item->verb = is_certain || is_verify ? HR_JOURNAL_NOT_EXECUTED : HR_JOURNAL_MAYBE_EXECUTED;
    }
    hr_journal_queue(journal, from, item);
}

void hr_doubt_receive(struct hr_journal *journal, uint64_t from, struct hr_journal_item *item, struct hr_now now)
{
    if (item->verb == HR_JOURNAL_ASK || item->verb == HR_JOURNAL_VERIFY) {
        answer(journal, from, item, now.steady);
        return;
    }
    struct hr_journal_entry *entry = hr_journal_find_entry(journal, item->counter.id);
    if (entry != NULL && entry->kind == HR_ENTRY_DOUBT && entry->doubt.member == from) {
        hr_doubt_end(journal, entry,
                     item->verb == HR_JOURNAL_EXECUTED       ? HR_EXECUTED
                     : item->verb == HR_JOURNAL_NOT_EXECUTED ? HR_NOT_EXECUTED
                                                             : HR_MAYBE_EXECUTED,
                     now);
    }
}
