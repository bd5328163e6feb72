/* Two nodes may admit the same id while its anchor's owner is silent. Exactly one of them must stay charged.
 *
 * The admission that the owner learns of first wins, whichever was decided first. For a claim with the ticket T, the
 * owner consults its table of ids, in this order:
 *
 *   the id is being decided     no verdict; the claim is resent
 *   the id has a marker         FIRST if the marker holds T, else DUPLICATE
 *   its answer is an admission  DUPLICATE: the owner has admitted the id itself
 *   otherwise                   FIRST; it stores a marker that holds T, and then the claim's answer
 *
 * A claimant marks its own table too, because it may become the owner before the verdict. Its claim would then win
 * against the old owner's admission. So the copy of that admission, a rival, makes the claim lose at once.
 *
 * A claim that has no verdict when its id expires counts as FIRST, so too little is never charged. */
#include <string.h>

#include "base/assert.h"
#include "base/defect.h"
#include "base/feature_level.h"
#include "base/minmax.h"
#include "gossip/message/protocol_level.h"
#include "limiter/adjust/adjust.h"
#include "region/fallback/late_charges_state.h"
#include "rpc/api/compact.h"
#include "rpc/api/params.h"

/* A hint is resent to the same owner after this fraction of its age, so that a silent one is not flooded. */
#define RESEND_PARTS 4

/* A renewal waits at most ADOPTION_TICKS for its lease's adoption. That must be less than HR_CALL_DEFER_NS, after which
 * the router fails the renewal. */
#define ADOPTION_TICK_NS (32 * HR_NS_PER_MS)
#define ADOPTION_TICKS 8

/* --- as the owner --- */

static enum hr_err find(const struct hr_late_charges *charges, struct hr_id128 key, hr_ns now,
                        struct hr_span *ret_bytes)
{
    return charges->config.ids.find(charges->config.ids.user, key, now, ret_bytes);
}

/* Adds an entry to the table of ids, with the id's anchor and ttl. False: the key is taken, or the table is full. */
static bool store(const struct hr_late_charges *charges, struct hr_id128 key, const struct hr_request_id *id,
                  struct hr_span bytes, hr_ns now)
{
    hr_assert(id->ttl_ms >= 1 && id->ttl_ms <= HR_ID_TTL_MS_MAX); /* the decoders reject any other */
    const struct hr_request_id entry = {key, id->anchor, id->ttl_ms};
    return charges->config.ids.add(charges->config.ids.user, &entry, bytes, now);
}

static struct hr_id128 marker_of(struct hr_id128 key)
{
    return hr_late_key((struct hr_id128){1, 2}, key);
}

/* Records the ticket as that of the id's first admission. False: the id has a marker already, or the table is full. */
static bool mark(struct hr_late_charges *charges, const struct hr_request_id *id, struct hr_id128 ticket, hr_ns now)
{
    uint8_t bytes[sizeof(ticket)];
    struct hr_le_writer out = hr_le_writer_of(bytes, sizeof(bytes));
    hr_le_write_id(&out, ticket);
    return store(charges, marker_of(id->key), id, (struct hr_span){(const char *)bytes, sizeof(bytes)}, now);
}

/* False: the id has no marker. */
static bool find_marker(const struct hr_late_charges *charges, struct hr_id128 key, hr_ns now,
                        struct hr_id128 *ret_ticket)
{
    struct hr_span bytes;
    if (find(charges, marker_of(key), now, &bytes) != HR_OK) {
        return false;
    }
    struct hr_le_reader in = hr_le_reader_of(bytes);
    *ret_ticket = hr_le_read_id(&in);
    return true;
}

/* A remembered denial has charged nothing, so a claim wins against it. An answer is stored only after its marker, or a
 * resent claim would take its own answer for an earlier admission. */
