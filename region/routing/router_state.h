/* Router state: what the files of router.h share. Nobody else includes this.
 *
 * Lowest first: router_jobs.c keeps requests from when they come until they are answered; router_hot.c knows hot
 * counters; router_route.c finds out where each is to be decided; router_messages.c is what other nodes ask and answer;
 * router.c takes what clients ask, and minds the time. Each calls only those before it. */
#ifndef HR_REGION_ROUTING_ROUTER_STATE_H
#define HR_REGION_ROUTING_ROUTER_STATE_H

#include "region/commit/recent.h"
#include "region/routing/buffer_pool.h"
#include "region/routing/call_wire.h"
#include "region/routing/router.h"
#include "rpc/api/params.h"

/* What is to be sent is sorted roughly by where it goes, and answers by connection: each has one of so many lists. */
#define HR_JOB_LISTS 32U

#define HR_ROUTER_NONE UINT32_MAX

enum hr_job_state { HR_JOB_FREE, HR_JOB_READY, HR_JOB_KEPT, HR_JOB_LOCAL, HR_JOB_ASKING, HR_JOB_ANSWERED, HR_JOB_OVER };

/* One request on its way: a client's, one of a client's check_many, or another node's. */
struct hr_job {
    enum hr_job_state state;
    uint64_t id; /* names this use of the entry: its index is id modulo the count */
    enum hr_method method;
    uint8_t hops; /* how often it was sent before it came here; 0: it is a client's */
    enum hr_call_verdict verdict;
    bool is_out;
    bool takes_compact; /* of another node's: as in hr_wire_call */
    bool awaits_store;  /* LOCAL, and another node's: the shard has it, which asks again whether it is in time */
    struct hr_kept params, answer;
    hr_ns deadline, resume_at, keep_until; /* deadline 0: its time does not run yet */
    hr_ns patience;                        /* so much longer who is asked may take: an owner has said that it waits */
    hr_ns expires_at;                      /* of another node's: who waits for it waits no longer than until then */
    uint64_t origin, origin_id;            /* of another node's: who waits, and its name there */
    uint64_t target, silent;               /* ASKING: who was asked; who has not answered before */
    uint64_t spared;                       /* of another node's: who does not carry it out, for it may have done so */
    uint64_t via;                          /* of another node's: who sent it here */
    struct hr_asker asker;                 /* of a client's */
    uint32_t gather;                       /* of a check_many; NONE: it is a request by itself */
    uint32_t next_part;                    /* of the same check_many */
    uint32_t next, next_out;               /* of the ready, answered or free list; of those that are to be sent */
    uint32_t place;                        /* in `active` */
    struct hr_denial denial;               /* while holds are in its way */
    struct hr_known known;                 /* counters.is_known: it has been read */
};

/* A client's check_many, whose parts are jobs. */
struct hr_gather {
    struct hr_asker asker;
    uint32_t first, last; /* parts, in order */
    uint32_t coming;      /* the first that is not on its way yet; NONE: all are */
    hr_ns keep_until;     /* of all parts: together they wait no longer for partitions that move than one would */
    uint32_t count, left;
    uint32_t next; /* of the answered or free list */
};

struct hr_job_list {
    uint32_t head, tail;
};

/* Lists, and which of them are not empty. */
struct hr_job_lists {
    struct hr_job_list all[HR_JOB_LISTS];
    uint32_t mask;
};

struct hr_router {
    struct hr_router_config config;
    struct hr_blocks blocks;
    struct hr_recent seen; /* calls of other nodes that may come twice */
    struct hr_job *jobs;
    uint32_t *active;
    uint32_t active_count, job_fresh, job_free, gather_free, kept_count;
    struct hr_gather *gathers;
    struct hr_job_list ready, gathered;
    struct hr_job_lists answered, out;
    hr_ns wake_at; /* nothing is to be done with time before */
    hr_ns patience_ns;
    hr_ns crowded_until; /* another node's call found no room a short while before */
    struct hr_router_counts counts;
    struct hr_params params, part; /* scratch */
    struct hr_touches touches;
    struct hr_hot_plan plan;
    struct hr_decision decision;
    struct hr_delta_coding texts;             /* of the message at hand */
    char rewritten[HR_CALL_PARAMS_BYTES_MAX]; /* level_zero.h */
    uint8_t message[HR_PEER_MESSAGE_BYTES_MAX];
};

