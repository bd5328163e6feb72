/* Private state of the late charges. late_charges.c has the table, the messages and the accounts; hints.c has the
 * entries in the state HR_LATE_HINT. */
#ifndef HR_REGION_FALLBACK_LATE_CHARGES_STATE_H
#define HR_REGION_FALLBACK_LATE_CHARGES_STATE_H

#include "base/id_index.h"
#include "limiter/fallback/late_charge.h"
#include "region/commit/recent.h"
#include "region/fallback/hints.h"
#include "region/fallback/late_charges_wire.h"

enum hr_late_state { HR_LATE_IDLE, HR_LATE_CHARGING, HR_LATE_CLOSING, HR_LATE_DOUBTING, HR_LATE_HINT };

struct hr_hint {
    enum hr_late_charges_verb verb;
    bool is_held_back;    /* a CHARGE or REFUND that waits for the verdict on its claim */
    uint32_t claim_count; /* of a CLAIM: how many wait for it */
    struct hr_late_charge charge;
    struct hr_id_claim claim;
    uint64_t sent_to;
    hr_ns resend_at;
};

/* An account, a doubt (the cost of one unanswered call) or a hint. The scan removes an IDLE entry without units. */
struct hr_late_entry {
    enum hr_late_state state;
    struct hr_id128 key; /* in the index; of an account, its counter's id; of a hint, its ticket or lease */
    struct hr_counter counter;
    union {
        struct hr_hint hint;
        struct {
            struct hr_id128 ticket;
            struct hr_late_charge open, sent;
            struct hr_late_charge closed; /* what was `open` when the period of a quota with keep_previous ended */
            uint64_t in_doubt; /* of an account, the part of `open` that is held back; of a doubt, the call's cost */
            uint64_t asked;    /* of a doubt: the member that did not answer */
        };
    };
};

struct hr_late_outgoing {
    uint64_t to; /* 0: already sent */
    struct hr_late_charges_item item;
};

struct hr_late_charges {
    struct hr_late_charges_config config;
    struct hr_late_entry *entries;
    struct hr_id_index index;
    uint32_t count, scan_at;
    hr_ns wake_at;
    uint64_t serial, charged, dropped;
    bool has_served;           /* this tick has applied an item to a local counter */
    uint64_t *admitted;        /* tags of admitted calls */
    struct hr_recent closed;   /* tickets */
    struct hr_recent released; /* leases */
    struct hr_recent awaited;  /* leases that were renewed before their adoption, with the tick of the first try */
    uint32_t outgoing_count;
    struct hr_late_outgoing outgoing[HR_LATE_CHARGES_ITEMS_MAX];
    uint8_t message[HR_LATE_CHARGES_MESSAGE_BYTES_MAX];
};

/* Derives an index key from two ids. */
static inline struct hr_id128 hr_late_key(struct hr_id128 salt, struct hr_id128 id)
{
    return (struct hr_id128){hr_plain_hash(&id, sizeof(id), salt.hi), hr_plain_hash(&id, sizeof(id), salt.lo)};
}

/* --- late_charges.c --- */

/* NULL: there is none. */
struct hr_late_entry *hr_late_find(const struct hr_late_charges *charges, struct hr_id128 key);

/* The table has room, and the key is new. No other entry moves. */
struct hr_late_entry *hr_late_insert(struct hr_late_charges *charges, struct hr_id128 key, struct hr_counter counter,
                                     hr_ns now);

/* hr_late_charges_add for a charge that has just been aged, and may be of the last period. */
void hr_late_add(struct hr_late_charges *charges, struct hr_counter counter, struct hr_late_charge charge,
                 struct hr_unanswered call, struct hr_now now);

void hr_late_queue(struct hr_late_charges *charges, uint64_t to, const struct hr_late_charges_item *item);
void hr_late_flush(struct hr_late_charges *charges, hr_ns now);

/* --- hints.c --- */

/* Each queues at most one item. */
void hr_hint_step(struct hr_late_charges *charges, struct hr_late_entry *entry, struct hr_now now);
void hr_hint_receive(struct hr_late_charges *charges, uint64_t from, struct hr_late_charges_item *item,
                     struct hr_now now);

#endif