static bool serve_claim(struct hr_late_charges *charges, struct hr_late_charges_item *item, hr_ns now)
{
    const struct hr_request_id id = {item->id, item->counter.id, item->ttl_ms};
    struct hr_span found;
    struct hr_id128 winner;
    enum hr_err err = find(charges, id.key, now, &found);
    if (err == HR_E_PENDING) {
        return false;
    }
    bool is_first = err != HR_OK || !hr_is_admission(found);
    if (find_marker(charges, id.key, now, &winner)) {
        is_first = hr_id128_equal(winner, item->ticket) || hr_defect(CLAIM_TWICE);
    } else if (is_first && mark(charges, &id, item->ticket, now) && item->answer.bytes > 0 &&
               !hr_defect(CLAIM_FORGETS)) {
        (void)store(charges, id.key, &id, item->answer, now);
    }
    item->verb = is_first ? HR_LATE_CHARGES_FIRST : HR_LATE_CHARGES_DUPLICATE;
    return true;
}

static bool serve_refund(struct hr_late_charges *charges, const struct hr_late_charges_item *item, struct hr_now now)
{
    uint8_t unused;
    if (hr_recent_find(&charges->closed, item->ticket.hi, item->ticket.lo, &unused) || hr_defect(DUPLICATE_KEPT)) {
        return true;
    }
    const struct hr_request request = {.cost = item->units, .age_ms = (uint64_t)(item->age_ns / HR_NS_PER_MS)};
    struct hr_counter counter = item->counter;
    counter.terms.has_cost = false; /* the units already include it */
    if (hr_limiter_adjust_part(charges->config.limiter, &request, (struct hr_adjustment){.kind = HR_ADJUST_REFUND},
                               (struct hr_counters){&counter, 1}, now) == HR_E_PENDING) {
        return false;
    }
    hr_recent_add(&charges->closed, item->ticket.hi, item->ticket.lo, 0);
    return true;
}

static bool serve_adoption(struct hr_late_charges *charges, const struct hr_late_charges_item *item, struct hr_now now)
{
    uint8_t unused;
    const struct hr_late_charge slots = {.units = item->units, .since = hr_clamp_time(now.steady - item->age_ns)};
    return hr_recent_find(&charges->released, item->ticket.hi, item->ticket.lo, &unused) ||
           hr_limiter_adopt_lease(charges->config.limiter, item->counter, item->ticket, slots, now) != HR_E_FULL;
}

bool hr_hints_awaits_adoption(struct hr_late_charges *charges, struct hr_id128 lease, hr_ns now)
{
    uint8_t unused, tick = (uint8_t)(now / ADOPTION_TICK_NS), first_tick;
    if (!hr_limiter_is_unadopted(charges->config.limiter, lease) ||
        hr_recent_find(&charges->released, lease.hi, lease.lo, &unused)) {
        return false;
    }
    if (!hr_recent_find(&charges->awaited, lease.hi, lease.lo, &first_tick)) {
        hr_recent_add(&charges->awaited, lease.hi, lease.lo, tick);
        return true;
    }
    return (uint8_t)(tick - first_tick) < ADOPTION_TICKS;
}

void hr_hints_note_release(struct hr_late_charges *charges, struct hr_id128 lease)
{
    if (!hr_defect(RELEASE_UNDONE)) {
        hr_recent_add(&charges->released, lease.hi, lease.lo, 0);
    }
}

static void release_here(struct hr_late_charges *charges, struct hr_id128 lease, struct hr_now now)
{
    hr_hints_note_release(charges, lease);
    (void)hr_limiter_release(charges->config.limiter, lease, now);
}

/* Applies a hint and turns the item into its acknowledgement. False: it cannot be applied here now. A RELEASE also
 * frees the slot in a standby's allowance. */
