#include "region/fallback/late_charges.h"

#include <assert.h>
#include <string.h>

#include "base/id_index.h"
#include "gossip/message/protocol_level.h"
#include "limiter/fallback/late_charge.h"
#include "region/commit/recent.h"
#include "region/fallback/late_charges_wire.h"

/* A scan visits one message's worth of entries per step, and rests between passes. This paces retransmissions. */
#define STEP_NS (4 * HR_NS_PER_MS)
#define PASS_NS (20 * HR_NS_PER_MS)

/* A CHARGE that its CLOSE has overtaken finds no receipt. It is recognised among the tickets closed last, and ignored
 * in any case once it is this old. */
#define CLOSED_MAX 8192U
#define MESSAGE_AGE_NS_MAX (500 * HR_NS_PER_MS)

/* Admitted calls are remembered in sets of one cache line each, the newest first. */
#define CALL_WAYS 8U

enum state { IDLE, CHARGING, CLOSING, DOUBTING };

/* An account, or a doubt. A doubt that is resolved becomes IDLE, and the scan removes it like an empty account. */
struct entry {
    enum state state;
    struct hr_id128 key; /* in the index; of an account, its counter's id */
    struct hr_counter counter;
    struct hr_id128 ticket;
    struct hr_late_charge open, sent;
    uint64_t in_doubt; /* of an account, the part of `open` that is held back; of a doubt, the call's cost */
    uint64_t asked;    /* of a doubt: the member that did not answer */
};

struct outgoing {
    uint64_t to; /* 0: it has been sent */
    struct hr_late_charges_item item;
};

struct hr_late_charges {
    struct hr_late_charges_config config;
    struct entry *entries;
    struct hr_id_index index;
    uint32_t count, scan_at;
    hr_ns wake_at;
    uint64_t serial, charged, dropped;
    bool has_served;         /* an item, as the owner, in this tick */
    uint64_t *admitted;      /* tags of admitted calls */
    struct hr_recent closed; /* tickets */
    uint32_t outgoing_count;
    struct outgoing outgoing[HR_LATE_CHARGES_ITEMS_MAX];
    uint8_t message[HR_LATE_CHARGES_MESSAGE_BYTES_MAX];
};

struct hr_late_charges *hr_late_charges_init(const struct hr_late_charges_config *config, struct hr_bump *bump)
{
    struct hr_id_index index;
    struct hr_recent closed;
    struct hr_late_charges *ledger = hr_bump_take(bump, 1, sizeof(*ledger), 64);
    struct entry *entries = hr_bump_take(bump, config->entries_max, sizeof(*entries), 64);
    uint64_t *admitted = hr_bump_take(bump, config->calls_max + CALL_WAYS, sizeof(*admitted), 64);
    hr_id_index_init(&index, config->entries_max, bump);
    hr_recent_init(&closed, CLOSED_MAX, bump);
    if (ledger != NULL) {
        ledger->config = *config;
        ledger->entries = entries;
        ledger->index = index;
        ledger->wake_at = INT64_MAX;
        ledger->serial = config->first_serial;
        ledger->admitted = admitted;
        ledger->closed = closed;
    }
    return ledger;
}

/* --- entries --- */

static struct entry *find(const struct hr_late_charges *ledger, struct hr_id128 key)
{
    uint32_t slot = hr_id_index_find(&ledger->index, key);
    return slot == HR_SLOT_NONE ? NULL : &ledger->entries[slot];
}

static struct entry *insert(struct hr_late_charges *ledger, struct hr_id128 key, struct hr_counter counter)
{
    struct entry *entry = &ledger->entries[ledger->count];
    *entry = (struct entry){.key = key, .counter = counter};
    hr_id_index_insert(&ledger->index, key, ledger->count++);
    return entry;
}

/* The last entry takes its place. */
static void erase(struct hr_late_charges *ledger, struct entry *entry)
{
    const struct entry *last = &ledger->entries[--ledger->count];
    hr_id_index_erase(&ledger->index, entry->key);
    if (entry != last) {
        *entry = *last;
        hr_id_index_erase(&ledger->index, entry->key);
        hr_id_index_insert(&ledger->index, entry->key, (uint32_t)(entry - ledger->entries));
    }
}

static struct hr_id128 doubt_key(struct hr_id128 counter, struct hr_id128 call)
{
    return (struct hr_id128){hr_plain_hash(&call, sizeof(call), counter.hi),
                             hr_plain_hash(&call, sizeof(call), counter.lo)};
}

