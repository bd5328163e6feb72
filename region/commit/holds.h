/* Holds: decides a request whose counters have several owners, all or nothing.
 *
 * The method is two-phase commit (Gray 1978) with presumed commit (Mohan and Lindsay 1983). One node is the
 * coordinator, and each owner is a participant. The coordinator tries its own counters first, then sends HOLD to all
 * other participants at once. A participant with room charges the cost and answers HELD. That charge is a hold until
 * the coordinator sends OUTCOME: commit if all participants hold, else abort.
 *
 *  - A participant keeps the charge unless it is aborted. So one round trip decides, and OUTCOME is not acknowledged.
 *  - A commit far from any limit waits briefly for another message to its participant (deferred.h).
 *  - A participant queries a silent coordinator, and finally keeps the charge, so too little is never counted. For a
 *    quota or slots it goes on asking through its journal, and undoes the charge if the hold was aborted.
 *  - If the coordinator's own counters deny, the participants only report their numbers and hold nothing.
 *  - A request that is denied only because of other holds waits for their outcome. It ignores holds that are opened
 *    later, because a shared counter at its limit always has some open.
 *  - Wait-die (Rosenkrantz, Stearns and Lewis 1978) prevents deadlock: the older request waits, while the younger
 *    aborts after a moment and retries with its original priority.
 *  - An unanswered HOLD is resent under the same key, and only to the same boot of its participant. The transport never
 *    duplicates a message (gossip/message/envelope.h), so a participant remembers a finished hold only if the
 *    coordinator has resent it, or if a resend could book a denial.
 *  - The limit's on_unavailable decides a counter that has no owner, or whose owner misses the deadline
 *    (region/fallback/unavailable.h).
 *  - A request that waits for tokens learns its delay only from all answers, and its commit then postpones the charges
 *    (limiter/decide/wait.h). No other delay may be computed from those buckets in between. So a participant that would
 *    delay the first attempt refuses it, and the next attempt is queued: its holds exclude other queued ones.
 *  - A denial may change a counter (a penalty's strike, count_denied). Each participant books it once: a retry asks
 *    only those that have not. One limit's denial stands, even if another owner fails or stays busy.
 *
 * Each worker has both roles (participant.h, coordinator.h), and is a standby (region/fallback/standby.h). This file
 * combines them for the core.
 *
 * Thread: the worker's. Pure. Memory: handed in. Time: supplied. */
#ifndef HR_REGION_COMMIT_HOLDS_H
#define HR_REGION_COMMIT_HOLDS_H

#include <stdint.h>

#include "base/bump.h"
#include "base/err.h"
#include "base/units.h"
#include "gossip/message/outbox.h"
#include "gossip/swim/member.h"
#include "limiter/decide/part.h"
#include "region/fallback/journal.h"
#include "region/hot/hot.h"
#include "region/place.h"
#include "region/routing/call_wire.h"

/* A participant queries the coordinator about a hold that is open for HR_HOLD_QUERY_NS, and commits it alone after
 * HR_HOLD_PRESUME_NS. A live coordinator decides within its request's deadline, which is far shorter. */
#define HR_HOLD_QUERY_NS (500 * HR_NS_PER_MS)
#define HR_HOLD_PRESUME_NS (1500 * HR_NS_PER_MS)

/* How long a HOLD may have been held up on a congested link. Its abort may be that much older than the hold. */
#define HR_HOLD_AGE_NS_MAX (60 * HR_NS_PER_S)

#define HR_HOLDS_UNSTORED_TEXT "a counter's owner is unreachable, and this node's store is not responding"

