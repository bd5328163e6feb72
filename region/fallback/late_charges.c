#include <string.h>

#include "base/assert.h"
#include "base/minmax.h"
#include "gossip/message/protocol_level.h"
#include "region/fallback/late_charges_state.h"

/* A scan visits one message's worth of entries per step, and pauses between passes. This paces retransmissions. */
#define STEP_NS (4 * HR_NS_PER_MS)
#define PASS_NS (20 * HR_NS_PER_MS)

/* A CHARGE that arrives after its CLOSE finds no receipt. It is ignored if its ticket was closed recently, or if the
 * message is older than MESSAGE_AGE_NS_MAX. */
#define CLOSED_MAX 8192U
#define MESSAGE_AGE_NS_MAX (500 * HR_NS_PER_MS)

/* Admitted calls are remembered in sets of one cache line each, the newest first. */
#define CALLS_PER_SET 8U

struct hr_late_charges *hr_late_charges_init(const struct hr_late_charges_config *config, struct hr_bump *bump)
{
    struct hr_id_index index;
    struct hr_recent closed, released, awaited;
    struct hr_late_charges *charges = hr_bump_take(bump, 1, sizeof(*charges), 64);
    struct hr_late_entry *entries = hr_bump_take(bump, config->entries_max, sizeof(*entries), 64);
    uint64_t *admitted = hr_bump_take(bump, config->calls_max + CALLS_PER_SET, sizeof(*admitted), 64);
    hr_id_index_init(&index, config->entries_max, bump);
    hr_recent_init(&closed, CLOSED_MAX, bump);
    hr_recent_init(&released, CLOSED_MAX, bump);
    hr_recent_init(&awaited, CLOSED_MAX, bump);
    if (charges != NULL) {
        charges->config = *config;
        charges->entries = entries;
        charges->index = index;
        charges->wake_at = INT64_MAX;
        charges->serial = config->first_serial;
        charges->admitted = admitted;
        charges->closed = closed;
        charges->released = released;
        charges->awaited = awaited;
    }
    return charges;
}

/* --- entries --- */

struct hr_late_entry *hr_late_find(const struct hr_late_charges *charges, struct hr_id128 key)
{
    uint32_t slot = hr_id_index_find(&charges->index, key);
    return slot == HR_SLOT_NONE ? NULL : &charges->entries[slot];
}

struct hr_late_entry *hr_late_insert(struct hr_late_charges *charges, struct hr_id128 key, struct hr_counter counter,
                                     hr_ns now)
{
    hr_assert(charges->count < charges->config.entries_max);
    hr_assert(hr_late_find(charges, key) == NULL);
    struct hr_late_entry *entry = &charges->entries[charges->count];
    memset(entry, 0, sizeof(*entry));
    entry->key = key;
    entry->counter = counter;
    charges->wake_at = charges->count == 0 ? now + STEP_NS : charges->wake_at;
    hr_id_index_insert(&charges->index, key, charges->count++);
    return entry;
}

/* Moves the last entry into the gap. */
static void erase(struct hr_late_charges *charges, struct hr_late_entry *entry)
{
    hr_assert(hr_late_find(charges, entry->key) == entry);
    const struct hr_late_entry *last = &charges->entries[--charges->count];
    hr_id_index_erase(&charges->index, entry->key);
    if (entry != last) {
        *entry = *last;
        hr_id_index_erase(&charges->index, entry->key);
        hr_id_index_insert(&charges->index, entry->key, (uint32_t)(entry - charges->entries));
    }
}

/* Doubts leave half of the entries to accounts. If there is no room for a doubt, its cost is simply charged. */
static void add_doubt(struct hr_late_charges *charges, struct hr_late_entry *account, uint64_t cost,
                      struct hr_unanswered call, hr_ns now)
{
    hr_assert(cost > 0); /* only units in doubt keep the account alive */
    const struct hr_id128 ticket = {call.origin, call.id}, key = hr_late_key(account->key, ticket);
    if (charges->count >= charges->config.entries_max / 2 || account->in_doubt > HR_COST_MAX ||
        hr_id_index_find(&charges->index, key) != HR_SLOT_NONE) {
        return;
    }
    struct hr_late_entry *doubt = hr_late_insert(charges, key, account->counter, now);
    doubt->state = HR_LATE_DOUBTING;
    doubt->ticket = ticket;
    doubt->asked = call.member;
    doubt->in_doubt = cost;
    account->in_doubt += cost;
}

