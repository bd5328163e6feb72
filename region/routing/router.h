/* Router: takes each request to where it can be decided, and its answer back.
 *
 * A request whose counters are all answered for here is decided by the shard alone, at no cost. Else it goes to the
 * owner of the first counter that it touches (CALL), and the answer (ANSWER) comes straight back. That node decides
 * alone, where it owns all the counters, or leads a hold over their owners (holds.h). A request without an id is led by
 * the node that was asked, if any of its counters is here; one with an id must go, so that a retry of it, through
 * whatever node, meets the same memory of earlier answers.
 *
 *  - Hot counters (region/hot/hot.h) do not count for the way: the node that decides spends them from its blocks.
 *  - A call is sent on at most HR_CALL_HOPS_MAX times; a call that came before is not carried out again. A message
 * comes at most once (gossip/message/envelope.h).
 *  - A partition that is just moving keeps its requests for a moment.
 *  - An owner that still waits for its store says so when half of the deadline is gone, and is asked again. So the
 *    deadline is for silence alone, and may be far shorter than what a store takes.
 *  - Where the owner does not answer by the deadline, this node decides itself, with that owner's limits by their
 *    on_unavailable. Nothing is ever sent again that could charge twice at one counter, and no node carries out what
 *    came to it so late that its sender may have decided it: a message says how old its calls are (call_wire.h).
 *  - Of a check_many each request goes its own way, and its time runs from when it sets out: so many at a time. All
 *    calls of one turn to one member leave in one message.
 *
 * What is READY comes out of next_ready, several at a time, so that the node's core can read them together;
 * hr_router_go then says of each what is to be done on this node, if anything:
 *
 *   KEPT <---> READY ---> LOCAL (shard, or lead) ---> ANSWERED
 *                |                                        ^
 *                `-------> ASKING (another node) ---------'
 *
 * Whoever has read a request already says what it knows of it: it is then not read again only to find its way.
 *
 * Thread: the owner's. Pure. Memory: handed in. Time: supplied. */
#ifndef HR_REGION_ROUTING_ROUTER_H
#define HR_REGION_ROUTING_ROUTER_H

#include <stdbool.h>
#include <stdint.h>

#include "base/bump.h"
#include "base/units.h"
#include "gossip/message/outbox.h"
#include "limiter/limiter.h"
#include "region/commit/holds.h"
#include "region/place.h"
#include "rpc/api/fault.h"
#include "rpc/api/method.h"
#include "rpc/msgpack/pack_msgpack.h"

#define HR_CALL_DEADLINE_NS (20 * HR_NS_PER_MS)

/* By default, the deadline while all nodes' heartbeats arrive: an owner that is late then is busy rather than dead. */
#define HR_HEALTHY_DEADLINE_NS (100 * HR_NS_PER_MS)

/* The least deadline under a strict cap, where giving up on a busy owner could only deny an honest request. */
#define HR_STRICT_DEADLINE_NS (250 * HR_NS_PER_MS)

#define HR_ROUTER_GATHERS_MAX 64U

/* Beyond its deadline a request is kept for at most so long while a partition of its counters moves, or an owner waits
 * for its store. */
#define HR_CALL_KEPT_NS (500 * HR_NS_PER_MS)

struct hr_router_config {
    uint32_t jobs_max;          /* requests on their way; a check_many is as many as it holds */
    uint32_t gathers_max;       /* check_many on their way; 0: HR_ROUTER_GATHERS_MAX */
    hr_ns deadline_ns;          /* for another node's answer; 0: HR_CALL_DEADLINE_NS */
    uint64_t first_id;          /* random, so that calls of two lives never share an id */
    uint64_t self;              /* the id to which answers come */
    struct hr_limiter *limiter; /* this and all below is borrowed for the life of the router */
    struct hr_places places;
    struct hr_outbox *outbox;
    struct hr_holds *holds; /* whose holds may be in a request's way */
    struct hr_hot *hot;     /* NULL: no counter is hot */

    /* The members are: each message arrives, once, and who asked waits. So what came is not looked for among what came
     * before, and a call for which there is no room is answered, not dropped. */
    bool is_one_process;
};

struct hr_router;

/* A client's request: whom to answer. */
struct hr_asker {
    uint64_t connection, msgid;
    enum hr_method method;
};

enum hr_local_kind {
    HR_LOCAL_SERVE,       /* let the shard carry it out */
    HR_LOCAL_COORDINATOR, /* lead a hold over its owners */
};

/* What is known of a check that has been read. */
struct hr_known {
    struct hr_prepared counters; /* that it touches; they are known */
    uint64_t cost;
    bool has_id, peek, detail, windows;
};

/* A request whose way is to be found. */
struct hr_ready {
    uint64_t job;
    enum hr_method method;
    struct hr_span params; /* good until the job is done */
    bool is_known;         /* it need not be read */
};