static bool serve(struct hr_late_charges *charges, struct hr_late_charges_item *item, struct hr_now now)
{
    const enum hr_late_charges_verb verb = item->verb;
    hr_assert(hr_late_charges_is_hint(verb));
    if (verb == HR_LATE_CHARGES_RELEASE) {
        release_here(charges, item->ticket, now);
    }
    if (hr_place_of(&charges->config.places, item->counter.id, now.steady).kind != HR_PLACE_HERE) {
        return false;
    }
    charges->has_served = true;
    if (verb == HR_LATE_CHARGES_CLAIM) {
        return serve_claim(charges, item, now.steady);
    }
    item->verb = hr_late_charges_acknowledgement(verb);
    return verb == HR_LATE_CHARGES_RELEASE ||
           (verb == HR_LATE_CHARGES_REFUND ? serve_refund(charges, item, now) : serve_adoption(charges, item, now));
}

/* --- recording --- */

/* Hints and doubts leave half of the entries to accounts. */
static bool has_room(const struct hr_late_charges *charges, uint32_t count)
{
    return charges->count + count <= charges->config.entries_max / 2;
}

static struct hr_hint *add(struct hr_late_charges *charges, struct hr_id128 key, struct hr_counter counter,
                           enum hr_late_charges_verb verb, hr_ns now)
{
    hr_assert(has_room(charges, 1));
    struct hr_late_entry *entry = hr_late_insert(charges, key, counter, now);
    entry->state = HR_LATE_HINT;
    entry->hint = (struct hr_hint){.verb = verb, .charge.since = now};
    return &entry->hint;
}

static bool is_claim(const struct hr_late_entry *entry)
{
    return entry != NULL && entry->state == HR_LATE_HINT && entry->hint.verb == HR_LATE_CHARGES_CLAIM;
}

/* The key of a claim's charge or refund. */
static struct hr_id128 key_in_claim(struct hr_id128 ticket, uint32_t number)
{
    return hr_late_key(ticket, (struct hr_id128){0, number});
}

/* The claim is also opened if another marker has arrived while the request was decided. It will lose, and that undoes
 * its charges. */
bool hr_hints_claim(struct hr_late_charges *charges, const struct hr_id_claim *claim, uint32_t count_max,
                    struct hr_now now, struct hr_id128 *ret_ticket)
{
    if (!has_room(charges, count_max + 1)) {
        return false;
    }
    const struct hr_request_id *id = &claim->id;
    const struct hr_id128 ticket = hr_late_key(id->key, (struct hr_id128){charges->config.self, ++charges->serial});
    struct hr_id128 winner;
    if (!mark(charges, id, ticket, now.steady) && !find_marker(charges, id->key, now.steady, &winner)) {
        return false;
    }
    add(charges, ticket, (struct hr_counter){.id = id->anchor}, HR_LATE_CHARGES_CLAIM, now.steady)->claim = *claim;
    *ret_ticket = ticket;
    return true;
}

void hr_hints_add_to_claim(struct hr_late_charges *charges, struct hr_id128 ticket, struct hr_counter counter,
                           uint64_t cost, bool is_owed, struct hr_now now)
{
    struct hr_late_entry *claim = hr_late_find(charges, ticket);
    hr_assert(is_claim(claim));
    hr_assert(claim->hint.sent_to == 0); /* a verdict must not arrive before all costs are added */
    hr_assert(cost > 0);
    const struct hr_id128 key = key_in_claim(ticket, claim->hint.claim_count++);
    struct hr_hint *hint =
        add(charges, key, counter, is_owed ? HR_LATE_CHARGES_CHARGE : HR_LATE_CHARGES_REFUND, now.steady);
    hr_limiter_age_charge(charges->config.limiter, counter, &hint->charge, now); /* notes the calendar period */
    hint->charge.units = cost;
    hint->is_held_back = true;
}

void hr_hints_adopt(struct hr_late_charges *charges, struct hr_counter counter, struct hr_id128 lease, uint64_t slots,
                    struct hr_now now)
{
    if (has_room(charges, 1) && hr_late_find(charges, lease) == NULL) {
        add(charges, lease, counter, HR_LATE_CHARGES_ADOPT, now.steady)->charge.units = slots;
    } else {
        charges->dropped += slots;
    }
}

