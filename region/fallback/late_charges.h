/* Late charges: records what this worker admitted without a counter's owner, and later charges the owner exactly once.
 *
 * Units accumulate in one account per counter. While the counter has an owner, they are sent as a CHARGE under a new
 * ticket until it is acknowledged. The owner's receipt (limiter/fallback/late_charge.h) makes repeats harmless, also at
 * a later owner. CLOSE then drops the receipt:
 *
 *   IDLE --> CHARGING --> CLOSING --> IDLE
 *
 * If a call went unanswered, the owner may have admitted it and only the answer was lost. Its cost is in doubt, and is
 * held back until that owner answers a VERIFY or has been replaced.
 *
 * Late charges are not persisted. Thread: the worker's. Pure. Memory: handed in. Time: supplied. */
#ifndef HR_REGION_FALLBACK_LATE_CHARGES_H
#define HR_REGION_FALLBACK_LATE_CHARGES_H

#include "base/bump.h"
#include "gossip/message/outbox.h"
#include "gossip/swim/member.h"
#include "limiter/decide/part.h"
#include "region/fallback/id_table.h"
#include "region/place.h"

struct hr_late_charges_config {
    uint32_t entries_max; /* accounts, doubts and hints (hints.h), 1 or more */
    uint32_t calls_max;   /* admitted calls to remember, 1 or more */
    uint64_t self;
    uint64_t first_serial;      /* random, so that two boots never share a ticket */
    struct hr_limiter *limiter; /* this and all pointers below must outlive the late charges */
    const struct hr_members *members;
    struct hr_places places;
    struct hr_outbox *outbox;
    struct hr_id_table ids;
};

/* A call that got no answer. */
struct hr_unanswered {
    uint64_t member; /* the member asked; 0: there was no such call */
    uint64_t origin, id;
};

struct hr_late_charges_counts {
    uint64_t charged; /* units that owners have acknowledged */
    uint64_t dropped; /* units that found no room */
    uint64_t entries; /* in use */
};

struct hr_late_charges;

/* Takes zero-filled memory from the bump. Returns NULL while the bump only measures. */
struct hr_late_charges *hr_late_charges_init(const struct hr_late_charges_config *config, struct hr_bump *bump);

/* Records a cost that the fallback has admitted. */
void hr_late_charges_add(struct hr_late_charges *charges, struct hr_counter counter, uint64_t cost,
                         struct hr_unanswered call, struct hr_now now);

/* Records that this worker has admitted another member's call, to answer a VERIFY. */
void hr_late_charges_note_admitted(struct hr_late_charges *charges, uint64_t origin, uint64_t id);

/* Handles a LATE_CHARGES message. Ignores a malformed one. */
void hr_late_charges_receive(struct hr_late_charges *charges, uint64_t from, struct hr_span body, struct hr_now now);

/* Returns whether it may have changed a counter of this worker. */
bool hr_late_charges_tick(struct hr_late_charges *charges, struct hr_now now);
hr_ns hr_late_charges_deadline(const struct hr_late_charges *charges);

struct hr_late_charges_counts hr_late_charges_counts(const struct hr_late_charges *charges);

#endif