static void add_closed(struct hr_late_entry *account, struct hr_late_charge charge)
{
    charge.units = hr_min(charge.units + account->closed.units, HR_COST_MAX);
    account->closed = charge;
}

/* Ages all units of the account. Open units of an earlier period move to `closed`. */
static void age_account(struct hr_late_charges *charges, struct hr_late_entry *account, struct hr_now now)
{
    struct hr_late_charge empty = {0}, *all[] = {&empty, &account->open, &account->sent, &account->closed};
    for (size_t i = 0; i < sizeof(all) / sizeof(all[0]); i++) {
        hr_limiter_age_charge(charges->config.limiter, account->counter, all[i], now);
    }
    if (account->open.units > 0 && account->open.period != empty.period) {
        add_closed(account, account->open);
        account->open = empty;
    }
}

void hr_late_charges_add(struct hr_late_charges *charges, struct hr_counter counter, uint64_t cost,
                         struct hr_unanswered call, struct hr_now now)
{
    struct hr_late_charge charge = {0};
    hr_limiter_age_charge(charges->config.limiter, counter, &charge, now);
    charge.units = cost;
    hr_late_add(charges, counter, charge, call, now);
}

void hr_late_add(struct hr_late_charges *charges, struct hr_counter counter, struct hr_late_charge charge,
                 struct hr_unanswered call, struct hr_now now)
{
    const uint64_t cost = charge.units;
    uint32_t slot = hr_id_index_find(&charges->index, counter.id);
    if (slot == HR_SLOT_NONE && charges->count == charges->config.entries_max) {
        charges->dropped += cost;
        return;
    }
    struct hr_late_entry *account =
        slot != HR_SLOT_NONE ? &charges->entries[slot] : hr_late_insert(charges, counter.id, counter, now.steady);
    account->counter = counter; /* the latest terms */
    age_account(charges, account, now);
    if (charge.period < account->open.period) {
        add_closed(account, charge);
        return;
    }
    account->open.since = hr_min(account->open.since, charge.since); /* it may have waited for the claim on its id */
    account->open.units = hr_min(account->open.units + cost, HR_COST_MAX);
    if (call.member != 0 && cost > 0) {
        add_doubt(charges, account, cost, call, now.steady);
    }
}

/* An account stays while any of it is in doubt. */
static struct hr_late_entry *account_of(const struct hr_late_charges *charges, const struct hr_late_entry *doubt)
{
    struct hr_late_entry *account = hr_late_find(charges, doubt->counter.id);
    hr_assert(account != NULL);
    hr_assert(account->in_doubt >= doubt->in_doubt);
    return account;
}

static void resolve(struct hr_late_entry *account, struct hr_late_entry *doubt, bool was_admitted)
{
    hr_assert(doubt->state == HR_LATE_DOUBTING && doubt->in_doubt > 0);
    if (was_admitted) {
        account->open.units -= hr_min(doubt->in_doubt, account->open.units);
    }
    account->in_doubt -= doubt->in_doubt;
    doubt->in_doubt = 0;
    doubt->state = HR_LATE_IDLE;
}

/* --- sending --- */

void hr_late_queue(struct hr_late_charges *charges, uint64_t to, const struct hr_late_charges_item *item)
{
    hr_assert(charges->outgoing_count < HR_LATE_CHARGES_ITEMS_MAX);
    charges->outgoing[charges->outgoing_count++] = (struct hr_late_outgoing){to, *item};
}