/* A lease's id gives its counter's partition, so it stands in for the counter. Clients may send any id. */
bool hr_hints_release(struct hr_late_charges *charges, struct hr_id128 lease, struct hr_now now)
{
    const struct hr_places *places = &charges->config.places;
    const struct hr_late_charges_item item = {.verb = HR_LATE_CHARGES_RELEASE, .counter.id = lease, .ticket = lease};
    struct hr_late_entry *entry = hr_late_find(charges, lease);
    if (entry == NULL && lease.hi != 0 && has_room(charges, 1)) {
        (void)add(charges, lease, item.counter, item.verb, now.steady);
    } else if (entry != NULL && entry->state == HR_LATE_HINT &&
               (entry->hint.verb == HR_LATE_CHARGES_ADOPT || entry->hint.verb == item.verb)) {
        entry->hint = (struct hr_hint){.verb = item.verb, .charge.since = now.steady};
    } else {
        return false;
    }
    release_here(charges, lease, now);
    const struct hr_place copy = hr_place_of_copy(places, lease, now.steady);
    if (copy.kind == HR_PLACE_AT) {
        hr_late_queue(charges, copy.member, &item);
        hr_late_flush(charges, now.steady);
    }
    return true;
}

/* --- delivery --- */

/* Leaves the entry idle and empty, for the scan to remove. */
static void finish(struct hr_late_entry *entry)
{
    hr_assert(entry->state == HR_LATE_HINT && !entry->hint.is_held_back);
    const struct hr_id128 key = entry->key;
    memset(entry, 0, sizeof(*entry));
    entry->key = key;
}

/* Ends a claim. A winner's owed costs become late charges; a loser's refunds are released for sending. The rest is
 * dropped. Without a verdict, `call` is the unanswered call that may have charged the same counters. */
static void end_claim(struct hr_late_charges *charges, struct hr_late_entry *claim, bool is_duplicate,
                      struct hr_unanswered call, struct hr_now now)
{
    hr_assert(is_claim(claim));
    for (uint32_t i = 0; i < claim->hint.claim_count; i++) {
        struct hr_late_entry *entry = hr_late_find(charges, key_in_claim(claim->key, i));
        hr_assert(entry != NULL && entry->state == HR_LATE_HINT && entry->hint.is_held_back);
        struct hr_hint *hint = &entry->hint;
        hr_assert(hint->verb == HR_LATE_CHARGES_CHARGE || hint->verb == HR_LATE_CHARGES_REFUND);
        hint->is_held_back = false;
        if (hint->verb == HR_LATE_CHARGES_CHARGE && !is_duplicate) {
            hr_limiter_age_charge(charges->config.limiter, entry->counter, &hint->charge, now);
            hr_late_add(charges, entry->counter, hint->charge, call, now);
        }
        if (hint->verb == HR_LATE_CHARGES_CHARGE || !is_duplicate) {
            finish(entry);
        }
    }
    finish(claim);
}

/* The key under which a rival's answer is kept while its id is pending here. */
static struct hr_id128 rival_of(struct hr_id128 key)
{
    return hr_late_key((struct hr_id128){3, 4}, key);
}

void hr_hints_note_undecided(struct hr_late_charges *charges, const struct hr_request_id *id, hr_ns now)
{
    struct hr_span answer;
    if (find(charges, rival_of(id->key), now, &answer) == HR_OK) {
        (void)store(charges, id->key, id, answer, now);
    }
}

/* If this worker has claimed the id already, the marker names that claim, which ends as a duplicate. If the request is
 * still being decided, it may open a claim later. The marker stored here has a zero ticket, which matches no claim, so
 * that claim will lose. */
void hr_hints_note_rival(struct hr_late_charges *charges, const struct hr_request_id *id, struct hr_span answer,
                         struct hr_now now)
{
    struct hr_span found;
    struct hr_id128 ticket;
    if (find(charges, id->key, now.steady, &found) == HR_E_PENDING) {
        (void)store(charges, rival_of(id->key), id, answer, now.steady);
    }
    if (mark(charges, id, (struct hr_id128){0, 0}, now.steady) || !find_marker(charges, id->key, now.steady, &ticket)) {
        return;
    }
    struct hr_late_entry *own = hr_late_find(charges, ticket);
    if (is_claim(own)) {
        end_claim(charges, own, true, (struct hr_unanswered){0}, now);
    }
}

