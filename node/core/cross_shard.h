/* Cross-shard requests: a fast path for plain checks whose counters are on several workers of this node.
 *
 * Most checks need only a yes or no, and not the generality of a routed call (region/routing/router.h) or a two-phase
 * commit (region/commit/holds.h). Such a check travels from worker to worker. Each holds the cost on its own counters
 * and sends the remaining counters to the owner of the next one. The last worker's verdict is final. A counter takes 32
 * bytes in each direction. A check that cannot be decided at once, for any reason, ends up uncharged and is then routed
 * as a normal call.
 *
 * A check with an id goes to its anchor's worker first, which claims the id and stores the answer. If the id is not
 * new, the check ends up undecided, and the normal call finds the first answer.
 *
 * Messages between the workers of one node are never lost, so there is no deadline. They never leave the process, so
 * they are plain structs and are not validated.
 *
 * Thread: the worker's. Pure. Memory: handed in, about 1.5 MiB plus 128 KiB per worker. Every call is O(1), besides
 * copying. */
#ifndef HR_NODE_CORE_CROSS_SHARD_H
#define HR_NODE_CORE_CROSS_SHARD_H

#include <stdint.h>

#include "base/bump.h"
#include "base/hash.h"
#include "base/span.h"
#include "gossip/message/outbox.h"
#include "limiter/decide/part.h"
#include "node/shard/waiting.h"
#include "region/slice.h"

/* Maximum counters in flight, counters per request, and bytes of params kept per request. A check that exceeds one of
 * these is routed as a normal call. */
#define HR_CROSS_SHARD_MAX 2048U
#define HR_CROSS_REQUEST_COUNTERS_MAX 4U
#define HR_CROSS_REQUEST_PARAMS_BYTES_MAX 256U

/* What the anchor's worker needs, besides the id's key, to store the answer that the client gets. */
struct hr_cross_request_form {
    uint16_t id_ttl_ms;   /* 0: the request has no id */
    uint8_t anchor;       /* its position among the counters */
    bool detail, windows; /* the client's own flags */
};

/* One counter of a request, or its id, which precedes the counters. */
struct hr_cross_request {
    union {
        struct {
            struct hr_id128 counter; /* with plain terms: other requests do not take this path */
            uint64_t name;
        };
        struct {
            struct hr_id128 id; /* its key in the table of ids */
            struct hr_cross_request_form form;
        };
    };
    uint32_t cost;
    uint16_t slot;      /* the sender's id for the request */
    uint8_t behind;     /* number of following counters that belong to the same request */
    bool detail : 1;    /* also report `remaining` and `reset_after_ms` */
    bool is_denied : 1; /* already denied elsewhere: only peek, to complete the rows */
    bool is_id : 1;
};

/* One counter's verdict. */
struct hr_cross_request_row {
    bool allowed;
    bool wants_share;   /* as in hr_row */
    int64_t wait_ms;    /* more_after_ms if allowed, else retry_after_ms */
    uint64_t remaining; /* this and the next are set only if detail was requested */
    int64_t reset_after_ms;
};

/* One answer per counter. A single answer covers all counters if they admit without detail, or nothing was decided. */
struct hr_cross_request_answer {
    uint16_t slot;
    uint8_t behind;      /* number of following answers that belong to the same request */
    bool is_decided : 1; /* false: nothing was charged, and the fields below mean nothing */
    bool allowed : 1;    /* this and the rest as in hr_cross_request_row */
    bool wants_share : 1;
    int64_t wait_ms;
    uint64_t remaining;
    int64_t reset_after_ms;
};

#define HR_CROSS_REQUEST_OF_CLIENT HR_WORKERS_MAX

/* A request that awaits its answer. Thousands wait at a time, so the commonly used fields fit in the first cache
 * line. */
