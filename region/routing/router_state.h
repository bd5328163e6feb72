/* Private state of the router. Each of its files calls only those listed before it:
 *
 *   router_jobs.c      requests from arrival to answer
 *   router_overload.c  the window and queue of clients' checks, and the wait for a coordinator
 *   router_anchor.c    where an id is remembered
 *   router_hot.c       hot counters
 *   router_route.c     builds a request's route (route.h), and takes its step
 *   router_messages.c  calls and answers between nodes
 *   router.c           clients' requests and answers, and timers */
#ifndef HR_REGION_ROUTING_ROUTER_STATE_H
#define HR_REGION_ROUTING_ROUTER_STATE_H

#include "base/assert.h"
#include "base/slots.h"
#include "limiter/fallback/anchor.h"
#include "region/commit/recent.h"
#include "region/routing/buffer_pool.h"
#include "region/routing/call_window.h"
#include "region/routing/call_wire.h"
#include "region/routing/fair_queue.h"
#include "region/routing/heavy_share.h"
#include "region/routing/job_state.h"
#include "region/routing/route.h"
#include "region/routing/router.h"
#include "region/routing/silent_node.h"
#include "rpc/api/params.h"

/* Outgoing jobs are hashed into this many lists by target, and answers by connection. */
#define HR_JOB_LISTS 32U

#define HR_ROUTER_NONE UINT32_MAX

/* A job's relation to the call window. It is independent of the state: an overdue job may leave the window in any. */
enum hr_job_window {
    HR_JOB_OUTSIDE_WINDOW,
    HR_JOB_NEEDS_WINDOW, /* a part of a check_many that has not been in the window yet */
    HR_JOB_IN_WINDOW,
};

/* A request in flight: a client's, a part of a client's check_many, or another node's (a remote job). */
struct hr_job {
    enum hr_job_state state; /* only hr_job_move changes it */
    enum hr_job_window window;
    uint64_t id; /* unique for each use of the entry; modulo jobs_max it is the index */
    enum hr_method method;
    uint8_t hops; /* how often it was sent to get here; 0: a client's */
    enum hr_call_verdict verdict;
    bool is_out;          /* an outgoing list links it; a client's job may move on meanwhile */
    bool may_be_refused;  /* BLOCKED: for overload, at resume_at */
    bool takes_compact;   /* remote: as in hr_wire_call */
    bool has_looked_back; /* for its id, at its earlier anchor */
    bool asks_standby;    /* ASKING: in place of the anchor's owner */
    bool was_returned;    /* a call has come back without a decision */
    struct hr_buffer params, answer;
    hr_ns deadline, resume_at, defer_until; /* deadline 0: not started */
    hr_ns began_at, first_wait_ns;          /* of a client's check: its first deadline is their sum; 0: not begun */
    hr_ns extra_wait_ns;                    /* added to the deadline after a NOT_NOW */
    hr_ns expires_at;                       /* remote: when the origin stops waiting */
    uint64_t origin, origin_id;             /* remote: the origin, and its id for the call */
    uint64_t target;                        /* the member that its call or answer goes to */
    struct hr_tried tried;
    uint64_t skipped;              /* a member of a node that it is routed around without a call (silent_node.h) */
    uint64_t via;                  /* remote: the sender */
    struct hr_asker asker;         /* of a client's request */
    uint32_t gather;               /* index of its check_many; HR_ROUTER_NONE: it is no part of one */
    uint32_t next_part;            /* of the same check_many */
    uint32_t next, next_out;       /* links of the list for its state, and of the outgoing list */
    struct hr_denial denial;       /* while it waits for holds */
    struct hr_decoded_check known; /* valid if counters.is_known */
};

static inline void hr_job_move(struct hr_job *job, enum hr_job_state to)
{
    hr_assert(hr_job_may_move(job->state, to));
    job->state = to;
}

/* The member that this worker has found silent, and routes the job around; 0: none. */
static inline uint64_t hr_job_silent_member(const struct hr_job *job)
{
    return job->hops == 0 ? job->tried.members[0] : 0;
}

/* A client's check_many, whose parts are jobs. */
struct hr_gather {
    struct hr_asker asker;
    uint32_t first, last; /* parts, in order */
    uint32_t coming;      /* the next part to start; HR_ROUTER_NONE: all have started */
    hr_ns defer_until;    /* shared by all parts, so that together they are deferred no longer than one request */
    uint32_t count, left;
    uint32_t next; /* link of the answered list */
};

struct hr_job_list {
    uint32_t head, tail;
};

/* Lists, with a bit in `mask` for each that is not empty. */
struct hr_job_lists {
    struct hr_job_list all[HR_JOB_LISTS];
    uint32_t mask;
};

