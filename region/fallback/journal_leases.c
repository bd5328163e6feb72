#include "base/defect.h"
#include "region/fallback/journal_state.h"

/* A renewal waits at most ADOPTION_TICKS for its lease's adoption. That must be less than HR_CALL_DEFER_NS, after which
 * the router fails the renewal. */
#define ADOPTION_TICK_NS (32 * HR_NS_PER_MS)
#define ADOPTION_TICKS 8

/* --- as the owner --- */

bool hr_journal_awaits_adoption(struct hr_journal *journal, struct hr_id128 lease, hr_ns now)
{
    uint8_t unused, tick = (uint8_t)(now / ADOPTION_TICK_NS), first_tick;
    if (!hr_limiter_is_unadopted(journal->config.limiter, lease) ||
        hr_recent_find(&journal->released, lease.hi, lease.lo, &unused)) {
        return false;
    }
    if (!hr_recent_find(&journal->awaited, lease.hi, lease.lo, &first_tick)) {
        hr_recent_add(&journal->awaited, lease.hi, lease.lo, tick);
        return true;
    }
    return (uint8_t)(tick - first_tick) < ADOPTION_TICKS;
}

void hr_journal_note_release(struct hr_journal *journal, struct hr_id128 lease)
{
    if (!hr_defect(RELEASE_UNDONE)) {
        hr_recent_add(&journal->released, lease.hi, lease.lo, 0);
    }
}

static void release_here(struct hr_journal *journal, struct hr_id128 lease, struct hr_now now)
{
    hr_journal_note_release(journal, lease);
    (void)hr_limiter_release(journal->config.limiter, lease, now);
}

/* Applies an ADOPT or RELEASE and turns the item into its acknowledgement. False: it cannot be applied here now. A
 * RELEASE also frees the slot in a standby's allowance. */
static bool serve(struct hr_journal *journal, struct hr_journal_item *item, struct hr_now now)
{
    uint8_t unused;
    const bool is_release = item->verb == HR_JOURNAL_RELEASE;
    if (is_release) {
        release_here(journal, item->ticket, now);
    }
    if (hr_place_of(&journal->config.places, item->counter.id, now.steady).kind != HR_PLACE_HERE) {
        return false;
    }
    journal->has_served = true;
    item->verb = hr_journal_acknowledgement(item->verb);
    const struct hr_late_charge slots = {.units = item->units, .since = hr_clamp_time(now.steady - item->age_ns)};
    return is_release || hr_recent_find(&journal->released, item->ticket.hi, item->ticket.lo, &unused) ||
           hr_limiter_adopt_lease(journal->config.limiter, item->counter, item->ticket, slots, now) != HR_E_FULL;
}

/* --- as the sender --- */

static bool add(struct hr_journal *journal, enum hr_journal_kind kind, struct hr_counter counter, struct hr_id128 lease,
                uint64_t slots, hr_ns now)
{
    const struct hr_journal_entry entry = {
        .kind = kind, .key = lease, .counter = counter, .charge = {.units = slots, .since = now}, .made_at = now};
    return lease.hi != 0 && hr_journal_find_entry(journal, lease) == NULL &&
           hr_journal_has_room(journal, HR_ROOM_HINTS, 1) && hr_journal_add_entry(journal, &entry, now) != NULL;
}

void hr_journal_adopt(struct hr_journal *journal, struct hr_counter counter, struct hr_id128 lease, uint64_t slots,
                      struct hr_now now)
{
    counter.terms.has_max_wait = false; /* the owner may be too old to know these terms */
    counter.terms.options = 0;
    journal->dropped += add(journal, HR_ENTRY_ADOPT, counter, lease, slots, now.steady) ? 0 : slots;
}

/* A lease's id gives its counter's partition, so it stands in for the counter. Clients may send any id. */
bool hr_journal_release(struct hr_journal *journal, struct hr_id128 lease, struct hr_now now)
{
    const struct hr_journal_item item = {.verb = HR_JOURNAL_RELEASE, .counter.id = lease, .ticket = lease};
    struct hr_journal_entry *entry = hr_journal_find_entry(journal, lease);
    if (entry != NULL && (entry->kind == HR_ENTRY_ADOPT || entry->kind == HR_ENTRY_RELEASE)) {
        hr_journal_set_kind(journal, entry, HR_ENTRY_RELEASE, now.steady);
    } else if (!add(journal, HR_ENTRY_RELEASE, item.counter, lease, 0, now.steady)) {
        return false;
    }
    release_here(journal, lease, now);
    const struct hr_place copy = hr_place_of_copy(&journal->config.places, lease, now.steady);
    if (copy.kind == HR_PLACE_AT) {
        hr_journal_queue(journal, copy.member, &item);
        hr_journal_flush(journal, now.steady);
    }
    return true;
}

static void acknowledge(struct hr_journal *journal, struct hr_journal_entry *entry, struct hr_now now)
{
    /* The owner has the lease now and will get its release, so free its slot in this worker's allowance. */
    if (entry->kind == HR_ENTRY_ADOPT && hr_limiter_is_unadopted(journal->config.limiter, entry->key)) {
        (void)hr_limiter_release(journal->config.limiter, entry->key, now);
    }
    hr_journal_set_kind(journal, entry, HR_ENTRY_ENDED, now.steady);
}

/* ADOPT and RELEASE are idempotent, so they need not wait for the store. */
void hr_lease_entry_step(struct hr_journal *journal, struct hr_journal_entry *entry, struct hr_now now)
{
    const struct hr_place owner = hr_journal_owner(journal, entry, now.steady);
    struct hr_journal_item item = {.verb = entry->kind == HR_ENTRY_ADOPT ? HR_JOURNAL_ADOPT : HR_JOURNAL_RELEASE,
                                   .counter = entry->counter,
                                   .ticket = entry->key,
                                   .units = entry->charge.units,
                                   .age_ns = hr_clamp_time(now.steady - entry->charge.since)};
    if (owner.kind == HR_PLACE_AT) {
        hr_journal_send(journal, entry, owner.member, &item, now.steady);
    } else if (owner.kind == HR_PLACE_HERE && serve(journal, &item, now)) {
        acknowledge(journal, entry, now);
    }
}

void hr_lease_entry_receive(struct hr_journal *journal, uint64_t from, struct hr_journal_item *item, struct hr_now now)
{
    struct hr_journal_entry *entry = hr_journal_find_entry(journal, item->ticket);
    if (item->verb == HR_JOURNAL_ADOPT || item->verb == HR_JOURNAL_RELEASE) {
        if (serve(journal, item, now)) {
            hr_journal_queue(journal, from, item);
        }
    } else if (entry != NULL && entry->kind == (item->verb == HR_JOURNAL_ADOPTED ? HR_ENTRY_ADOPT : HR_ENTRY_RELEASE)) {
        acknowledge(journal, entry, now);
    }
}
