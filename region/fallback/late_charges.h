/* Ledger: what this worker admitted without a counter's owner, until the owner has been charged for it exactly once.
 *
 * Units accumulate in one account per counter. While the counter has an owner they are sent as a CHARGE under a new
 * ticket, repeatedly, until it is acknowledged. The owner's receipt (limiter/fallback/late_charge.h) makes repeats
 * harmless, also at a later owner. CLOSE then drops the receipt:
 *
 *   IDLE --> CHARGING --> CLOSING --> IDLE
 *
 * If a call went unanswered, the owner may have admitted it and only the answer was lost. Its cost is in doubt and is
 * held back until that owner says whether it did (VERIFY), or has been replaced.
 *
 * The ledger is not saved. Thread: the worker's. Pure. Memory: handed in. Time: supplied. */
#ifndef HR_REGION_FALLBACK_LATE_CHARGES_H
#define HR_REGION_FALLBACK_LATE_CHARGES_H

#include "base/bump.h"
#include "gossip/message/outbox.h"
#include "gossip/swim/member.h"
#include "limiter/decide/part.h"
#include "region/place.h"

/* Members below this protocol level get no message of the fallback. */
#define HR_FALLBACK_LEVEL 1

struct hr_late_charges_config {
    uint32_t entries_max; /* accounts and doubts, 1 or more */
    uint32_t calls_max;   /* admitted calls to remember, 1 or more */
    uint64_t self;
    uint64_t first_serial;      /* random, so that two runs never share a ticket */
    struct hr_limiter *limiter; /* this and all below is borrowed for the life of the ledger */
    const struct hr_members *members;
    struct hr_places places;
    struct hr_outbox *outbox;
};

/* A call that got no answer. */
struct hr_unanswered {
    uint64_t member; /* who was asked; 0: there was no such call */
    uint64_t origin, id;
};

struct hr_late_charges_counts {
    uint64_t charged; /* units that owners have acknowledged */
    uint64_t dropped; /* units for which the ledger had no room */
    uint64_t entries; /* now */
};

struct hr_late_charges;

/* Takes its memory, zero-filled, from the bump; while that only measures, it returns NULL. */
struct hr_late_charges *hr_late_charges_init(const struct hr_late_charges_config *config, struct hr_bump *bump);

/* The fallback has admitted this cost. */
void hr_late_charges_add(struct hr_late_charges *ledger, struct hr_counter counter, uint64_t cost,
                         struct hr_unanswered call, struct hr_now now);

/* This worker has admitted another member's call. */
void hr_late_charges_note_admitted(struct hr_late_charges *ledger, uint64_t origin, uint64_t id);

/* A LEDGER message. What cannot be read is ignored. */
void hr_late_charges_receive(struct hr_late_charges *ledger, uint64_t from, struct hr_span body, struct hr_now now);

/* Returns whether it may have changed a counter of this worker. */
bool hr_late_charges_tick(struct hr_late_charges *ledger, struct hr_now now);
hr_ns hr_late_charges_deadline(const struct hr_late_charges *ledger);

struct hr_late_charges_counts hr_late_charges_counts(const struct hr_late_charges *ledger);

#endif