struct hr_router {
    struct hr_router_config config;
    struct hr_buffer_pool buffers;
    struct hr_recent seen; /* calls from other nodes that may repeat */
    struct hr_job *jobs;
    struct hr_slots slots; /* of `jobs` */
    struct hr_gather *gathers;
    struct hr_slots gather_slots;
    struct hr_job_list ready, gathered;
    struct hr_job_list deferred, blocked_checks, blocked_others;
    struct hr_job_lists answered, out;
    hr_ns wake_at; /* no timer is due before this */
    hr_ns min_deadline_ns;
    bool is_node_overdue;
    struct hr_call_window window;
    struct hr_fair_queue queue; /* of `jobs` */
    hr_ns window_wake_at;       /* no place in the window is overdue before this */
    hr_ns congested_until;      /* the queue stays short until then */
    struct hr_heavy_share heavy_share;
    struct hr_silent_node silent_node;
    hr_ns read_wait_ns;
    hr_ns refused_at; /* the last time for overload */
    struct hr_earlier_order order;
    hr_ns reordered_until; /* until then, an id may be remembered under the earlier order */
    hr_ns started_by;      /* until an id's ttl after it, the id may be in a store of 0.1.0 */
    struct hr_router_counts counts;
    struct hr_params params, part; /* scratch */
    struct hr_touches touches;
    struct hr_hot_plan plan;
    struct hr_decision decision;
    struct hr_delta_coding texts;             /* of the current message */
    char rewritten[HR_CALL_PARAMS_BYTES_MAX]; /* params rewritten by downgrade.h */
    uint8_t message[HR_PEER_MESSAGE_BYTES_MAX];
};

/* --- router_jobs.c --- */

/* NULL: there is no room. */
struct hr_job *hr_job_new(struct hr_router *router, enum hr_method method, const struct hr_pieces *params);
void hr_job_free(struct hr_router *router, struct hr_job *job);

/* NULL: the job is over. */
struct hr_job *hr_job_find(struct hr_router *router, uint64_t id);

/* NULL: the job is over, or neither the shard nor the coordinator has it. */
struct hr_job *hr_job_find_local(const struct hr_router *router, uint64_t id);
uint32_t hr_job_index(const struct hr_router *router, const struct hr_job *job);

void hr_job_make_ready(struct hr_router *router, struct hr_job *job);

void hr_job_push(struct hr_router *router, struct hr_job_list *list, struct hr_job *job);

/* Pops the first job of a list that is not empty. */
struct hr_job *hr_job_pop(struct hr_router *router, struct hr_job_list *list);

/* put_out queues the job for its target: as a call if it is ASKING, else as an answer. append_out appends it to the
 * given outgoing list. */
void hr_job_put_out(struct hr_router *router, struct hr_job *job);
void hr_job_append_out(struct hr_router *router, struct hr_job_list *list, struct hr_job *job);

/* Schedules a tick no later than `at`. */
void hr_router_wake_by(struct hr_router *router, hr_ns at);

/* Frees the job's place in the window, if it has one. */
void hr_job_leave_window(struct hr_router *router, struct hr_job *job);

/* Sizes the window by how long the job's result has taken. */
void hr_job_note_result(struct hr_router *router, const struct hr_job *job, hr_ns now);

/* These answer the job's client or origin. */
void hr_job_answer(struct hr_router *router, struct hr_job *job, struct hr_span bytes, enum hr_call_verdict verdict);
void hr_job_answer_pieces(struct hr_router *router, struct hr_job *job, const struct hr_pieces *text,
                          enum hr_call_verdict verdict);
void hr_job_fail(struct hr_router *router, struct hr_job *job, enum hr_code code, const char *error_text);

/* Finds the counters that the job charges if it is admitted, into router->touches. False: it is no check, or a peek. */
bool hr_job_find_charges(struct hr_router *router, const struct hr_job *job);

/* Marks the usage of the billed counters in router->touches, which a silent owner may have charged. */
void hr_router_mark_lost_request(struct hr_router *router);

/* A remote job is late after its deadline, and must not be executed. put_off answers it with NOT_NOW. */
bool hr_job_is_late(const struct hr_job *job, hr_ns now);
void hr_job_put_off(struct hr_router *router, struct hr_job *job);

/* Routes the job again without its target, which did not answer. */
void hr_job_give_up_on_target(struct hr_router *router, struct hr_job *job, hr_ns now);

/* Starts the next part of a check_many. Its deadline runs from when it is routed. */
void hr_gather_begin_part(struct hr_router *router, struct hr_gather *gather);

/* --- router_overload.c --- */

void hr_router_count_overload(struct hr_router *router, hr_ns now);
void hr_job_refuse(struct hr_router *router, struct hr_job *job, hr_ns now);

/* How many more of the clients' checks with params of this size may be accepted. */
uint32_t hr_router_room_for_checks(const struct hr_router *router, size_t params_bytes);

/* If needs_keys is false, a new check begins at once. If it is true, may_begin_check says whether it begins or queues.
 * A check that begins calls enter_window, with its keys or NULL if they were not needed, and then begin_timing once it
 * has a deadline. */