/* Sends one message. Items that do not fit stay queued. A CLAIM is left out while its answer is not stored. */
static void send_to(struct hr_late_charges *charges, uint64_t to, hr_ns now)
{
    const struct hr_members *members = charges->config.members;
    const struct hr_id_table *ids = &charges->config.ids;
    struct hr_le_writer out = hr_le_writer_of(charges->message, sizeof(charges->message));
    hr_wire_begin_calls(&out, hr_wire_age_for(&charges->config.places, to, now));
    for (uint32_t i = 0; i < charges->outgoing_count && out.used <= HR_LATE_CHARGES_BATCH_BYTES; i++) {
        struct hr_late_charges_item *item = &charges->outgoing[i].item;
        if (charges->outgoing[i].to != to) {
            continue;
        }
        charges->outgoing[i].to = 0;
        if (item->verb != HR_LATE_CHARGES_CLAIM || ids->find(ids->user, item->id, now, &item->answer) == HR_OK) {
            hr_wire_put_late_charges_item(&out, item);
        }
    }
    uint32_t node = hr_members_find_node(members, to);
    if (node != HR_MEMBER_NONE && hr_member_understands(&members->all[node], HR_PEER_MESSAGE_LATE_CHARGES)) {
        /* If it is lost, the next pass repeats it. */
        hr_outbox_send(charges->config.outbox, HR_PEER_MESSAGE_LATE_CHARGES, to,
                       (struct hr_span){(const char *)out.at, out.used});
    }
}

void hr_late_flush(struct hr_late_charges *charges, hr_ns now)
{
    for (uint32_t i = 0; i < charges->outgoing_count; i++) {
        if (charges->outgoing[i].to != 0) {
            send_to(charges, charges->outgoing[i].to, now);
        }
        hr_assert(charges->outgoing[i].to == 0); /* the first item of a message always fits */
    }
    charges->outgoing_count = 0;
}

/* --- as the owner --- */

static uint64_t call_tag(uint64_t origin, uint64_t id)
{
    return (origin ^ id * UINT64_C(0xff51afd7ed558ccd)) * UINT64_C(0x9e3779b97f4a7c15);
}

static uint64_t *call_set(const struct hr_late_charges *charges, uint64_t tag)
{
    return &charges->admitted[((tag >> 32) * charges->config.calls_max >> 32) / CALLS_PER_SET * CALLS_PER_SET];
}

void hr_late_charges_note_admitted(struct hr_late_charges *charges, uint64_t origin, uint64_t id)
{
    uint64_t tag = call_tag(origin, id), *set = call_set(charges, tag);
    memmove(set + 1, set, (CALLS_PER_SET - 1) * sizeof(*set));
    set[0] = tag;
}

static bool has_admitted(const struct hr_late_charges *charges, struct hr_id128 call)
{
    const uint64_t tag = call_tag(call.hi, call.lo), *set = call_set(charges, tag);
    bool has = false;
    for (uint32_t i = 0; i < CALLS_PER_SET; i++) {
        has |= set[i] == tag;
    }
    return has;
}

/* Applies a CHARGE or CLOSE and turns the item into its acknowledgement. False: it cannot be applied here now. */
static bool serve(struct hr_late_charges *charges, struct hr_late_charges_item *item, struct hr_now now)
{
    uint8_t unused;
    hr_assert(item->verb == HR_LATE_CHARGES_CHARGE || item->verb == HR_LATE_CHARGES_CLOSE);
    if (hr_place_of(&charges->config.places, item->counter.id, now.steady).kind != HR_PLACE_HERE) {
        return false;
    }
    charges->has_served = true;
    bool is_closed = hr_recent_find(&charges->closed, item->ticket.hi, item->ticket.lo, &unused);
    if (item->verb == HR_LATE_CHARGES_CHARGE) {
        const struct hr_late_charge charge = {item->units, hr_clamp_time(now.steady - item->age_ns), item->period};
        item->verb = HR_LATE_CHARGES_CHARGED;
        return !is_closed &&
               hr_limiter_book_charge(charges->config.limiter, item->counter, item->ticket, charge, now) == HR_OK;
    }
    if (!is_closed) {
        hr_recent_add(&charges->closed, item->ticket.hi, item->ticket.lo, 0);
    }
    hr_limiter_drop_receipt(charges->config.limiter, item->counter.id, item->ticket, now);
    item->verb = HR_LATE_CHARGES_CLOSED;
    return true;
}

/* --- as the sender --- */

