/* Holds state: what the files of holds.h share: holds.c (the owner's side), holds_wait.c (who waits there) and
 * coordinator.c (the lead's side). Nobody else includes this. */
#ifndef HR_REGION_COMMIT_HOLDS_STATE_H
#define HR_REGION_COMMIT_HOLDS_STATE_H

#include "region/commit/holds.h"
#include "region/commit/recent.h"
#include "region/commit/undo_log.h"
#include "region/fallback/unavailable.h"
#include "region/routing/buffer_pool.h"
#include "rpc/api/params.h"

/* The index of no entry. */
#define HR_NO_ENTRY UINT32_MAX

/* Entries in use, in no order that matters: removal moves the last one into the gap. */
struct hr_active {
    uint32_t *indices;
    uint32_t count;
};

/* When counters were last given back to, by a part of their ids. */
#define HR_RETURNS_COUNT 4096U

/* Names one attempt to hold counters at several owners. */
struct hr_hold_key {
    uint64_t coordinator; /* member who leads it */
    uint64_t serial;
};

/* A request that this node holds for, as an owner.
 *
 *   WAITING --(fits)--> OPEN --(settled, or kept without the lead)--> gone, remembered
 *      |---(denied, must not wait, time is up)--> gone                              */
enum hr_hold_state { HR_HOLD_FREE, HR_HOLD_WAITING, HR_HOLD_OPEN };

struct hr_hold {
    enum hr_hold_state state;
    struct hr_hold_key key;
    uint64_t priority;
    struct hr_kept body;        /* WAITING: the HOLD */
    struct hr_kept held;        /* OPEN: what was answered */
    uint32_t taken;             /* first of its undo log entries, which are filed while it is open */
    hr_ns wait_until, again_at; /* WAITING: at the longest; when to look again */
    hr_ns move_until;           /* WAITING: for a partition that moves */
    hr_ns die_at;               /* WAITING: for whoever is older, so long at most */
    uint64_t opened;            /* OPEN: when, by `events` */
    struct hr_denial denial;    /* WAITING */
    uint32_t waiters;           /* OPEN: who waits for it, by number (index + 1) */
    uint32_t waits_for;         /* WAITING: whose waiter it is; 0: nobody's */
    uint32_t before, behind;    /* among its waiters */
    uint32_t due_at;            /* WAITING: place among those to be tried again, and 1; 0: none */
    hr_ns ask_at, keep_at;      /* OPEN: when to ask about it, and when to stop asking */
    bool has_asked;
    bool is_counted;      /* its HOLD came before, and that denial was booked */
    uint32_t next, place; /* of the free list; in `active` */
    uint32_t chain;       /* the next of the same bucket */
};

/* A request that this node leads.
 *
 *   PAUSED <--> ASKING --> TOLD (settled, and to be handed to the caller) --> gone
 *
 * Each attempt has a serial of its own. */
enum hr_coordinator_state { HR_COORDINATOR_FREE, HR_COORDINATOR_PAUSED, HR_COORDINATOR_ASKING, HR_COORDINATOR_TOLD };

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
    bool takes; /* was asked to take, and not only to look */
    enum hr_held_result result;
    enum hr_code code;
};

/* What a request has to do with its counter's block (coordinator_hot.c). */
enum hr_block_use {
    HR_BLOCK_UNUSED,
    HR_BLOCK_PROMISED, /* it is spent from the block at the commit */
    HR_BLOCK_PRESUMED, /* the counter is exhausted, and this request goes to its owner for what has refilled */
};

struct hr_coordinator_counter {
    enum hr_block_use block_use;
    uint8_t owner; /* index; HR_COORDINATOR_NO_OWNER: nobody can be asked */
    uint8_t asked; /* the same, but it stays when that owner is silent */
    bool has_row;
    bool is_done;          /* in an attempt before, or by a block: its owner is not asked */
    bool is_owed;          /* if is_falling_back: the fallback took the cost */
    uint64_t standby;      /* if is_falling_back: who is asked instead of the owner; 0: nobody */
    struct hr_touch touch; /* its limit is good while the limits are those of hr_coordinator */
    struct hr_held_row row;
};

/* Owners of the counters of one request. */
#define HR_HOLD_OWNERS_MAX 32U

#define HR_COORDINATOR_NO_OWNER UINT8_MAX

struct hr_coordinator {
    enum hr_coordinator_state state;
    enum hr_coordinator_outcome outcome;
    enum hr_code code;
    const char *words;
    struct hr_coordinator_request request;
    uint64_t serial;
    uint64_t generation; /* of this entry: makes its serials differ */
    uint32_t limits;     /* the generation of those that its counters are touched by */
    uint64_t priority;
    hr_ns resume_at, resend_at;
    bool is_degraded;
    bool is_falling_back; /* all owners have answered or are silent, and a counter has none (unavailable.h) */
    enum hr_hold_verb fallback_verb;
    uint32_t standbys_awaited, standby_tries;
    bool is_changed;    /* an adjustment has changed a counter, in any attempt */
    bool counts_denial; /* a denial changes one of its counters */
    bool is_denied;     /* by a block, or an earlier attempt has booked the denial */
    bool is_denied_by_rule;
    struct hr_span required_by; /* as in hr_touches; good while the limits are the same */
    bool was_held_up;           /* an attempt met another's hold, or an owner that waits for its store */
    bool awaits_store;          /* ... and the last such attempt the latter */
    hr_ns began_at, asked_at;   /* asked: other owners, in this attempt */
    int64_t delay_ms;
    uint32_t shares;      /* chain of what was taken of fallback counters here */
    uint32_t next, place; /* of the free list; in `active` */
    uint32_t owner_count, counter_count;
    struct hr_coordinator_owner owners[HR_HOLD_OWNERS_MAX]; /* good up to their counts */
    struct hr_coordinator_counter counters[HR_TOUCHED_MAX];
};

