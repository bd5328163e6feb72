#include "base/assert.h"
#include "base/minmax.h"
#include "limiter/fallback/fallback.h"
#include "limiter/memory/estimates.h"
#include "region/fallback/journal_state.h"
#include "region/routing/call_wire.h"

/* A scan visits as many entries per step as fit into one message, and pauses between passes. This paces resends. */
#define STEP_NS (4 * HR_NS_PER_MS)
#define PASS_NS (20 * HR_NS_PER_MS)

/* An item that arrives after its CLOSE is ignored if its ticket was closed recently, or if the message is older than
 * MESSAGE_AGE_NS_MAX. */
#define RECENT_MAX 8192U
#define MESSAGE_AGE_NS_MAX (500 * HR_NS_PER_MS)

struct hr_journal *hr_journal_init(const struct hr_journal_config *config, struct hr_bump *bump)
{
    struct hr_journal *journal = hr_bump_take(bump, 1, sizeof(*journal), 64), measured;
    struct hr_journal *parts = journal != NULL ? journal : &measured;
    parts->entries = hr_bump_take(bump, config->entries_max, sizeof(*parts->entries), 64);
    parts->unsaved = hr_bump_take(bump, hr_journal_unsaved_max(config), sizeof(*parts->unsaved), 64);
    hr_slots_init(&parts->slots, config->entries_max, bump);
    hr_id_index_init(&parts->index, config->entries_max, bump);
    hr_executed_init(&parts->executed, config->executed_max, bump);
    hr_recent_init(&parts->closed, RECENT_MAX, bump);
    hr_recent_init(&parts->released, RECENT_MAX, bump);
    hr_recent_init(&parts->awaited, RECENT_MAX, bump);
    if (journal != NULL) {
        journal->config = *config;
        journal->wake_at = journal->oldest_at = journal->scan_oldest_at = INT64_MAX;
        journal->serial = config->first_serial;
        hr_limiter_estimates(config->limiter)->defer_refund = hr_journal_defer_refund;
        hr_limiter_estimates(config->limiter)->user = journal;
    }
    return journal;
}

/* --- messages --- */

static void receive_item(struct hr_journal *journal, uint64_t from, struct hr_journal_item *item, struct hr_now now)
{
    switch (item->verb) {
    case HR_JOURNAL_CHARGE:
    case HR_JOURNAL_CHARGED:
    case HR_JOURNAL_REFUND:
    case HR_JOURNAL_REFUNDED:
    case HR_JOURNAL_CLOSE:
    case HR_JOURNAL_CLOSED:
        hr_delivery_receive(journal, from, item, now);
        break;
    case HR_JOURNAL_ASK:
    case HR_JOURNAL_VERIFY:
    case HR_JOURNAL_EXECUTED:
    case HR_JOURNAL_NOT_EXECUTED:
    case HR_JOURNAL_MAYBE_EXECUTED:
    case HR_JOURNAL_PASSED_ON:
        hr_doubt_receive(journal, from, item, now);
        break;
    case HR_JOURNAL_CLAIM:
    case HR_JOURNAL_FIRST:
    case HR_JOURNAL_DUPLICATE:
        hr_claim_receive(journal, from, item, now);
        break;
    case HR_JOURNAL_ADOPT:
    case HR_JOURNAL_ADOPTED:
    case HR_JOURNAL_RELEASE:
    case HR_JOURNAL_RELEASED:
        hr_lease_entry_receive(journal, from, item, now);
        break;
    }
}

