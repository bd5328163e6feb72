/* Private state of the two-phase commit (holds.h), shared by the participant's and the coordinator's files. */
#ifndef HR_REGION_COMMIT_HOLDS_STATE_H
#define HR_REGION_COMMIT_HOLDS_STATE_H

#include "region/commit/holds.h"
#include "region/commit/recent.h"
#include "region/commit/undo_log.h"
#include "region/fallback/unavailable.h"
#include "region/routing/buffer_pool.h"
#include "rpc/api/params.h"

#define HR_NO_ENTRY UINT32_MAX

/* The indices of the entries in use, unordered: removal moves the last one into the gap. */
struct hr_active {
    uint32_t *indices;
    uint32_t count;
};

/* Size of the table that records, by hash of the id, when a counter last had a charge undone. */
#define HR_RETURNS_COUNT 4096U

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
    uint64_t opened;            /* OPEN: the value of `events` when it was opened */
    struct hr_denial denial;    /* WAITING */
    uint32_t waiters;           /* OPEN: the number (index + 1) of the first hold that waits for it */
    uint32_t waits_for;         /* WAITING: the number of the hold that it waits for; 0: none */
    uint32_t before, behind;    /* links of that hold's list of waiters */
    uint32_t due_at;            /* WAITING: position in the `due` heap + 1; 0: not in it */
    hr_ns ask_at, keep_at;      /* OPEN: when to query the coordinator, and when to presume a commit */
    bool has_asked;
    bool is_counted;      /* a resent HOLD whose denial is already booked */
    uint32_t next, place; /* link of the free list; position in `active_holds` */
    uint32_t chain;       /* link of the hash bucket */
};

/* A request that this worker coordinates. Each attempt has its own serial.
 *
 *   PAUSED <--> ASKING --> DONE (outcome sent, result not yet collected) --> FREE */
enum hr_coordinator_state { HR_COORDINATOR_FREE, HR_COORDINATOR_PAUSED, HR_COORDINATOR_ASKING, HR_COORDINATOR_DONE };

enum hr_coordinator_outcome {
    HR_COORDINATOR_ALLOWED,
    HR_COORDINATOR_DENIED,
    HR_COORDINATOR_ADJUSTED,
    HR_COORDINATOR_FAULT,
    HR_COORDINATOR_MOVING
};

struct hr_coordinator_owner {
    uint64_t member;
    bool is_asked, is_asked_again, has_answered, is_silent;
    bool takes; /* was asked to charge, not only to report */
    enum hr_held_result result;
    enum hr_code code;
};

/* How a request uses its counter's hot block (coordinator_hot.c). */
enum hr_block_use {
    HR_BLOCK_UNUSED,
    HR_BLOCK_PROMISED, /* the cost is spent from the block at the commit */
    HR_BLOCK_PRESUMED, /* the counter is exhausted, and the request asks its owner for what has refilled */
};

struct hr_coordinator_counter {
    enum hr_block_use block_use;
    uint8_t owner; /* index into `owners`; HR_COORDINATOR_NO_OWNER: none is reachable */
    uint8_t asked; /* like `owner`, but kept when that owner is silent */
    bool has_row;
    bool is_done;          /* decided by an earlier attempt or a hot block; its owner is not asked */
    bool is_owed;          /* in the fallback: the cost was admitted */
    uint64_t standby;      /* in the fallback: the member asked instead of the owner; 0: none */
    struct hr_touch touch; /* its limit is valid while the coordinator's `limits` is current */
    struct hr_held_row row;
};

/* The most owners that one request may have. */
#define HR_HOLD_OWNERS_MAX 32U

#define HR_COORDINATOR_NO_OWNER UINT8_MAX

struct hr_coordinator {
    enum hr_coordinator_state state;
    enum hr_coordinator_outcome outcome;
    enum hr_code code;
    const char *error_text;
    struct hr_coordinator_request request;
    uint64_t serial;
    uint64_t generation; /* counts the attempts of this entry, to make serials unique */
    uint32_t limits;     /* the generation of the limits that `counters` refers to */
    uint64_t priority;
    hr_ns resume_at, resend_at;
    bool is_degraded;
    bool is_falling_back; /* all owners have answered or are silent, and a counter has no owner (unavailable.h) */
    enum hr_hold_verb fallback_verb;
    uint32_t standbys_awaited, standby_tries;
    bool is_changed;    /* an adjustment has changed a counter, in any attempt */
    bool counts_denial; /* a denial changes one of its counters */
    bool is_denied;     /* by a hot block, or by an earlier attempt that booked the denial */
    bool is_denied_by_rule;
    struct hr_span required_by; /* as in hr_touches; valid while `limits` is current */
    bool was_held_up;           /* an attempt met another hold, or an owner that waits for its store */
    bool awaits_store;          /* the last such attempt met the latter */
    hr_ns began_at, asked_at;   /* asked_at: when this attempt sent HOLD to the other owners */
    int64_t delay_ms;
    uint32_t fallback_charges; /* undo log chain of the charges to local fallback counters */
    uint32_t next, place;      /* link of the free list or done queue; position in `active_coordinators` */
    uint32_t owner_count, counter_count;
    struct hr_coordinator_owner owners[HR_HOLD_OWNERS_MAX]; /* only the counted entries of both arrays are valid */
    struct hr_coordinator_counter counters[HR_TOUCHED_MAX];
};

