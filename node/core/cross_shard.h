/* Cross-shard requests: checks that counters of several workers of this node decide, by yes or no, which is what most
 * are.
 *
 * They need not go the way of a call (region/routing/router.h) and of a hold over several owners
 * (region/commit/holds.h), which are ready for whatever a request may be and may meet. Instead it goes from worker to
 * worker: each takes the cost from its own counters, to be given back if need be, and asks the owner of the next for
 * the rest; the last one's word is final. So a counter is 32 bytes there, and 32 back. What could not be decided at
 * once, for whatever reason, has been charged nothing in the end, and goes the way of a call then.
 *
 * Messages between the workers of one node are never lost, so a cross-shard request has no deadline; and they are read
 * by the program that wrote them.
 *
 * Thread: the worker's. Pure. Memory: handed in, some 1.5 MiB, and 128 KiB more for each worker. Every call is O(1),
 * besides copying. */
#ifndef HR_NODE_CORE_CROSS_SHARD_H
#define HR_NODE_CORE_CROSS_SHARD_H

#include <stdalign.h>
#include <stdbool.h>
#include <stdint.h>

#include "base/bump.h"
#include "base/hash.h"
#include "base/span.h"
#include "gossip/message/outbox.h"
#include "limiter/decide/part.h"
#include "node/shard/waiting.h"
#include "region/slice.h"

/* Counters on their way at a time, those of one cross-shard request, and the longest params that are kept for one. What
 * is more goes the way of a call. */
#define HR_CROSS_SHARD_MAX 2048U
#define HR_CROSS_REQUEST_COUNTERS_MAX 4U
#define HR_CROSS_REQUEST_PARAMS_BYTES_MAX 256U

/* One counter that is asked. */
struct hr_cross_request {
    struct hr_id128 counter; /* with plain terms: no other request is passed on like this */
    uint64_t name;
    uint32_t cost;
    uint16_t slot;      /* the asker's name for the cross-shard request */
    uint8_t behind;     /* so many more counters of the same cross-shard request follow */
    bool detail : 1;    /* what is left, and when it is full again, is asked as well */
    bool is_denied : 1; /* by another: nothing is to be charged, for only what these say is missing */
};

/* What a counter says. */
struct hr_cross_request_row {
    bool allowed;
    int64_t retry_after_ms;
    uint64_t remaining; /* this and the next only where detail is asked for */
    int64_t reset_after_ms;
};

/* What came of it: one for each counter; but one for all where they admit it, and no detail was asked for. */
struct hr_cross_request_answer {
    uint16_t slot;
    uint8_t behind;      /* so many more of the same cross-shard request follow */
    bool is_decided : 1; /* else nothing was charged, and the rest says nothing */
    bool allowed : 1;    /* this and the rest as in hr_cross_request_row */
    int64_t retry_after_ms;
    uint64_t remaining;
    int64_t reset_after_ms;
};

#define HR_CROSS_REQUEST_OF_CLIENT HR_WORKERS_MAX

/* Who asked, and what. Thousands wait at a time: all that most of them need is in the first line of the cache. */
struct hr_cross_request_asker {
    alignas(64) uint64_t connection; /* the client's */
    uint64_t msgid;                  /* the client's; of a worker, its slot */
    uint32_t worker; /* who has the cross-shard request on its hands; HR_CROSS_REQUEST_OF_CLIENT: a client asked */
    uint32_t params_bytes, cost; /* params: what to ask anew where nothing was decided */
    uint32_t hold;               /* on this worker's own counters among them, which are `own`: a bit for each */
    uint8_t own, count;
    uint8_t asked; /* how many of them are others' */
    bool detail, is_denied;
    bool windows;        /* this and the next two are of a client's */
    bool answers_detail; /* as the client asked: `detail` may be for an observer alone */
    uint32_t draw;       /* node/metrics/observer.h */
    struct hr_counter counters[HR_CROSS_REQUEST_COUNTERS_MAX];
    struct hr_cross_request_row rows[HR_CROSS_REQUEST_COUNTERS_MAX];
};

struct hr_cross_shard {
    struct hr_cross_request_asker *askers; /* by slot; so is the next */
    char *params; /* HR_CROSS_REQUEST_PARAMS_BYTES_MAX each: what to ask anew where nothing was decided */
    uint16_t *free_slots;
    uint32_t free_count, on_way;          /* on_way: counters that are asked */
    struct hr_cross_request_answer *done; /* not handed out yet, a ring */
    uint32_t first_done, done_count;
    uint32_t worker_count;
    struct {
        struct hr_cross_request *asked; /* what that worker is asked, and what it is answered, with the next message */
        struct hr_cross_request_answer *answers;
        uint32_t asked_count, answer_count;
    } others[HR_WORKERS_MAX];
};

void hr_cross_shard_init(struct hr_cross_shard *cross_shard, uint32_t worker_count, struct hr_bump *bump);

/* Where the next asker is to be written: all but params_bytes and asked, and of the rows its own. NULL: there is no
 * room. */
struct hr_cross_request_asker *hr_cross_shard_draft(struct hr_cross_shard *cross_shard);

/* Has the other worker asked for those of the draft's counters that are not its own. False: there is no room. */
bool hr_cross_shard_ask(struct hr_cross_shard *cross_shard, uint32_t worker, struct hr_span params);

/* What that worker asked has been looked at: where so many answers to one cross-shard request are to be written. */
struct hr_cross_request_answer *hr_cross_shard_answer(struct hr_cross_shard *cross_shard, uint32_t worker,
                                                      uint32_t count);

/* The next message to that worker: HR_PEER_MESSAGE_CROSS_SHARD, whose body is an array of struct hr_cross_request, or
 * HR_PEER_MESSAGE_CROSS_SHARD_DONE, of struct hr_cross_request_answer. Its body is good until the next call of anything
 * here. False: there is none. */
bool hr_cross_shard_message_to(struct hr_cross_shard *cross_shard, uint32_t worker, enum hr_peer_message_kind *ret_kind,
                               struct hr_span *ret_body);

/* The same, to any of them. */
bool hr_cross_shard_has_message(const struct hr_cross_shard *cross_shard);
bool hr_cross_shard_next_message(struct hr_cross_shard *cross_shard, uint32_t *ret_worker,
                                 enum hr_peer_message_kind *ret_kind, struct hr_span *ret_body);

/* The body of a HR_PEER_MESSAGE_CROSS_SHARD_DONE. */
void hr_cross_shard_take_answers(struct hr_cross_shard *cross_shard, struct hr_span body);

/* The next cross-shard request that is done; all of it is good until the next call of anything here. False: there is
 * none. */
struct hr_cross_request_done {
    struct hr_cross_request_asker *asker; /* with the rows of all its counters, where it is denied or wants detail */
    struct hr_span params;
    bool is_decided, allowed; /* allowed: by all */
};
bool hr_cross_shard_next_done(struct hr_cross_shard *cross_shard, struct hr_cross_request_done *ret_done);

#endif