/* --- router_jobs.c --- */

/* NULL: there is no room. */
struct hr_job *hr_job_new(struct hr_router *router, enum hr_method method, const struct hr_pieces *params);
void hr_job_free(struct hr_router *router, struct hr_job *job);

/* NULL: it is over. */
struct hr_job *hr_job_find(struct hr_router *router, uint64_t id);
uint32_t hr_job_index(const struct hr_router *router, const struct hr_job *job);

void hr_job_make_ready(struct hr_router *router, struct hr_job *job);

/* Takes the first of a list that is not empty. */
struct hr_job *hr_job_pop(struct hr_router *router, struct hr_job_list *list);

/* It is to be sent: to its target, as a call where it is ASKING, else as an answer. The other puts it into that one of
 * the lists. */
void hr_job_put_out(struct hr_router *router, struct hr_job *job);
void hr_job_append_out(struct hr_router *router, struct hr_job_list *list, struct hr_job *job);

/* Something is to be done at that time. */
void hr_router_wake_by(struct hr_router *router, hr_ns at);

/* The answer goes to whoever waits for it. */
void hr_job_answer(struct hr_router *router, struct hr_job *job, struct hr_span bytes, enum hr_call_verdict verdict);
void hr_job_answer_pieces(struct hr_router *router, struct hr_job *job, const struct hr_pieces *text,
                          enum hr_call_verdict verdict);
void hr_job_fail(struct hr_router *router, struct hr_job *job, enum hr_code code, const char *words);

/* What another node waits for, or waited, is not carried out any more: it is put off. Nothing was done: who still waits
 * for it may ask again. */
bool hr_job_is_late(const struct hr_job *job, hr_ns now);
void hr_job_put_off(struct hr_router *router, struct hr_job *job);

/* Whoever was asked has no answer for it: it is decided without that node. */
void hr_job_do_without(struct hr_router *router, struct hr_job *job, hr_ns now);

/* The next part of a check_many sets out. Its time runs from when its way is looked for. */
void hr_gather_begin_part(struct hr_router *router, struct hr_gather *gather);
void hr_gather_free(struct hr_router *router, uint32_t index);

/* --- router_hot.c --- */

/* Among a check's counters, a bit for each. */
struct hr_hot_counters {
    uint32_t hot;      /* this worker has a block of it, or owns it and has advanced one */
    uint32_t by_block; /* its block decides this request; router->plan has these */
};
struct hr_hot_counters hr_router_find_hot(struct hr_router *router, const struct hr_known *known, hr_ns now);

/* Count the demand for other nodes' counters. For a forward, blocks are of use only if all its counters become hot. A
 * lead requires that router->touches are the job's. */
void hr_router_note_forward(struct hr_router *router, const struct hr_job *job, const struct hr_known *known,
                            uint32_t hot, hr_ns now);
void hr_router_note_coordinator(struct hr_router *router, const struct hr_job *job, const struct hr_known *known,
                                hr_ns now);

/* --- router_route.c --- */

/* What is known to be for another node leaves at once. `known`: may be NULL. */
void hr_job_start(struct hr_router *router, struct hr_job *job, const struct hr_known *known, hr_ns deadline,
                  hr_ns now);

/* While a partition moves its requests wait where they were asked, and no deadline runs: that node hears first where
 * the partition went. */
void hr_job_keep_moving(struct hr_router *router, struct hr_job *job, hr_ns now);

/* How long an owner may be silent for this request. `known` may be NULL. */
hr_ns hr_router_wait_ns(const struct hr_router *router, const struct hr_known *known);

/* How long after its first deadline it is. */
hr_ns hr_job_overdue(const struct hr_job *job, hr_ns now);

#endif