struct hr_holds_config {
    uint32_t holds_max;         /* waiting or open holds as a participant; 1 or more */
    uint32_t coordinators_max;  /* requests as a coordinator; 1 or more */
    uint32_t journal_max;       /* entries; raised to holds_max if it is less */
    hr_ns deadline_ns;          /* for a standby's answer */
    struct hr_limiter *limiter; /* this and all pointers below must outlive the holds */
    const struct hr_members *members;
    struct hr_places places;
    struct hr_outbox *outbox;
    struct hr_id_table ids;
    struct hr_hot *hot;       /* NULL: no counter is hot */
    uint64_t *request_serial; /* the limiter's, which names slot leases */
    uint64_t first_serial;    /* random, so that holds of two boots never share a key */
    uint64_t self;            /* this worker's member id */
    bool saves;               /* the journal is stored */
    bool is_one_process;      /* all members are threads of this process: no message is lost, no hold times out */
};

struct hr_holds;
struct hr_participant;

/* The forwarded calls of a request that went unanswered. */
struct hr_unanswered {
    uint64_t members[2];    /* 0: none. The first is not asked again */
    struct hr_id128 ticket; /* the origin, and its id for the call */
    hr_ns since;            /* no call was sent before this time */
};

/* A request to coordinate. Its params are borrowed until it is done. */
struct hr_coordinator_request {
    uint64_t job; /* the caller's id for the request */
    enum hr_hold_verb verb;
    bool detail;             /* copied to hr_coordinator_done */
    bool wants_values;       /* an observer needs the rows' numbers even without `detail` */
    bool windows;            /* fill in the rows' window_ms */
    bool is_refund;          /* a refund, or a report that refunds */
    uint16_t status;         /* of a report or a refund */
    struct hr_request_id id; /* copied too */
    uint64_t cost, age_ms;
    const struct hr_touches *touches; /* under the current limits; borrowed for the call */
    struct hr_span params;            /* valid params of the verb's method */
    hr_ns deadline;
    struct hr_unanswered unanswered;
    uint64_t skipped;    /* a member whose node counts as silent without being asked; 0: none */
    bool is_for_journal; /* a charge or refund that another node may have carried out: no owner is asked at once */
    hr_ns expires_at;    /* the sender may give up at this time, so nothing is committed later */
    hr_ns retry_until;   /* after this time the caller would answer is_moving with an error */
};

struct hr_coordinator_done {
    uint64_t job;
    enum hr_hold_verb verb;
    struct hr_request_id id;
    struct hr_span params; /* the borrowed params, which the caller may now free */
    /* Nothing was done and the request may be retried: a counter is changing owners, its owner waits for the store, or
     * the limits have changed. */
    bool is_moving;
    /* An adjustment has taken effect, but the journal is not stored in time. The caller gets `code` and `error_text`,
     * and the answer is kept for a retry (hr_journal_withhold). */
    bool is_withheld;
    bool is_fault; /* `code` and `error_text` give the cause; the fields after them are not valid */
    enum hr_code code;
    const char *error_text;
    bool degraded; /* a counter's owner was unreachable */
    bool refunded; /* a refund or another adjustment has changed a counter */
    bool detail;
    bool has_values;                    /* the rows have their numbers */
    bool lacks_rows;                    /* a touched limit has no row: its owner stayed busy, or the limits changed */
    const struct hr_decision *decision; /* of a check, or the levels of a charge; valid until the next call */
};

struct hr_holds_counts {
    uint64_t coordinated, admitted, denied, faults, degraded;
    uint64_t held, waited, died, asked; /* as a participant; asked: holds whose coordinator was queried */
    uint64_t kept;                      /* holds committed without an answer to the query */
};

/* Takes zero-filled memory from the bump. Returns NULL while the bump only measures. */
struct hr_holds *hr_holds_init(const struct hr_holds_config *config, struct hr_bump *bump);

/* Starts to coordinate a request. HR_E_FULL: too many are in progress. */
HR_MUST enum hr_err hr_holds_coordinate(struct hr_holds *holds, const struct hr_coordinator_request *request,
                                        struct hr_now now);

/* How many more requests hr_holds_coordinate would accept. */
uint32_t hr_holds_free_coordinators(const struct hr_holds *holds);