/* Moves the last period's units into a new charge, or else what is not in doubt. */
static void begin_charge(struct hr_late_charges *charges, struct hr_late_entry *account)
{
    hr_assert(account->state == HR_LATE_IDLE);
    account->state = HR_LATE_CHARGING;
    account->ticket = (struct hr_id128){charges->config.self, ++charges->serial};
    if (account->closed.units > 0) {
        account->sent = account->closed;
        account->closed.units = 0;
        return;
    }
    hr_assert(account->open.units > account->in_doubt);
    account->sent = account->open;
    account->sent.units -= account->in_doubt;
    account->open.units = account->in_doubt;
}

/* The account's next item for the owner. False: there is none. */
static bool next_item(struct hr_late_charges *charges, struct hr_late_entry *account, hr_ns now,
                      struct hr_late_charges_item *ret_item)
{
    if (account->state == HR_LATE_IDLE && (account->open.units > account->in_doubt || account->closed.units > 0)) {
        begin_charge(charges, account);
    }
    /* The owner would reject a message with more units, and an empty charge is never sent. */
    hr_assert(account->state == HR_LATE_IDLE || (account->sent.units > 0 && account->sent.units <= HR_COST_MAX));
    *ret_item = (struct hr_late_charges_item){
        .verb = account->state == HR_LATE_CHARGING ? HR_LATE_CHARGES_CHARGE : HR_LATE_CHARGES_CLOSE,
        .counter = account->counter,
        .ticket = account->ticket,
        .units = account->sent.units,
        .age_ns = hr_clamp_time(now - account->sent.since),
        .period = account->sent.period,
    };
    return account->state != HR_LATE_IDLE;
}

static void acknowledge(struct hr_late_charges *charges, struct hr_late_entry *account)
{
    hr_assert(account->state == HR_LATE_CHARGING || account->state == HR_LATE_CLOSING);
    charges->charged += account->state == HR_LATE_CHARGING ? account->sent.units : 0;
    account->state = account->state == HR_LATE_CHARGING ? HR_LATE_CLOSING : HR_LATE_IDLE;
}

/* Queues at most one item. A charge that has aged to nothing needs no CLOSE: its receipt expires too. */
static void step_account(struct hr_late_charges *charges, struct hr_late_entry *account, struct hr_now now)
{
    hr_assert(account->state != HR_LATE_DOUBTING && account->state != HR_LATE_HINT);
    struct hr_late_charges_item item;
    age_account(charges, account, now);
    account->state = account->sent.units == 0 ? HR_LATE_IDLE : account->state;
    const struct hr_place owner = hr_place_of(&charges->config.places, account->counter.id, now.steady);
    if (owner.kind == HR_PLACE_AT && next_item(charges, account, now.steady, &item)) {
        hr_late_queue(charges, owner.member, &item);
    }
    while (owner.kind == HR_PLACE_HERE && next_item(charges, account, now.steady, &item) &&
           serve(charges, &item, now)) {
        acknowledge(charges, account);
    }
}

static void step_doubt(struct hr_late_charges *charges, struct hr_late_entry *doubt, hr_ns now)
{
    struct hr_late_entry *account = account_of(charges, doubt);
    const struct hr_place owner = hr_place_of(&charges->config.places, doubt->counter.id, now);
    bool is_same = hr_place_is_at_node_of(&owner, doubt->asked);
    if (account->open.units == 0 || (!is_same && owner.kind != HR_PLACE_NOBODY)) {
        resolve(account, doubt, false);
    } else if (is_same) {
        const struct hr_late_charges_item item = {
            .verb = HR_LATE_CHARGES_VERIFY, .counter = doubt->counter, .ticket = doubt->ticket};
        hr_late_queue(charges, doubt->asked, &item);
    }
}

/* --- events --- */

static void receive_verdict(struct hr_late_charges *charges, const struct hr_late_charges_item *item, struct hr_now now)
{
    struct hr_late_entry *doubt = hr_late_find(charges, hr_late_key(item->counter.id, item->ticket));
    if (doubt == NULL || doubt->state != HR_LATE_DOUBTING) {
        return;
    }
    struct hr_late_entry *account = account_of(charges, doubt);
    resolve(account, doubt, item->verb == HR_LATE_CHARGES_ADMITTED);
    if (account->in_doubt == 0 && account->state == HR_LATE_IDLE) {
        step_account(charges, account, now);
    }
}