bool hr_router_needs_keys(const struct hr_router *router, bool are_known);
bool hr_router_may_begin_check(const struct hr_router *router, const struct hr_fair_keys *keys);
void hr_job_enter_window(struct hr_router *router, struct hr_job *job, const struct hr_fair_keys *keys);
void hr_job_begin_timing(struct hr_router *router, struct hr_job *job, hr_ns now);

/* Leaves out a counter that all requests share, since it does not tell a flood from the others. */
void hr_fair_keys_add_of_limit(struct hr_fair_keys *keys, const struct hr_limit *limit, struct hr_id128 counter);

/* None if the limits have changed since the counters were prepared. */
struct hr_fair_keys hr_router_fair_keys_of(const struct hr_router *router, const struct hr_prepared *counters);

/* Counts the arrival of a check that cannot begin at once. True: it is of the heaviest keys, and must be refused. */
bool hr_router_sheds_keys(struct hr_router *router, const struct hr_fair_keys *keys, hr_ns now);

bool hr_router_is_congested_for(const struct hr_router *router, const struct hr_fair_keys *keys, hr_ns now);
bool hr_router_may_queue(const struct hr_router *router, const struct hr_fair_keys *keys, size_t params_bytes,
                         hr_ns now);
void hr_job_queue(struct hr_router *router, struct hr_job *job, const struct hr_fair_keys *keys, hr_ns now);

/* begin_queued makes queued checks ready, while the window has room. */
bool hr_router_may_begin_queued(const struct hr_router *router);
void hr_router_begin_queued(struct hr_router *router);

/* True if a job is blocked, and more than `promised` coordinators are free. */
bool hr_router_may_unblock(const struct hr_router *router, uint32_t promised);

void hr_router_tick_queue(struct hr_router *router, hr_ns now);
hr_ns hr_router_queue_deadline(const struct hr_router *router);

/* --- router_anchor.c --- */

/* As hr_router_anchor, for the job's counters in router->touches. Other methods than `check` have the first. */
struct hr_anchor hr_router_anchor_of_touches(const struct hr_router *router, const struct hr_job *job,
                                             const struct hr_decoded_check *known, hr_ns now);

/* --- router_hot.c --- */

/* Bit masks over a check's counters. */
struct hr_hot_counters {
    uint32_t hot;      /* this worker has a hot block of the counter, or owns it and has granted one */
    uint32_t by_block; /* a hot block in router->plan decides the counter */
};

/* The anchor of an id is left out, because the check has to reach its owner. */
struct hr_hot_counters hr_router_find_hot(struct hr_router *router, const struct hr_decoded_check *known,
                                          uint32_t anchor, hr_ns now);

/* True if a counter with open holds has no room for the check, which may then have to wait for their outcome. A shared
 * counter nearly always has a hold, and mostly has room. */
bool hr_router_may_holds_deny(struct hr_router *router, const struct hr_decoded_check *known, struct hr_now now);

/* These count the demand for remote counters. Blocks help a forwarded request only if all its counters are hot.
 * note_coordinator requires that router->touches are the job's. */
void hr_router_note_forward(struct hr_router *router, const struct hr_job *job, const struct hr_decoded_check *known,
                            uint32_t hot, hr_ns now);
void hr_router_note_coordinator(struct hr_router *router, const struct hr_job *job,
                                const struct hr_decoded_check *known, struct hr_id128 anchor, hr_ns now);

/* As hr_hot_counters.hot, for one counter of a request that is not prepared. */
bool hr_router_is_hot_touch(struct hr_router *router, const struct hr_job *job, const struct hr_decoded_check *known,
                            const struct hr_touch *touch, hr_ns now);

/* --- router_route.c --- */

/* Forwards the job at once if `known` (which may be NULL) shows that it is remote, and else makes it ready. */
void hr_job_start(struct hr_router *router, struct hr_job *job, const struct hr_decoded_check *known, hr_ns deadline,
                  struct hr_now now);

/* Defers a client's request, whose deadline restarts at the retry. Another node's request is returned with NOT_NOW. */
void hr_job_defer_or_return(struct hr_router *router, struct hr_job *job, const char *why, hr_ns now);

/* Defers a request for a moving partition. It waits without a deadline at the node that the client asked, which is the
 * first to learn where the partition went. */
void hr_job_defer_for_move(struct hr_router *router, struct hr_job *job, hr_ns now);

/* The keys by which a check or throttle is queued. `known` may be NULL. */
struct hr_fair_keys hr_router_fair_keys(struct hr_router *router, enum hr_method method, struct hr_span params,
                                        const struct hr_decoded_check *known, struct hr_now now);

/* How long to wait for an owner's answer to this request. `known` may be NULL. */
hr_ns hr_router_wait_ns(struct hr_router *router, const struct hr_decoded_check *known, hr_ns now);

/* The time since the job's first deadline. */
hr_ns hr_job_overdue(const struct hr_job *job, hr_ns now);

#endif
