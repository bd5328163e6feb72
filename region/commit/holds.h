/* Holds: one request whose counters belong to several owners, decided all or nothing.
 *
 * One node leads it. It looks at its own counters first, and then asks every other owner at once to hold what the
 * request costs in the owner's counters (HOLD). An owner that has room takes the cost and says so (HELD); what it took
 * is a hold until the lead settles it (SETTLE). When all have held, the caller is answered and all commit; when one
 * cannot, all give back. This is two-phase commit (Gray 1978) that presumes a commit (Mohan and Lindsay 1983):
 *
 *  - Whoever holds keeps the charge unless the lead says otherwise. So nobody waits for a word that the others know of
 *    a commit: one round of messages decides, and what settles is not answered.
 *  - An owner whose lead falls silent asks it, and in the end keeps the charge: never too little is counted. A lead
 *    that dies may leave the cost of what it was just deciding charged.
 *  - Where the lead's own counters deny, the others only tell their numbers, and hold nothing.
 *  - A request that does not fit only because of another's hold waits for that hold's outcome, and not for that of
 *    holds that are opened later: where a counter that all requests share is at its limit, some are always open.
 *  - So that no two wait for each other for long, only the older one does (wait-die; Rosenkrantz, Stearns and Lewis
 *    1978): the younger gives back after a moment and tries again, keeping its age.
 *  - A HOLD that is not answered is sent again. It is known by the hold's key; what was settled is remembered where the
 *    lead says that it asked more than once, for a message itself comes at most once (gossip/message/envelope.h).
 *  - An owner that does not answer by the deadline, and a counter that nobody owns, are decided by the limit's
 *    on_unavailable: see unavailable.h.
 *  - A denial may count (a penalty's strike, count_denied). Each owner books that once: another attempt asks only those
 *    that have not.
 *
 * Thread: the owner's. Pure. Memory: handed in. Time: supplied. */
#ifndef HR_REGION_COMMIT_HOLDS_H
#define HR_REGION_COMMIT_HOLDS_H

#include <stdbool.h>
#include <stdint.h>

#include "base/bump.h"
#include "base/err.h"
#include "base/units.h"
#include "gossip/message/outbox.h"
#include "gossip/swim/member.h"
#include "limiter/decide/part.h"
#include "region/fallback/late_charges.h"
#include "region/hot/hot.h"
#include "region/place.h"
#include "region/routing/call_wire.h"

/* A lead that has not settled a hold for so long is asked about; after as long again the charge is kept. A lead decides
 * within its request's deadline, which is far shorter. */
#define HR_HOLD_SILENCE_NS (500 * HR_NS_PER_MS)
#define HR_HOLD_KEPT_NS (1500 * HR_NS_PER_MS)

struct hr_holds_config {
    uint32_t holds_max;               /* asked of this node and not settled, 1 or more */
    uint32_t coordinators_max;        /* requests that it leads, 1 or more */
    uint32_t ledger_max;              /* entries of the ledger; at least holds_max are provided */
    hr_ns deadline_ns;                /* for a standby's answer */
    struct hr_limiter *limiter;       /* this and all below is borrowed for the life of the holds */
    const struct hr_members *members; /* who is there */
    struct hr_places places;
    struct hr_outbox *outbox;
    struct hr_hot *hot;       /* NULL: no counter is hot */
    uint64_t *request_serial; /* the limiter's: leases are named by it */
    uint64_t first_serial;    /* random, so that holds of two lives never share a key */
    uint64_t self;            /* the id to which others write */
    bool is_one_process;      /* no member falls silent alone, and no message is lost: leads are waited for */
};

struct hr_holds;

/* A request to be led. Its params are borrowed until it is done. */
struct hr_coordinator_request {
    uint64_t job; /* the caller's name for it */
    enum hr_hold_verb verb;
    bool has_id, detail; /* come back when it is done */
    bool wants_values;   /* the rows are to be filled in as for detail, for an observer */
    bool windows;        /* the rows are to have window_ms */
    uint16_t status;     /* of a report */
    uint64_t cost, age_ms;
    const struct hr_touches *touches; /* by the limits in force; borrowed for the call */
    struct hr_span params;            /* of the verb's method, valid */
    hr_ns deadline;
    struct hr_unanswered unanswered; /* an earlier call for this request: that node is not asked again */
    hr_ns expires_at; /* whoever asked may have gone on without an answer: nothing is committed from then on */
};