/* Doubts leave half of the room to accounts. Without a doubt the cost is simply charged. */
static void add_doubt(struct hr_late_charges *ledger, struct entry *account, uint64_t cost, struct hr_unanswered call)
{
    const struct hr_id128 ticket = {call.origin, call.id}, key = doubt_key(account->key, ticket);
    if (ledger->count >= ledger->config.entries_max / 2 || account->in_doubt > HR_COST_MAX ||
        hr_id_index_find(&ledger->index, key) != HR_SLOT_NONE) {
        return;
    }
    struct entry *doubt = insert(ledger, key, account->counter);
    doubt->state = DOUBTING;
    doubt->ticket = ticket;
    doubt->asked = call.member;
    doubt->in_doubt = cost;
    account->in_doubt += cost;
}

void hr_late_charges_add(struct hr_late_charges *ledger, struct hr_counter counter, uint64_t cost,
                         struct hr_unanswered call, struct hr_now now)
{
    uint32_t slot = hr_id_index_find(&ledger->index, counter.id);
    if (slot == HR_SLOT_NONE && ledger->count == ledger->config.entries_max) {
        ledger->dropped += cost;
        return;
    }
    ledger->wake_at = ledger->count == 0 ? now.steady + STEP_NS : ledger->wake_at;
    struct entry *account = slot != HR_SLOT_NONE ? &ledger->entries[slot] : insert(ledger, counter.id, counter);
    account->counter = counter; /* the latest terms */
    hr_limiter_age_charge(ledger->config.limiter, counter, &account->open, now);
    account->open.units = account->open.units + cost < HR_COST_MAX ? account->open.units + cost : HR_COST_MAX;
    if (call.member != 0) {
        add_doubt(ledger, account, cost, call);
    }
}

/* An account stays while any of it is in doubt. */
static struct entry *account_of(const struct hr_late_charges *ledger, const struct entry *doubt)
{
    struct entry *account = find(ledger, doubt->counter.id);
    assert(account != NULL && account->in_doubt >= doubt->in_doubt);
    return account;
}

static void resolve(struct entry *account, struct entry *doubt, bool was_admitted)
{
    if (was_admitted) {
        account->open.units -= doubt->in_doubt < account->open.units ? doubt->in_doubt : account->open.units;
    }
    account->in_doubt -= doubt->in_doubt;
    doubt->in_doubt = 0;
    doubt->state = IDLE;
}

/* --- messages out --- */

static void queue(struct hr_late_charges *ledger, uint64_t to, const struct hr_late_charges_item *item)
{
    assert(ledger->outgoing_count < HR_LATE_CHARGES_ITEMS_MAX);
    ledger->outgoing[ledger->outgoing_count++] = (struct outgoing){to, *item};
}

static void send_to(struct hr_late_charges *ledger, uint64_t to, hr_ns now)
{
    const struct hr_members *members = ledger->config.members;
    struct hr_le_writer out = hr_le_writer_of(ledger->message, sizeof(ledger->message));
    hr_wire_begin_calls(&out, hr_wire_age_for(&ledger->config.places, to, now));
    for (uint32_t i = 0; i < ledger->outgoing_count; i++) {
        if (ledger->outgoing[i].to == to) {
            hr_wire_put_ledger_item(&out, &ledger->outgoing[i].item);
            ledger->outgoing[i].to = 0;
        }
    }
    const struct hr_peer_message message = {
        .to = to, .channel = HR_CHANNEL_PEER, .kind = HR_PEER_MESSAGE_LEDGER, .body = {(const char *)out.at, out.used}};
    uint32_t node = hr_members_find_node(members, to);
    if (node != HR_MEMBER_NONE && hr_member_level(&members->all[node]) >= HR_FALLBACK_LEVEL) {
        (void)hr_outbox_put(ledger->config.outbox, &message); /* if it is lost, the next pass repeats it */
    }
}

static void flush(struct hr_late_charges *ledger, hr_ns now)
{
    for (uint32_t i = 0; i < ledger->outgoing_count; i++) {
        if (ledger->outgoing[i].to != 0) {
            send_to(ledger, ledger->outgoing[i].to, now);
        }
    }
    ledger->outgoing_count = 0;
}

/* --- as the owner --- */

static uint64_t call_tag(uint64_t origin, uint64_t id)
{
    return (origin ^ id * UINT64_C(0xff51afd7ed558ccd)) * UINT64_C(0x9e3779b97f4a7c15);
}