/* Call instead of hr_holds_coordinate for a check whose id has a remembered denial. */
void hr_holds_repeat_denial(struct hr_holds *holds, const struct hr_coordinator_request *request, struct hr_now now);

bool hr_holds_has_done(const struct hr_holds *holds);

/* Pops the next finished request. False: there is none. */
bool hr_holds_next_done(struct hr_holds *holds, struct hr_now now, struct hr_coordinator_done *ret_done);

/* Handles a HOLD, HELD, OUTCOME, STANDBY_HOLD, STANDBY_HELD or LATE_CHARGES message. Ignores a malformed one. */
void hr_holds_receive(struct hr_holds *holds, uint64_t from, enum hr_peer_message_kind kind, struct hr_span body,
                      struct hr_now now);

/* Opens a hold on local counters without a coordinator. The caller must call hr_holds_finish soon, because other
 * requests may wait for it. Returns the hold's number, with the counters' new state in the decision. Returns 0 if the
 * cost does not fit or cannot be decided at once; nothing is then charged or counted as denied. */
uint32_t hr_holds_take(struct hr_holds *holds, struct hr_counters part, uint64_t cost, bool detail, struct hr_now now,
                       const struct hr_decision **ret_decision);
void hr_holds_finish(struct hr_holds *holds, uint32_t number, bool keeps, struct hr_now now);

/* True if the cost exceeds what each denying limit ever allows, so that no abort can help. */
bool hr_holds_never_fits(const struct hr_decision *denied);

/* The state of a denied request between its retries. Zero-filled: not denied yet. */
struct hr_denial {
    uint64_t at;                        /* when the denial began, as a count of holds opened and undone */
    uint64_t rows[HR_TOUCHED_MAX / 64]; /* a bit for each row that has denied since then */
};

/* For the queries of conflict.h. */
const struct hr_participant *hr_holds_participant(const struct hr_holds *holds);

/* The lowest protocol level in the region. O(1) while the members stay the same. */
uint32_t hr_holds_region_level(struct hr_holds *holds);

/* True if the counter has an open hold that a denial must wait for. */
bool hr_holds_has(const struct hr_holds *holds, struct hr_id128 counter);

/* The units of all open holds on the counter. */
uint64_t hr_holds_units(const struct hr_holds *holds, struct hr_id128 counter);

/* True if a counter of the partition has an open hold, or is the anchor of an id whose answer is still to come from
 * hr_holds_next_done. Asks for a hold's commit if that may be deferred. */
bool hr_holds_delay_handover(struct hr_holds *holds, uint32_t partition);

/* Call it when a denied request waits for open holds. Asks for those of their commits that may be deferred. */
void hr_holds_query_blockers(struct hr_holds *holds, const struct hr_decision *denied);

/* Call it when a message leaves for that member. Queues the deferred commits for it, which then share its write. */
void hr_holds_send_deferred(struct hr_holds *holds, uint64_t member);

/* Retries the waiting holds. Call it after the store has answered or partitions have moved. */
void hr_holds_wake(struct hr_holds *holds, struct hr_now now);
void hr_holds_tick(struct hr_holds *holds, struct hr_now now);
hr_ns hr_holds_deadline(const struct hr_holds *holds); /* may be early */

/* Messages of the last so many nanoseconds may be unread. read_until is the time before that: an answer is missing only
 * if its deadline is no later. */
void hr_holds_set_unread_time(struct hr_holds *holds, hr_ns unread_ns);
hr_ns hr_holds_read_until(const struct hr_holds *holds, hr_ns now);

/* Before a clean stop: ends all requests and holds, and leaves their outcome to the journals. */
void hr_holds_drain(struct hr_holds *holds, struct hr_now now);

/* The caller must tick and store the journal. */
struct hr_journal *hr_holds_journal(const struct hr_holds *holds);

struct hr_holds_counts hr_holds_counts(const struct hr_holds *holds);
uint32_t hr_holds_open_count(const struct hr_holds *holds); /* as a participant */

#endif
