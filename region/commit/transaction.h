/* Transaction: the coordinator's record of one request. Each attempt at it has its own serial. */
#ifndef HR_REGION_COMMIT_TRANSACTION_H
#define HR_REGION_COMMIT_TRANSACTION_H

#include "region/commit/context.h"

/* PAUSED <--> ASKING --> FALLING_BACK --> STORING --> DONE --> FREE. Any of the three in the middle may be skipped. */
enum hr_txn_state {
    HR_TXN_FREE,
    HR_TXN_PAUSED,
    HR_TXN_ASKING,
    HR_TXN_FALLING_BACK, /* all owners have answered or are silent, and a counter has no owner (unavailable.h) */
    HR_TXN_STORING,      /* the outcome is sent, and the result waits for the journal's store */
    HR_TXN_DONE,         /* the outcome is sent, and the result not yet collected */
};

enum hr_txn_outcome { HR_TXN_ALLOWED, HR_TXN_DENIED, HR_TXN_ADJUSTED, HR_TXN_FAULT, HR_TXN_MOVING };

struct hr_txn_owner {
    uint64_t member;
    uint64_t boot; /* of a remote owner, when it was first asked */
    bool is_asked, is_asked_again, has_answered, is_silent;
    bool takes;     /* was asked to charge, not only to report */
    bool may_defer; /* its commit may be deferred (deferred.h) */
    enum hr_held_result result;
    enum hr_code code;
};

/* How a request uses its counter's hot block (promises.h). */
enum hr_block_use {
    HR_BLOCK_UNUSED,
    HR_BLOCK_PROMISED, /* the cost is spent from the block at the commit */
    HR_BLOCK_PRESUMED, /* the counter is exhausted, and the request asks its owner for what has refilled */
};

struct hr_txn_counter {
    enum hr_block_use block_use;
    uint8_t owner;  /* index into `owners`; HR_TXN_NO_OWNER: none is reachable */
    uint8_t asked;  /* like `owner`, but kept when that owner is silent */
    uint8_t lender; /* of a borrower: index into `counters`. Only hr_loans_pair sets this and the next */
    bool is_enforced_borrower;
    bool has_row;
    bool is_held_up;       /* `row` is its owner's latest, and denies because of other requests' holds */
    bool is_done;          /* decided by an earlier attempt or a hot block; its owner is not asked */
    bool is_owed;          /* its change is accepted, and goes into the journal */
    bool has_no_copy;      /* in the fallback: only its owner may know its count */
    bool seemed_alive;     /* in the fallback: a node that may know its count, at the last try */
    uint64_t consulted;    /* in the fallback: the standby that is asked, or the owner in its place; 0: none */
    struct hr_touch touch; /* its limit is valid while the transaction's `limits` is current */
    struct hr_held_row row;
};

/* The most owners that one request may have. */
#define HR_TXN_OWNERS_MAX 32U

#define HR_TXN_NO_OWNER UINT8_MAX

/* The state of a transaction's fallback (region/fallback/unavailable.h). */
struct hr_txn_fallback {
    hr_ns began_at;
    enum hr_hold_verb verb;
    uint32_t awaited_count; /* counters whose consulted member has not answered */
    uint32_t tries;
    bool was_admissible;    /* no owner had denied the request when the fallback began */
    bool is_out_of_time;    /* a forwarded request, which cannot ask its standbys again */
    bool is_denied_as_busy; /* only because the nodes that know a count are late */
};

struct hr_transaction {
    enum hr_txn_state state;
    enum hr_txn_outcome outcome;
    enum hr_code code;
    const char *error_text;
    struct hr_coordinator_request request;
    uint64_t serial;
    uint64_t generation; /* counts the attempts of this entry, to make serials unique */
    uint32_t limits;     /* the generation of the limits that `counters` refers to */
    uint64_t priority;
    hr_ns resume_at, resend_at;
    bool is_degraded;
    bool is_changed;    /* an adjustment has changed a counter, in any attempt */
    bool counts_denial; /* a denial changes one of its counters */
    bool is_denied;     /* by a hot block, or by an earlier attempt */
    bool is_denied_by_rule;
    bool is_withheld;           /* as in hr_coordinator_done */
    bool had_anchor;            /* it has an id, and began at the owner of its anchor */
    uint8_t options;            /* of all its counters' terms together */
    bool is_queued;             /* an earlier attempt has found that it is delayed (holds.h) */
    struct hr_span required_by; /* as in hr_touches; valid while `limits` is current */
    bool was_held_up;           /* an attempt met another hold, or an owner that waits for its store */
    bool has_met_store;         /* an owner has waited for its store, or for a recall */
    hr_ns began_at, asked_at;   /* asked_at: when this attempt sent HOLD to the other owners */
    struct hr_txn_fallback fallback;
    int64_t delay_ms;
    uint64_t journal_position; /* STORING: it waits for the changes up to here */
    uint32_t storing_steps;
    uint32_t next; /* link of the done queue */
    uint32_t owner_count, counter_count;
    struct hr_txn_owner owners[HR_TXN_OWNERS_MAX]; /* only the counted entries of both arrays are valid */
    struct hr_txn_counter counters[HR_TOUCHED_MAX];
};

/* False: the limits have changed since its counters were resolved. */
static inline bool hr_txn_is_current(const struct hr_commit_context *context, const struct hr_transaction *txn)
{
    return txn->limits == hr_limiter_generation(context->config.limiter);
}

/* Builds the decision of a finished check from its owners' rows. `touches` are its counters under the current limits.
 * False: the limit or rule that denied the request is gone or in shadow. Nothing was charged then. */
bool hr_txn_decision(const struct hr_transaction *txn, const struct hr_touches *touches, struct hr_now now,
                     struct hr_decision *decision);

/* The rows with which owners have answered a charge (hr_adjustment.ret_levels). None if the limits have changed. */
void hr_txn_levels(const struct hr_transaction *txn, bool is_current, struct hr_decision *ret_levels);

#endif