static uint64_t *call_set(const struct hr_late_charges *ledger, uint64_t tag)
{
    return &ledger->admitted[((tag >> 32) * ledger->config.calls_max >> 32) / CALL_WAYS * CALL_WAYS];
}

void hr_late_charges_note_admitted(struct hr_late_charges *ledger, uint64_t origin, uint64_t id)
{
    uint64_t tag = call_tag(origin, id), *set = call_set(ledger, tag);
    memmove(set + 1, set, (CALL_WAYS - 1) * sizeof(*set));
    set[0] = tag;
}

static bool has_admitted(const struct hr_late_charges *ledger, struct hr_id128 call)
{
    const uint64_t tag = call_tag(call.hi, call.lo), *set = call_set(ledger, tag);
    bool has = false;
    for (uint32_t i = 0; i < CALL_WAYS; i++) {
        has |= set[i] == tag;
    }
    return has;
}

/* Carries out a CHARGE or CLOSE and turns it into its acknowledgement. False: not now, or not here. */
static bool serve(struct hr_late_charges *ledger, struct hr_late_charges_item *item, struct hr_now now)
{
    uint8_t unused;
    if (hr_place_of(&ledger->config.places, item->counter.id, now.steady).kind != HR_PLACE_HERE) {
        return false;
    }
    ledger->has_served = true;
    bool is_closed = hr_recent_find(&ledger->closed, item->ticket.hi, item->ticket.lo, &unused);
    if (item->verb == HR_LATE_CHARGES_CHARGE) {
        const struct hr_late_charge charge = {item->units, hr_clamp_time(now.steady - item->age_ns), item->period};
        item->verb = HR_LATE_CHARGES_CHARGED;
        return !is_closed &&
               hr_limiter_book_charge(ledger->config.limiter, item->counter, item->ticket, charge, now) == HR_OK;
    }
    if (!is_closed) {
        hr_recent_add(&ledger->closed, item->ticket.hi, item->ticket.lo, 0);
    }
    hr_limiter_drop_receipt(ledger->config.limiter, item->counter.id, item->ticket, now);
    item->verb = HR_LATE_CHARGES_CLOSED;
    return true;
}

/* --- as the sender --- */

/* Moves what is not in doubt into a new charge. */
static void begin_charge(struct hr_late_charges *ledger, struct entry *account)
{
    account->state = CHARGING;
    account->ticket = (struct hr_id128){ledger->config.self, ++ledger->serial};
    account->sent = account->open;
    account->sent.units -= account->in_doubt;
    account->open.units = account->in_doubt;
}

/* What the account has to tell its owner. False: nothing. */
static bool next_item(struct hr_late_charges *ledger, struct entry *account, hr_ns now,
                      struct hr_late_charges_item *ret_item)
{
    if (account->state == IDLE && account->open.units > account->in_doubt) {
        begin_charge(ledger, account);
    }
    *ret_item = (struct hr_late_charges_item){
        .verb = account->state == CHARGING ? HR_LATE_CHARGES_CHARGE : HR_LATE_CHARGES_CLOSE,
        .counter = account->counter,
        .ticket = account->ticket,
        .units = account->sent.units,
        .age_ns = hr_clamp_time(now - account->sent.since),
        .period = account->sent.period,
    };
    return account->state != IDLE;
}

static void acknowledge(struct hr_late_charges *ledger, struct entry *account)
{
    ledger->charged += account->state == CHARGING ? account->sent.units : 0;
    account->state = account->state == CHARGING ? CLOSING : IDLE;
}

/* Queues at most one item. A charge that has aged to nothing needs no CLOSE: its receipt expires too. */
static void advance_account(struct hr_late_charges *ledger, struct entry *account, struct hr_now now)
{
    struct hr_late_charges_item item;
    hr_limiter_age_charge(ledger->config.limiter, account->counter, &account->open, now);
    hr_limiter_age_charge(ledger->config.limiter, account->counter, &account->sent, now);
    account->state = account->sent.units == 0 ? IDLE : account->state;
    const struct hr_place owner = hr_place_of(&ledger->config.places, account->counter.id, now.steady);
    if (owner.kind == HR_PLACE_AT && next_item(ledger, account, now.steady, &item)) {
        queue(ledger, owner.member, &item);
    }
    while (owner.kind == HR_PLACE_HERE && next_item(ledger, account, now.steady, &item) && serve(ledger, &item, now)) {
        acknowledge(ledger, account);
    }
}