void hr_journal_receive(struct hr_journal *journal, uint64_t from, struct hr_span body, struct hr_now now)
{
    struct hr_le_reader in;
    struct hr_wire_age age;
    struct hr_journal_item item;
    if (hr_wire_open_calls(body, &in, &age) != HR_OK) {
        return;
    }
    hr_ns age_ns = hr_heard_age(age.stamp, age.ago_ns, now.steady);
    if (age_ns < 0 || age_ns > MESSAGE_AGE_NS_MAX) {
        return;
    }
    for (uint32_t i = 0; i < HR_JOURNAL_ITEMS_MAX && hr_wire_get_journal_item(&in, &item) == HR_OK; i++) {
        /* Units age in transit too, or a slow message would make them count beyond their period or ttl. */
        item.age_ns = hr_clamp_time(item.age_ns + age_ns);
        if (item.verb == HR_JOURNAL_CHARGE && item.has_stamp &&
            !hr_limiter_is_billed(journal->config.limiter, item.counter.name)) {
            item.stamp_ns = hr_clamp_time(item.stamp_ns + age_ns); /* see hr_journal_item */
        }
        receive_item(journal, from, &item, now);
    }
    hr_journal_flush(journal, now.steady);
}

/* --- time --- */

static void step(struct hr_journal *journal, struct hr_journal_entry *entry, struct hr_now now)
{
    switch (entry->kind) {
    case HR_ENTRY_ACCOUNT:
    case HR_ENTRY_CHARGE:
    case HR_ENTRY_REFUND:
    case HR_ENTRY_CLOSE:
        hr_delivery_step(journal, entry, now);
        break;
    case HR_ENTRY_DOUBT:
        hr_doubt_step(journal, entry, now);
        break;
    case HR_ENTRY_ADOPT:
    case HR_ENTRY_RELEASE:
        hr_lease_entry_step(journal, entry, now);
        break;
    case HR_ENTRY_CLAIM:
        hr_claim_step(journal, entry, now);
        break;
    case HR_ENTRY_ENDED:
        break;
    }
}

static void scan(struct hr_journal *journal, struct hr_now now)
{
    hr_assert(journal->outgoing_count == 0); /* a step may fill the whole queue */
    hr_assert(journal->scan_at <= journal->slots.count);
    if (journal->scan_at == 0) {
        journal->scan_at = journal->slots.count;
    }
    for (uint32_t i = 0; i < HR_JOURNAL_ITEMS_MAX && journal->scan_at > 0; i++) {
        const uint32_t slot = journal->slots.order[--journal->scan_at];
        struct hr_journal_entry *entry = &journal->entries[slot];
        step(journal, entry, now);
        if (entry->kind != HR_ENTRY_ENDED) {
            journal->scan_oldest_at = hr_min(journal->scan_oldest_at, entry->made_at);
        } else if (entry->record == 0 || hr_journal_is_stored(journal, entry)) {
            hr_slots_free(&journal->slots, slot);
        }
    }
    hr_journal_flush(journal, now.steady);
    if (journal->scan_at == 0) {
        journal->oldest_at = journal->scan_oldest_at;
        journal->scan_oldest_at = INT64_MAX;
    }
    journal->wake_at = journal->slots.count == 0 ? INT64_MAX : now.steady + (journal->scan_at > 0 ? STEP_NS : PASS_NS);
}

bool hr_journal_tick(struct hr_journal *journal, struct hr_now now)
{
    journal->has_served = false;
    if (now.steady >= journal->wake_at) {
        scan(journal, now);
    }
    return journal->has_served;
}

hr_ns hr_journal_deadline(const struct hr_journal *journal)
{
    return journal->wake_at;
}

/* --- accessors --- */

struct hr_executed *hr_journal_executed(struct hr_journal *journal)
{
    return &journal->executed;
}

struct hr_journal_progress *hr_journal_progress(struct hr_journal *journal)
{
    return &journal->progress;
}

enum hr_backlog hr_journal_backlog(const struct hr_journal *journal)
{
    return journal->backlogs[HR_BACKLOG_CHARGES] > 0   ? HR_BACKLOG_CHARGES
           : journal->backlogs[HR_BACKLOG_CHANGES] > 0 ? HR_BACKLOG_CHANGES
                                                       : HR_BACKLOG_NONE;
}

struct hr_journal_counts hr_journal_counts(const struct hr_journal *journal)
{
    return (struct hr_journal_counts){.charged = journal->charged,
                                      .dropped = journal->dropped,
                                      .entries = journal->slots.count,
                                      .entries_max = journal->config.entries_max,
                                      .oldest_at = journal->slots.count == 0 ? INT64_MAX : journal->oldest_at};
}
