/* Grantor: the owner's side of hot counters. It grants hot blocks to holders, and takes the unspent units back.
 *
 *     OPEN --> OPENED --(first grant)--> HELD --(RETURN)--> gone
 *                                          `--(expires)--> OVERDUE --(RETURN, or 10 s)--> gone
 *
 * A grant ends before this node's ownership lease and before the counter's window. The units of an overdue block count
 * as spent until its holder returns them. At most a quarter of what a counter has left is outstanding, and a hundredth
 * if it is only shared (demand.h).
 *
 * Thread: the worker's. Pure. Memory: handed in. Time: supplied. */
#ifndef HR_REGION_HOT_GRANTOR_H
#define HR_REGION_HOT_GRANTOR_H

#include "base/slots.h"
#include "limiter/hot/outstanding.h"
#include "region/hot/hot_wire.h"
#include "region/place.h"

struct hr_grantor_config {
    uint32_t blocks_max;
    uint64_t first_serial; /* random, so that blocks of two boots never share a number */
    struct hr_limiter *limiter;
    struct hr_places places;
    struct hr_hot_batches *batches;
    /* Returns the units of a counter that two-phase commits hold and may give back. */
    uint64_t (*held)(const void *user, struct hr_id128 counter);
    const void *user;
};

struct hr_grantor_counts {
    uint64_t issued, spent, returned; /* units; issued - spent - returned - lost are outstanding or overdue */
    uint64_t lost;                    /* units that stay charged because their holder never reported */
    uint64_t expired;                 /* units that were outstanding when their block expired; some come back later */
    uint64_t recalls;                 /* blocks */
};

struct hr_granted_block;

struct hr_grantor {
    struct hr_grantor_config config;
    struct hr_outstanding_pool outstanding;
    struct hr_granted_block *blocks;
    struct hr_slots slots;
    uint32_t held_count;
    hr_ns paused_until;
    hr_ns due_at;      /* the next tick: when a held block expires or is recalled again, or else with the renewals */
    bool has_recalled; /* a recall is complete; cleared by the code that wakes the waiting requests */
    struct hr_grantor_counts counts;
};

/* Takes zero-filled memory from the bump. */
void hr_grantor_init(struct hr_grantor *grantor, const struct hr_grantor_config *config, struct hr_bump *bump);

/* Handles an OPEN, REPORT or RETURN. */
void hr_grantor_receive(struct hr_grantor *grantor, uint64_t from, const struct hr_hot_entry *entry, struct hr_now now);

/* Sends and repeats recalls, and expires blocks. O(blocks). */
void hr_grantor_tick(struct hr_grantor *grantor, struct hr_now now);

/* Recalls all blocks, and grants none before `until`. */
void hr_grantor_pause(struct hr_grantor *grantor, hr_ns until);

/* True if another node has a valid block of a counter of this partition. O(counters with outstanding units). */
bool hr_grantor_has_holders_in(const struct hr_grantor *grantor, uint32_t partition);

/* Call before the last write of a node that stops. Blocks that have not come back stay charged. */
void hr_grantor_drain(struct hr_grantor *grantor);

#endif