struct hr_holds {
    struct hr_holds_config config;
    struct hr_buffer_pool buffers;
    struct hr_undo_log undo_log;
    struct hr_late_charges *late_charges;
    struct hr_standby_grants grants;
    hr_ns back_off_until; /* unavailable.c */
    struct hr_recent
        /* Finished holds whose HOLD may still arrive, by key: HR_FINISHED, HR_COUNTED, or an adjustment's result. */
        finished;
    struct hr_recent tallied; /* denials counted in the statistics, so that a resent HOLD is not counted twice */
    struct hr_recent aborted; /* aborted holds, by owner and serial */
    struct hr_hold *holds;
    struct hr_active active_holds;
    uint32_t *buckets; /* hash table of the holds, by key */
    uint32_t bucket_mask;
    uint32_t hold_fresh, hold_free, open_count, waiting_count;
    uint32_t *due, due_count; /* heap of the indices of holds to retry, the oldest request first */
    uint64_t events;          /* counts holds opened and charges undone */
    struct hr_coordinator *coordinators;
    struct hr_active active_coordinators;
    uint32_t coordinator_fresh, coordinator_free;
    uint32_t queue_head, queue_tail;    /* DONE coordinators, by number (index + 1) */
    uint64_t clock;                     /* Lamport clock for priorities */
    hr_ns wake_at;                      /* no timer is due before this */
    uint64_t returns[HR_RETURNS_COUNT]; /* values of `events` */
    struct hr_holds_counts counts;
    uint64_t view; /* the members' view + 1 when region_level was computed */
    uint32_t region_level;

    /* Scratch space for the current message. */
    struct hr_wire_hold wire;
    struct hr_wire_held held;
    struct hr_params params;
    struct hr_touches touches;
    struct hr_decision before, after;
    struct hr_taken took[HR_TOUCHED_MAX];
    uint8_t message[HR_HELD_BYTES_MAX];
};

_Static_assert(HR_HOLD_BYTES_MAX <= HR_HELD_BYTES_MAX, "holds->message has room for either");

#define HR_FINISHED 0
#define HR_COUNTED UINT8_MAX

/* True if a denial changes this limit's counters. */
static inline bool hr_limit_counts_denial(const struct hr_limit *limit)
{
    return limit->count_denied || limit->penalty != NULL;
}

static inline uint64_t hr_holds_self(const struct hr_holds *holds)
{
    return holds->config.self;
}

static inline void hr_holds_wake_by(struct hr_holds *holds, hr_ns at)
{
    holds->wake_at = at < holds->wake_at ? at : holds->wake_at;
}

static inline void hr_active_add(struct hr_active *active, uint32_t index, uint32_t *ret_place)
{
    *ret_place = active->count;
    active->indices[active->count++] = index;
}

/* --- holds_wait.c --- */

/* Classifies the denial in holds->before: other holds do not cause it; the request may wait for them; or it must abort
 * soon (wait-die). *ret_blocker is the number of one such hold. */
enum hr_conflict { HR_CONFLICT_NONE, HR_CONFLICT_WAIT, HR_CONFLICT_DIE };
enum hr_conflict hr_hold_conflict(const struct hr_holds *holds, struct hr_hold *hold, uint32_t *ret_blocker);

/* Schedules a retry at that time, or when hold number `blocker` is finished if that is sooner. */
void hr_hold_wait(struct hr_holds *holds, struct hr_hold *hold, hr_ns again_at);
void hr_hold_wait_for(struct hr_holds *holds, struct hr_hold *hold, uint32_t blocker, hr_ns until);

/* make_due queues the hold for a retry. stop_waiting takes it out of that queue or its list of waiters. */
void hr_hold_make_due(struct hr_holds *holds, struct hr_hold *hold);
void hr_hold_stop_waiting(struct hr_holds *holds, struct hr_hold *hold);

/* --- holds.c --- */

void hr_holds_post(struct hr_holds *holds, uint64_t to, enum hr_peer_message_kind kind,
                   const struct hr_le_writer *body);
void hr_holds_post_outcome(struct hr_holds *holds, uint64_t to, const struct hr_wire_outcome *outcome);

/* Handles the HOLD in holds->wire. */
void hr_participant_hold(struct hr_holds *holds, uint64_t coordinator, struct hr_now now);
void hr_participant_finish(struct hr_holds *holds, uint64_t coordinator, const struct hr_wire_outcome *outcome,
                           struct hr_now now);

/* Retries the holds that are due. */
void hr_participant_try_due(struct hr_holds *holds, struct hr_now now);

/* --- coordinator_hot.c --- */

/* Decides the counters that have a hot block, before an attempt. */
void hr_coordinator_use_blocks(struct hr_holds *holds, struct hr_coordinator *coordinator, hr_ns now);

/* True if the promised units can still be spent, which a commit requires. */
bool hr_coordinator_has_blocks(struct hr_holds *holds, const struct hr_coordinator *coordinator, hr_ns now);
void hr_coordinator_finish_blocks(struct hr_holds *holds, struct hr_coordinator *coordinator, bool commits, hr_ns now);

/* --- coordinator.c --- */
void hr_coordinator_held(struct hr_holds *holds, uint64_t from, const struct hr_wire_held *held, struct hr_now now);
void hr_coordinator_standby_held(struct hr_holds *holds, uint64_t from, const struct hr_wire_held *held,
                                 struct hr_now now);
void hr_coordinator_query(struct hr_holds *holds, uint64_t from, uint64_t serial);
void hr_coordinator_tick(struct hr_holds *holds, struct hr_now now);

#endif