/* Something to be done here: hr_router_done says what came of it. */
struct hr_local {
    enum hr_local_kind kind;
    uint64_t job;
    enum hr_method method;
    struct hr_span params;                     /* good until done */
    struct hr_coordinator_request coordinator; /* of a lead */
    bool takes_compact;                        /* who waits for it can expand a compact decision */
    const struct hr_hot_plan *plan;            /* for the shard: as hr_router_plan */
};

struct hr_router_counts {
    uint64_t here;      /* requests that the shard could decide at once */
    uint64_t sent;      /* calls to other nodes, those sent on included */
    uint64_t received;  /* calls of other nodes */
    uint64_t repeated;  /* calls that had come before */
    uint64_t late;      /* calls that came, or would have been carried out, after their time */
    uint64_t kept;      /* requests that waited for a partition, or for another's hold */
    uint64_t led;       /* handed to holds */
    uint64_t silent;    /* calls without an answer by the deadline */
    uint64_t refused;   /* requests for which there was no room */
    uint64_t malformed; /* messages that make no sense */
    uint64_t messages;  /* of calls and answers, written */
};

/* Takes its memory, zero-filled, from the bump; while that only measures, it returns NULL. */
struct hr_router *hr_router_init(const struct hr_router_config *config, struct hr_bump *bump);

/* May the shard decide this request at once? Also where it is not valid: the shard says so. Of a check_many that has
 * begun it goes on with the rest, whatever others hold: what is decided already cannot be decided elsewhere. */
bool hr_router_is_here(struct hr_router *router, enum hr_method method, struct hr_span params, bool has_begun,
                       struct hr_now now);

/* May the shard decide a client's check at once, with blocks for the counters that are not here? NULL: no. Else the
 * plan is for hr_limiter_use_blocks, and good until the next call on the router. */
const struct hr_hot_plan *hr_router_plan(struct hr_router *router, const struct hr_known *known, hr_ns now);

/* Takes a client's request on its way. `known`: what is known of it, or NULL. False: there is no room. */
bool hr_router_take(struct hr_router *router, const struct hr_asker *asker, struct hr_span params,
                    const struct hr_known *known, struct hr_now now);

/* A message of kind CALL or ANSWER. */
void hr_router_receive(struct hr_router *router, uint64_t from, enum hr_peer_message_kind kind, struct hr_span body,
                       struct hr_now now);

/* Has next_ready any? And that or next_answer? And next_message? */
bool hr_router_has_ready(const struct hr_router *router);
bool hr_router_has_answer(const struct hr_router *router);
bool hr_router_has_message(const struct hr_router *router);

/* The next requests whose way is to be found; returns how many. Of all or of none it is known what they touch. Each is
 * to be handed to hr_router_go. */
uint32_t hr_router_next_ready(struct hr_router *router, struct hr_ready *ret_ready, uint32_t count_max);

/* Sends the request of that job where it can be decided. `known` as for take; of one that was known it says nothing.
 * True: that is here. */
bool hr_router_go(struct hr_router *router, uint64_t id, const struct hr_known *known, struct hr_now now,
                  struct hr_local *ret_local);

/* What came of the job of that id: a result, as MessagePack, or the text of a fault. One that is not known any more is
 * ignored. */
void hr_router_done(struct hr_router *router, uint64_t id, struct hr_span bytes, bool is_fault);
void hr_router_fail(struct hr_router *router, uint64_t id, enum hr_code code, const char *words);

/* May it still be carried out? Ask before what has waited is. */
bool hr_router_is_in_time(const struct hr_router *router, uint64_t id, hr_ns now);

/* The job waits for this node's store. If it is another node's, that one is told in time, and may ask again. */
void hr_router_wait_for_store(struct hr_router *router, uint64_t id);

/* It cannot be done just now: it comes again a little later, until it has been kept for long enough; `why` is what is
 * said then. */
void hr_router_keep(struct hr_router *router, uint64_t id, const char *why, struct hr_now now);

/* The next answer to a client, whole. Those to one connection come one after another. False: none is ready. */
bool hr_router_next_answer(struct hr_router *router, struct hr_packer *out, struct hr_asker *ret_asker);

/* The next message to another member: after each turn, until there is none. Its body is good until the next call on the
 * router. */
bool hr_router_next_message(struct hr_router *router, struct hr_now now, struct hr_peer_message *ret_message);

/* Requests from now on wait at least so long for an owner, while there is room for them. 0: just the deadline. */
void hr_router_set_patience(struct hr_router *router, hr_ns patience_ns);

void hr_router_tick(struct hr_router *router, struct hr_now now);
hr_ns hr_router_deadline(const struct hr_router *router);

struct hr_router_counts hr_router_counts(const struct hr_router *router);
uint32_t hr_router_job_count(const struct hr_router *router);

#endif