static void receive_acknowledgement(struct hr_late_charges *charges, const struct hr_late_charges_item *item,
                                    struct hr_now now)
{
    struct hr_late_entry *account = hr_late_find(charges, item->counter.id);
    enum hr_late_state expected = item->verb == HR_LATE_CHARGES_CHARGED ? HR_LATE_CHARGING : HR_LATE_CLOSING;
    if (account != NULL && account->state == expected && hr_id128_equal(account->ticket, item->ticket)) {
        acknowledge(charges, account);
        step_account(charges, account, now);
    }
}

/* Queues at most one item. */
static void receive_item(struct hr_late_charges *charges, uint64_t from, struct hr_late_charges_item *item,
                         struct hr_now now)
{
    switch ((int)item->verb) {
    case HR_LATE_CHARGES_CHARGE:
    case HR_LATE_CHARGES_CLOSE:
        if (serve(charges, item, now)) {
            hr_late_queue(charges, from, item);
        }
        break;
    case HR_LATE_CHARGES_VERIFY:
        item->verb = has_admitted(charges, item->ticket) ? HR_LATE_CHARGES_ADMITTED : HR_LATE_CHARGES_NOT_ADMITTED;
        hr_late_queue(charges, from, item);
        break;
    case HR_LATE_CHARGES_CHARGED:
    case HR_LATE_CHARGES_CLOSED:
        receive_acknowledgement(charges, item, now);
        break;
    case HR_LATE_CHARGES_ADMITTED:
    case HR_LATE_CHARGES_NOT_ADMITTED:
        receive_verdict(charges, item, now);
        break;
    default:
        hr_hint_receive(charges, from, item, now);
        break;
    }
}

void hr_late_charges_receive(struct hr_late_charges *charges, uint64_t from, struct hr_span body, struct hr_now now)
{
    struct hr_le_reader in;
    struct hr_wire_age age;
    struct hr_late_charges_item item;
    if (hr_wire_open_calls(body, &in, &age) != HR_OK) {
        return;
    }
    hr_ns age_ns = hr_heard_age(age.stamp, age.ago_ns, now.steady);
    if (age_ns < 0 || age_ns > MESSAGE_AGE_NS_MAX) {
        return;
    }
    for (uint32_t i = 0; i < HR_LATE_CHARGES_ITEMS_MAX && hr_wire_get_late_charges_item(&in, &item) == HR_OK; i++) {
        /* Units age in transit too, or a slow message would make them count beyond their period or ttl. */
        item.age_ns = hr_clamp_time(item.age_ns + age_ns);
        receive_item(charges, from, &item, now);
    }
    hr_late_flush(charges, now.steady);
}

/* The scan runs backwards, so that it mostly meets doubts before their accounts. */
bool hr_late_charges_tick(struct hr_late_charges *charges, struct hr_now now)
{
    if (now.steady < charges->wake_at) {
        return false;
    }
    hr_assert(charges->outgoing_count == 0); /* a step may fill the whole queue */
    hr_assert(charges->scan_at <= charges->count);
    charges->has_served = false;
    charges->scan_at = charges->scan_at == 0 ? charges->count : charges->scan_at;
    for (uint32_t i = 0; i < HR_LATE_CHARGES_ITEMS_MAX && charges->scan_at > 0; i++) {
        struct hr_late_entry *entry = &charges->entries[--charges->scan_at];
        if (entry->state == HR_LATE_DOUBTING) {
            step_doubt(charges, entry, now.steady);
        } else if (entry->state == HR_LATE_HINT) {
            hr_hint_step(charges, entry, now);
        } else {
            step_account(charges, entry, now);
        }
        if (entry->state == HR_LATE_IDLE && entry->open.units + entry->closed.units == 0 && entry->in_doubt == 0) {
            erase(charges, entry);
        }
    }
    hr_late_flush(charges, now.steady);
    charges->wake_at = charges->count == 0 ? INT64_MAX : now.steady + (charges->scan_at > 0 ? STEP_NS : PASS_NS);
    return charges->has_served;
}

hr_ns hr_late_charges_deadline(const struct hr_late_charges *charges)
{
    return charges->wake_at;
}

struct hr_late_charges_counts hr_late_charges_counts(const struct hr_late_charges *charges)
{
    return (struct hr_late_charges_counts){charges->charged, charges->dropped, charges->count};
}
