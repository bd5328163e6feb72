/* Hold table: a participant's holds by key, with the queues in which they wait. A waiting hold is in at most one queue:
 * the list of the open hold that blocks it, or the heap of holds that are due for a retry.
 *
 * Thread: the worker's. Pure. Memory: handed in. */
#ifndef HR_REGION_COMMIT_HOLD_TABLE_H
#define HR_REGION_COMMIT_HOLD_TABLE_H

#include "base/slots.h"
#include "region/commit/holds.h"
#include "region/routing/buffer_pool.h"

/* Identifies one attempt of a request. */
struct hr_hold_key {
    uint64_t coordinator; /* member id */
    uint64_t serial;
};

/* A participant's part of a request.
 *
 *   WAITING --(fits)--> OPEN --(commit, abort, or presumed commit)--> FREE
 *      `---(denied, must not wait, or timed out)--> FREE */
enum hr_hold_state { HR_HOLD_FREE, HR_HOLD_WAITING, HR_HOLD_OPEN };

struct hr_hold {
    enum hr_hold_state state;
    struct hr_hold_key key;
    uint64_t priority;
    struct hr_buffer body;      /* WAITING: the HOLD message */
    struct hr_buffer held;      /* OPEN: the HELD message, for resending */
    uint32_t taken;             /* its chain of undo log entries, indexed while it is open */
    hr_ns wait_until, again_at; /* WAITING: the deadline, and the next retry */
    hr_ns move_until;           /* WAITING: the deadline if a partition moves */
    hr_ns die_at;               /* WAITING: the deadline if an older request holds the counter */
    uint64_t opened;            /* OPEN: the participant's `events` when it was opened */
    struct hr_denial denial;    /* WAITING */
    uint32_t waiters;           /* OPEN: the number (index + 1) of the first hold that waits for it */
    uint32_t waits_for;         /* WAITING: the number of the hold that it waits for; 0: none */
    uint32_t before, behind;    /* links of that hold's list of waiters */
    uint32_t due_at;            /* WAITING: position in the `due` heap + 1; 0: not in it */
    hr_ns opened_at, ask_at;    /* OPEN; ask_at: when to query the coordinator, or INT64_MAX */
    bool has_asked;
    bool may_be_deferred; /* OPEN: the coordinator may defer the commit, and has not been queried (deferred.h) */
    bool has_waited;      /* WAITING: as in hr_request */
    bool is_counted;      /* a resent HOLD whose denial is already booked */

    uint32_t chain; /* link of the hash bucket */
};

struct hr_hold_table {
    struct hr_hold *all;
    struct hr_slots slots;
    uint32_t *buckets, bucket_mask; /* buckets and chains contain hold numbers */
    uint32_t *due, due_count;       /* a heap of indices, the oldest request first */
};

/* bucket_count is a power of two. */
void hr_hold_table_init(struct hr_hold_table *table, uint32_t count_max, uint32_t bucket_count, struct hr_bump *bump);

/* A new hold is WAITING. NULL: the table is full. */
struct hr_hold *hr_hold_new(struct hr_hold_table *table, struct hr_hold_key key);

/* Frees the hold, and makes its waiters due. */
void hr_hold_free(struct hr_hold_table *table, struct hr_hold *hold);

/* NULL: there is none. */
struct hr_hold *hr_hold_find(const struct hr_hold_table *table, struct hr_hold_key key);

static inline uint32_t hr_hold_index(const struct hr_hold_table *table, const struct hr_hold *hold)
{
    return (uint32_t)(hold - table->all);
}

/* Compares the ages of two holds' requests. */
static inline bool hr_hold_is_older(const struct hr_hold *hold, const struct hr_hold *than)
{
    return hold->priority != than->priority ? hold->priority < than->priority
                                            : hold->key.coordinator < than->key.coordinator;
}

/* Queue a waiting hold: until the open hold `blocker` is freed, or for a retry now. */
void hr_hold_wait_for(struct hr_hold_table *table, struct hr_hold *hold, struct hr_hold *blocker);
void hr_hold_make_due(struct hr_hold_table *table, struct hr_hold *hold);

/* Pops the oldest hold that is due. NULL: there is none. */
struct hr_hold *hr_hold_next_due(struct hr_hold_table *table);

#endif