static void acknowledge(struct hr_late_charges *charges, struct hr_late_entry *entry, enum hr_late_charges_verb verb,
                        struct hr_now now)
{
    bool is_duplicate = verb == HR_LATE_CHARGES_DUPLICATE;
    if (is_claim(entry) && (is_duplicate || verb == HR_LATE_CHARGES_FIRST)) {
        end_claim(charges, entry, is_duplicate, (struct hr_unanswered){0}, now);
    } else if (!entry->hint.is_held_back && verb == hr_late_charges_acknowledgement(entry->hint.verb)) {
        /* The lease's release will go to the owner, so it must not keep a slot of this worker's allowance. */
        if (verb == HR_LATE_CHARGES_ADOPTED && hr_limiter_is_unadopted(charges->config.limiter, entry->key)) {
            (void)hr_limiter_release(charges->config.limiter, entry->key, now);
        }
        finish(entry);
    }
}

static bool is_too_old(const struct hr_members *members, struct hr_place owner)
{
    uint32_t node = owner.kind == HR_PLACE_AT ? hr_members_find_node(members, owner.member) : HR_MEMBER_NONE;
    return node != HR_MEMBER_NONE && hr_member_level(&members->all[node]) < HR_LEVEL_HINTS;
}

/* A claim ends with its id's ttl, because the owner would have forgotten an earlier admission by then. */
void hr_hint_step(struct hr_late_charges *charges, struct hr_late_entry *entry, struct hr_now now)
{
    struct hr_hint *hint = &entry->hint;
    hr_assert(entry->state == HR_LATE_HINT);
    if (hint->is_held_back) {
        return;
    }
    hr_assert(hr_late_charges_is_hint(hint->verb)); /* a CHARGE never outlasts its claim */
    const struct hr_place owner = hr_place_of(&charges->config.places, entry->counter.id, now.steady);
    const hr_ns age_ns = hr_clamp_time(now.steady - hint->charge.since);
    const int64_t ttl_ms = hint->claim.id.ttl_ms - hr_ms_ceil(age_ns);
    struct hr_late_charges_item item = {.verb = hint->verb,
                                        .counter = entry->counter,
                                        .ticket = entry->key,
                                        .units = hint->charge.units,
                                        .age_ns = age_ns,
                                        .id = hint->claim.id.key,
                                        .ttl_ms = (uint16_t)hr_max(ttl_ms, 0)};
    bool is_unsupported = is_too_old(charges->config.members, owner);
    if (is_claim(entry) && (is_unsupported || ttl_ms <= 0)) {
        end_claim(charges, entry, false, hint->claim.call, now);
    } else if (is_unsupported) {
        finish(entry);
    } else if (owner.kind == HR_PLACE_HERE && serve(charges, &item, now)) {
        acknowledge(charges, entry, item.verb, now);
    } else if (owner.kind == HR_PLACE_AT && (owner.member != hint->sent_to || now.steady >= hint->resend_at)) {
        hint->sent_to = owner.member;
        hint->resend_at = now.steady + hr_min(age_ns / RESEND_PARTS, HR_NS_PER_S);
        hr_late_queue(charges, owner.member, &item);
    }
}

void hr_hint_receive(struct hr_late_charges *charges, uint64_t from, struct hr_late_charges_item *item,
                     struct hr_now now)
{
    struct hr_late_entry *entry = hr_late_find(charges, item->ticket);
    if (!hr_late_charges_is_hint(item->verb)) {
        if (entry != NULL && entry->state == HR_LATE_HINT) {
            acknowledge(charges, entry, item->verb, now);
        }
    } else if (serve(charges, item, now)) {
        hr_late_queue(charges, from, item);
    }
}