struct hr_holds {
    struct hr_holds_config config;
    struct hr_blocks blocks;
    struct hr_undo_log undo_log;
    struct hr_late_charges *ledger;
    struct hr_standby_grants grants;
    hr_ns back_off_until; /* unavailable.c */
    struct hr_recent
        settled; /* by key, where the HOLD may yet come: HR_SETTLED, HR_COUNTED, or what an adjustment came to */
    struct hr_recent tallied;  /* denials that were only counted: a HOLD that is sent again must not count again */
    struct hr_recent returned; /* by owner and serial: what it is not to keep */
    struct hr_hold *holds;
    struct hr_active active_holds;
    uint32_t *buckets; /* holds by key */
    uint32_t bucket_mask;
    uint32_t hold_fresh, hold_free, open_count, waiting_count;
    uint32_t *due, due_count; /* to be tried again: a heap of indices, the oldest request first */
    uint64_t events;          /* holds opened, and counters given back to */
    struct hr_coordinator *coordinators;
    struct hr_active active_coordinators;
    uint32_t coordinator_fresh, coordinator_free;
    uint32_t queue_head, queue_tail;    /* leads to be told, by number (index + 1) */
    uint64_t clock;                     /* priorities: above all that were seen */
    hr_ns wake_at;                      /* nothing is to be done with time before */
    uint64_t returns[HR_RETURNS_COUNT]; /* by `events` */
    struct hr_holds_counts counts;
    uint64_t view; /* of the members, plus 1, when region_level was found */
    uint32_t region_level;

    /* Scratch: of the message at hand. */
    struct hr_wire_hold wire;
    struct hr_wire_held held;
    struct hr_params params;
    struct hr_touches touches;
    struct hr_decision before, after;
    struct hr_taken took[HR_TOUCHED_MAX];
    uint8_t message[HR_HELD_BYTES_MAX]; /* a HOLD is shorter */
};

_Static_assert(HR_HOLD_BYTES_MAX <= HR_HELD_BYTES_MAX, "holds->letter has room for either");

#define HR_SETTLED 0
#define HR_COUNTED UINT8_MAX

/* Does a denial change the state of this limit? */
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

/* --- holds_wait.c: whose hold is in whose way, and who waits for whom --- */

/* What a request that is denied may do about others' holds, by holds->before: they are not in its way; it may wait for
 * them; it is to give way soon (wait-die). *ret_whom: one of them, by number. */
enum hr_outbound { HR_OUTBOUND_FREE, HR_OUTBOUND_WAIT, HR_OUTBOUND_DIE };
enum hr_outbound hr_hold_way(const struct hr_holds *holds, struct hr_hold *hold, uint32_t *ret_whom);

/* The hold is to be looked at again at that time; or when that one, by number, is settled, if that is sooner. */
void hr_hold_wait(struct hr_holds *holds, struct hr_hold *hold, hr_ns again_at);
void hr_hold_wait_for(struct hr_holds *holds, struct hr_hold *hold, uint32_t whom, hr_ns until);

/* It is to be tried again; and it is not, nor waits for anybody. */
void hr_hold_make_due(struct hr_holds *holds, struct hr_hold *hold);
void hr_hold_stop_waiting(struct hr_holds *holds, struct hr_hold *hold);

/* --- holds.c --- */

void hr_holds_post(struct hr_holds *holds, uint64_t to, enum hr_peer_message_kind kind,
                   const struct hr_le_writer *body);
void hr_holds_post_settle(struct hr_holds *holds, uint64_t to, const struct hr_wire_settle *settle);

/* What stands in holds->wire is asked of this node, as an owner. */
void hr_owner_hold(struct hr_holds *holds, uint64_t coordinator, struct hr_now now);
void hr_owner_settle(struct hr_holds *holds, uint64_t coordinator, const struct hr_wire_settle *settle,
                     struct hr_now now);

/* Tries again what waited for a hold that is settled now. */
void hr_owner_try_due(struct hr_holds *holds, struct hr_now now);

/* --- coordinator_hot.c --- */

/* Before an attempt: decides the counters that blocks can. */
void hr_coordinator_use_blocks(struct hr_holds *holds, struct hr_coordinator *coordinator, hr_ns now);

/* Can the promised units still be spent? A commit requires it. */
bool hr_coordinator_has_blocks(struct hr_holds *holds, const struct hr_coordinator *coordinator, hr_ns now);
void hr_coordinator_settle_blocks(struct hr_holds *holds, struct hr_coordinator *coordinator, bool commits, hr_ns now);

/* --- coordinator.c --- */
void hr_coordinator_held(struct hr_holds *holds, uint64_t from, const struct hr_wire_held *held, struct hr_now now);
void hr_coordinator_standby_held(struct hr_holds *holds, uint64_t from, const struct hr_wire_held *held,
                                 struct hr_now now);
void hr_coordinator_asked(struct hr_holds *holds, uint64_t from, uint64_t serial);
void hr_coordinator_tick(struct hr_holds *holds, struct hr_now now);

#endif