struct hr_cross_request_asker {
    alignas(64) uint64_t connection; /* the client's */
    uint64_t msgid;                  /* the client's, or the sending worker's slot */
    uint32_t worker;                 /* the worker to answer, or HR_CROSS_REQUEST_OF_CLIENT */
    uint32_t params_bytes, cost;     /* the params are kept for routing an undecided request */
    uint32_t hold;                   /* the hold on this worker's counters, which `own` has a bit for each of */
    uint8_t own, count;
    uint8_t asked; /* number of entries that were sent */
    bool detail;   /* for the client or for an observer */
    bool is_denied;
    bool has_claim; /* this worker has the anchor, and has claimed the id */
    struct hr_cross_request_form form;
    uint32_t draw; /* node/metrics/observer.h */
    struct hr_id128 id;
    struct hr_counter counters[HR_CROSS_REQUEST_COUNTERS_MAX];
    struct hr_cross_request_row rows[HR_CROSS_REQUEST_COUNTERS_MAX];
};

struct hr_cross_shard {
    struct hr_cross_request_asker *askers; /* indexed by slot, like `params` */
    char *params;                          /* HR_CROSS_REQUEST_PARAMS_BYTES_MAX bytes per slot */
    uint16_t *free_slots;
    uint32_t free_count, in_flight;       /* in_flight counts entries, not requests */
    struct hr_cross_request_answer *done; /* ring of answers that have not been consumed yet */
    uint32_t first_done, done_count;
    uint32_t worker_count;
    struct {
        struct hr_cross_request *asked; /* requests and answers queued for that worker */
        struct hr_cross_request_answer *answers;
        uint32_t asked_count, answer_count;
    } others[HR_WORKERS_MAX];
};

void hr_cross_shard_init(struct hr_cross_shard *cross_shard, uint32_t worker_count, struct hr_bump *bump);

/* Returns the slot for the next request, or NULL if none is free. The caller fills in all fields but params_bytes and
 * asked, and the rows of its own counters. */
struct hr_cross_request_asker *hr_cross_shard_draft(struct hr_cross_shard *cross_shard);

/* Queues the draft's foreign counters for `worker`, and its id unless that is claimed. False: there is no room. */
bool hr_cross_shard_ask(struct hr_cross_shard *cross_shard, uint32_t worker, struct hr_span params);

/* Reserves `count` answers to one request from `worker`, for the caller to fill in. */
struct hr_cross_request_answer *hr_cross_shard_answer(struct hr_cross_shard *cross_shard, uint32_t worker,
                                                      uint32_t count);

/* Returns the next message to `worker`: HR_PEER_MESSAGE_CROSS_SHARD with an array of struct hr_cross_request, or
 * HR_PEER_MESSAGE_CROSS_SHARD_DONE with an array of struct hr_cross_request_answer. The body is valid until the next
 * call of this module. False: there is none. */
bool hr_cross_shard_message_to(struct hr_cross_shard *cross_shard, uint32_t worker, enum hr_peer_message_kind *ret_kind,
                               struct hr_span *ret_body);

/* Likewise, for any worker. */
bool hr_cross_shard_has_message(const struct hr_cross_shard *cross_shard);
bool hr_cross_shard_next_message(struct hr_cross_shard *cross_shard, uint32_t *ret_worker,
                                 enum hr_peer_message_kind *ret_kind, struct hr_span *ret_body);

/* Takes the body of a HR_PEER_MESSAGE_CROSS_SHARD_DONE message. */
void hr_cross_shard_take_answers(struct hr_cross_shard *cross_shard, struct hr_span body);

/* A completed request, valid until the next call of this module. */
struct hr_cross_request_done {
    struct hr_cross_request_asker *asker; /* has the rows of all counters if the request was denied or wants detail */
    struct hr_span params;
    bool is_decided, allowed; /* allowed: by all counters */
};
bool hr_cross_shard_next_done(struct hr_cross_shard *cross_shard, struct hr_cross_request_done *ret_done);

#endif
