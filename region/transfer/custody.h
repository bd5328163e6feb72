/* Custody: a node deletes counters only when their present holder confirms that it has stored them
 * (docs/internals/adr/0090-custody.md). This is one partition's state under that rule; recovery.h drives it.
 *
 *   state     meaning                                                 moves on to
 *   NONE      no custody: the node is holder, standby or neither
 *   KEPT      it is still part of the move, or the standby after it   REFUSED (the hand-over did not fit)
 *   UNASKED   it must ask the holder for its replication id           ASKED
 *   ASKED     it waits for the answer                                 ACCEPTED, REFUSED
 *   UNSENT    it must send the counters for a merge                   SENT
 *   SENT      it waits for the answer                                 ACCEPTED, REFUSED, WAITING (an older holder)
 *   REFUSED   the holder has no room, or does not hold the partition
 *   ACCEPTED  the holder has all in memory; the receipt is due        WAITING
 *   WAITING   its strict entries wait their turn (return_order.h)
 *
 * Three moves are allowed from every state:
 *
 *   to UNASKED or UNSENT  the counters are offered, for the first time or again
 *   to KEPT               a hand-over begins to arrive, or has been sent
 *   to NONE               there is a receipt, or this node has become the holder
 *
 * From UNASKED on, the counters are *offered*. They then take no replicated changes and no full copy.
 *
 * Pure. */
#ifndef HR_REGION_TRANSFER_CUSTODY_H
#define HR_REGION_TRANSFER_CUSTODY_H

#include "region/transfer/replication_id.h"

enum hr_custody_state {
    HR_CUSTODY_NONE,
    HR_CUSTODY_KEPT,
    HR_CUSTODY_UNASKED,
    HR_CUSTODY_ASKED,
    HR_CUSTODY_UNSENT,
    HR_CUSTODY_SENT,
    HR_CUSTODY_REFUSED,
    HR_CUSTODY_ACCEPTED,
    HR_CUSTODY_WAITING,
};

/* What the counters are, compared with the holder's. Stored: never renumbered. */
enum hr_custody_kind {
    HR_CUSTODY_REDUNDANT, /* a former copy, or handed over: the holder has them unless something has failed */
    HR_CUSTODY_NEWER,     /* the holder may lack them */
    HR_CUSTODY_OWN,       /* the same, and this node may have been the last holder, so it returns strict entries too */
    HR_CUSTODY_KINDS,
};

struct hr_custody {
    uint8_t state;               /* enum hr_custody_state */
    uint8_t kind;                /* enum hr_custody_kind */
    bool lacks_room;             /* the holder had no room for some of them */
    bool is_complete;            /* for HR_HAND_COMPLETE */
    bool is_merged;              /* the holder has stored the counters, so only strict entries are left */
    uint32_t held_epoch;         /* in which this node lost the partition; 0: the merge has no proof */
    struct hr_replication_id id; /* of this node's counters, also without custody */
    uint64_t offer;              /* the stream's number of the last QUERY or MERGED */
};

bool hr_custody_may_move(enum hr_custody_state from, enum hr_custody_state to);

/* True if a holder with that id has all of these counters. */
bool hr_custody_is_covered(const struct hr_custody *custody, struct hr_replication_id holder);

static inline bool hr_custody_is_offered(const struct hr_custody *custody)
{
    return custody->state >= HR_CUSTODY_UNASKED;
}

/* True if the region's figures may lack these counters. */
static inline bool hr_custody_is_unmerged(const struct hr_custody *custody)
{
    return hr_custody_is_offered(custody) && custody->kind != HR_CUSTODY_REDUNDANT;
}

/* The kind of these counters once the holder is known to lack some. */
static inline enum hr_custody_kind hr_custody_unmerged_kind(const struct hr_custody *custody)
{
    return custody->kind == HR_CUSTODY_OWN ? HR_CUSTODY_OWN : HR_CUSTODY_NEWER;
}

static inline bool hr_custody_returns_strict_entries(const struct hr_custody *custody)
{
    return hr_custody_is_offered(custody) && custody->kind == HR_CUSTODY_OWN;
}

#endif
