/* Grantor: the owner's side of hot counters. It advances units to holders, and gets the unspent ones back.
 *
 *     OPEN --> OPENED --(first grant)--> HELD --(RETURN)--> gone
 *                                          `--(expires)--> OVERDUE --(RETURN, or 10 s)--> gone
 *
 * A grant ends before this node's ownership lease and before the counter's window. What an overdue holder had is
 * presumed spent, until it says otherwise. At most a quarter of what a counter has left is outstanding.
 *
 * Thread: the worker's. Pure. Memory: handed in. Time: supplied. */
#ifndef HR_REGION_HOT_GRANTOR_H
#define HR_REGION_HOT_GRANTOR_H

#include "limiter/hot/outstanding.h"
#include "region/hot/hot_wire.h"
#include "region/place.h"

struct hr_grantor_config {
    uint32_t advances_max;
    uint64_t first_serial; /* random, so that advances of two runs never share a number */
    struct hr_limiter *limiter;
    struct hr_places places;
    struct hr_hot_batches *batches;
    /* Units of a counter that two-phase commits hold, and may give back. */
    uint64_t (*held)(const void *user, struct hr_id128 counter);
    const void *user;
};

struct hr_grantor_counts {
    uint64_t advanced, spent, returned; /* units; those that are none of these, nor lost, are outstanding or overdue */
    uint64_t lost;                      /* units that stay charged because their holder never reported */
    uint64_t recalls;                   /* blocks */
};

struct hr_advance;

struct hr_grantor {
    struct hr_grantor_config config;
    struct hr_outstanding_pool outstanding;
    struct hr_advance *advances;
    uint32_t count, fresh, first_free;
    uint32_t held_count;
    hr_ns paused_until;
    bool has_settled; /* a recall is complete; whoever wakes the waiting requests clears this */
    struct hr_grantor_counts counts;
};

/* Takes its memory, zero-filled, from the bump. */
void hr_grantor_init(struct hr_grantor *grantor, const struct hr_grantor_config *config, struct hr_bump *bump);

/* An OPEN, REPORT or RETURN. */
void hr_grantor_receive(struct hr_grantor *grantor, uint64_t from, const struct hr_hot_entry *entry, struct hr_now now);

/* Sends and repeats recalls, and expires advances. O(advances). */
void hr_grantor_tick(struct hr_grantor *grantor, struct hr_now now);

/* Recalls everything, and grants nothing until then. */
void hr_grantor_pause(struct hr_grantor *grantor, hr_ns until);

/* May another node decide a counter of this partition? O(counters with outstanding units). */
bool hr_grantor_has_holders_in(const struct hr_grantor *grantor, uint32_t partition);

#endif