struct hr_coordinator_done {
    uint64_t job;
    enum hr_hold_verb verb;
    bool has_id;           /* as it was said */
    struct hr_span params; /* as they were lent: they may go now */
    bool is_moving; /* a counter is changing hands all the while, its owner waits for the store, or the limits have
                       changed; nothing was done, and it may be led again */
    bool is_fault;  /* code and words say why; else the rest holds */
    enum hr_code code;
    const char *words;
    bool degraded;                      /* the owner of one of its counters could not be asked */
    bool refunded;                      /* of a refund or another adjustment: it has changed a counter */
    bool detail;                        /* as the params ask */
    bool has_values;                    /* the rows are filled in as for detail */
    struct hr_id128 first_counter;      /* that it touches; 0: none */
    const struct hr_decision *decision; /* of a check; good until the next call */
};

struct hr_holds_counts {
    uint64_t led, admitted, denied, retried, faults, degraded;
    uint64_t held, waited, died, asked; /* at this node as an owner; asked: whose lead fell silent */
    uint64_t kept;                      /* ... to the end */
};

/* Takes its memory, zero-filled, from the bump; while that only measures, it returns NULL. */
struct hr_holds *hr_holds_init(const struct hr_holds_config *config, struct hr_bump *bump);

/* HR_E_FULL: too many requests are led already. */
HR_MUST enum hr_err hr_holds_coordinator(struct hr_holds *holds, const struct hr_coordinator_request *request,
                                         struct hr_now now);

/* Has next_done any? */
bool hr_holds_has_done(const struct hr_holds *holds);

/* The next request that has come to its end. False: none has. */
bool hr_holds_next_done(struct hr_holds *holds, struct hr_now now, struct hr_coordinator_done *ret_done);

/* A message of kind HOLD, HELD, SETTLE, STANDBY_HOLD, STANDBY_HELD or LEDGER. What cannot be read is ignored. */
void hr_holds_receive(struct hr_holds *holds, uint64_t from, enum hr_peer_message_kind kind, struct hr_span body,
                      struct hr_now now);

/* Takes what a request costs in these counters of this node, until the caller settles that, which is soon: others may
 * wait for it. Returns its number, and in the decision what each says now. 0: they have not all room for it, or cannot
 * say so at once; nothing was taken, nor counted as denied. */
uint32_t hr_holds_take(struct hr_holds *holds, struct hr_counters part, uint64_t cost, bool detail, struct hr_now now,
                       const struct hr_decision **ret_decision);
void hr_holds_settle(struct hr_holds *holds, uint32_t number, bool keeps, struct hr_now now);

/* Does anybody hold one of these counters? */
bool hr_holds_are_in_the_way(const struct hr_holds *holds, const struct hr_touches *touches);

/* Does it ask more of each limit that denies it than that ever allows? Then nothing that others give back helps it. */
bool hr_holds_never_fits(const struct hr_decision *denied);

/* What is known of a request that is denied, from look to look; zero-filled: nothing. */
struct hr_denial {
    uint64_t at;                        /* since when, by the count of holds that were opened and given back */
    uint64_t rows[HR_TOUCHED_MAX / 64]; /* a bit for each that denies it since then */
};

/* Would the cost perhaps fit were it not for others' holds, of those that were open when it was first denied? What they
 * keep was spent by then, and who comes later takes nothing from it. Requires: the rows say what remains, and are of
 * these touches. */
bool hr_holds_may_yet_fit(const struct hr_holds *holds, const struct hr_decision *denied,
                          const struct hr_touches *touches, uint64_t cost, struct hr_denial *denial);

/* The lowest protocol level in the region, and whether that is 0. O(1) while the members stay the same. */
uint32_t hr_holds_region_level(struct hr_holds *holds);
bool hr_holds_has_old_member(struct hr_holds *holds);

/* Is there an unsettled hold on this counter that a denial must wait for? */
bool hr_holds_has(const struct hr_holds *holds, struct hr_id128 counter);

/* The units of all its unsettled holds. */
uint64_t hr_holds_units(const struct hr_holds *holds, struct hr_id128 counter);

/* Are there unsettled holds on counters of this partition? It is handed over when there are none. */
bool hr_holds_of_partition(const struct hr_holds *holds, uint32_t partition);

/* The store has answered, or partitions have moved: what waits is tried again. */
void hr_holds_stir(struct hr_holds *holds, struct hr_now now);
void hr_holds_tick(struct hr_holds *holds, struct hr_now now);
hr_ns hr_holds_deadline(const struct hr_holds *holds); /* it may be too early */

/* The caller ticks it. */
struct hr_late_charges *hr_holds_ledger(const struct hr_holds *holds);

struct hr_holds_counts hr_holds_counts(const struct hr_holds *holds);
uint32_t hr_holds_open_count(const struct hr_holds *holds); /* unsettled, at this node as an owner */

#endif