static void advance_doubt(struct hr_late_charges *ledger, struct entry *doubt, hr_ns now)
{
    struct entry *account = account_of(ledger, doubt);
    const struct hr_place owner = hr_place_of(&ledger->config.places, doubt->counter.id, now);
    bool is_same = hr_place_is_at_node_of(&owner, doubt->asked);
    if (account->open.units == 0 || (!is_same && owner.kind != HR_PLACE_NOBODY)) {
        resolve(account, doubt, false);
    } else if (is_same) {
        const struct hr_late_charges_item item = {
            .verb = HR_LATE_CHARGES_VERIFY, .counter = doubt->counter, .ticket = doubt->ticket};
        queue(ledger, doubt->asked, &item);
    }
}

/* --- events --- */

static void receive_verdict(struct hr_late_charges *ledger, const struct hr_late_charges_item *item, struct hr_now now)
{
    struct entry *doubt = find(ledger, doubt_key(item->counter.id, item->ticket));
    if (doubt == NULL || doubt->state != DOUBTING) {
        return;
    }
    struct entry *account = account_of(ledger, doubt);
    resolve(account, doubt, item->verb == HR_LATE_CHARGES_ADMITTED);
    if (account->in_doubt == 0 && account->state == IDLE) {
        advance_account(ledger, account, now);
    }
}

static void receive_acknowledgement(struct hr_late_charges *ledger, const struct hr_late_charges_item *item,
                                    struct hr_now now)
{
    struct entry *account = find(ledger, item->counter.id);
    enum state expected = item->verb == HR_LATE_CHARGES_CHARGED ? CHARGING : CLOSING;
    if (account != NULL && account->state == expected && hr_id128_equal(account->ticket, item->ticket)) {
        acknowledge(ledger, account);
        advance_account(ledger, account, now);
    }
}

/* Queues at most one item. */
static void receive_item(struct hr_late_charges *ledger, uint64_t from, struct hr_late_charges_item *item,
                         struct hr_now now)
{
    switch (item->verb) {
    case HR_LATE_CHARGES_CHARGE:
    case HR_LATE_CHARGES_CLOSE:
        if (serve(ledger, item, now)) {
            queue(ledger, from, item);
        }
        break;
    case HR_LATE_CHARGES_VERIFY:
        item->verb = has_admitted(ledger, item->ticket) ? HR_LATE_CHARGES_ADMITTED : HR_LATE_CHARGES_NOT_ADMITTED;
        queue(ledger, from, item);
        break;
    case HR_LATE_CHARGES_CHARGED:
    case HR_LATE_CHARGES_CLOSED:
        receive_acknowledgement(ledger, item, now);
        break;
    case HR_LATE_CHARGES_ADMITTED:
    case HR_LATE_CHARGES_NOT_ADMITTED:
        receive_verdict(ledger, item, now);
        break;
    }
}

void hr_late_charges_receive(struct hr_late_charges *ledger, uint64_t from, struct hr_span body, struct hr_now now)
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
    for (uint32_t i = 0; i < HR_LATE_CHARGES_ITEMS_MAX && hr_wire_get_ledger_item(&in, &item) == HR_OK; i++) {
        receive_item(ledger, from, &item, now);
    }
    flush(ledger, now.steady);
}

/* The scan runs backwards, so that it mostly meets doubts before their accounts. */
bool hr_late_charges_tick(struct hr_late_charges *ledger, struct hr_now now)
{
    if (now.steady < ledger->wake_at) {
        return false;
    }
    ledger->has_served = false;
    ledger->scan_at = ledger->scan_at == 0 ? ledger->count : ledger->scan_at;
    for (uint32_t i = 0; i < HR_LATE_CHARGES_ITEMS_MAX && ledger->scan_at > 0; i++) {
        struct entry *entry = &ledger->entries[--ledger->scan_at];
        if (entry->state == DOUBTING) {
            advance_doubt(ledger, entry, now.steady);
        } else {
            advance_account(ledger, entry, now);
        }
        if (entry->state == IDLE && entry->open.units == 0 && entry->in_doubt == 0) {
            erase(ledger, entry);
        }
    }
    flush(ledger, now.steady);
    ledger->wake_at = ledger->count == 0 ? INT64_MAX : now.steady + (ledger->scan_at > 0 ? STEP_NS : PASS_NS);
    return ledger->has_served;
}

hr_ns hr_late_charges_deadline(const struct hr_late_charges *ledger)
{
    return ledger->wake_at;
}

struct hr_late_charges_counts hr_late_charges_counts(const struct hr_late_charges *ledger)
{
    return (struct hr_late_charges_counts){ledger->charged, ledger->dropped, ledger->count};
}
