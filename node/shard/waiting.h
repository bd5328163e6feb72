/* Waiting: the requests that wait for the store, in arrival order, each with its partial answer.
 *
 * Their bytes are kept in chained blocks from one pool, so a short request takes only a few hundred bytes. There are
 * two queues: `waiting`, and `ready` for requests to retry because the store has answered. A retried request that
 * must wait again returns to the first.
 *
 * Thread: the caller's. Pure. Memory: handed in. Every call is O(1), besides copying. */
#ifndef HR_NODE_SHARD_WAITING_H
#define HR_NODE_SHARD_WAITING_H

#include <stddef.h>
#include <stdint.h>

#include "base/bump.h"
#include "base/span.h"
#include "base/units.h"
#include "rpc/api/method.h"
#include "rpc/msgpack/template.h"

#define HR_WAITING_BLOCK_BYTES 252

/* A request and its sender. */
struct hr_call {
    uint64_t connection; /* the driver's id for it, never reused */
    uint64_t msgid;
    enum hr_method method;
    struct hr_span params; /* a whole map; borrowed for the call */
    hr_fit fit;            /* how the params match the shard's parse template, if known */
    uint32_t prepared;     /* set by hr_shard_prepare; otherwise 0 */
};

/* Where a retried request resumes. Zero-filled for the first try. */
struct hr_progress {
    uint32_t done;   /* check_many: items already decided */
    bool has_claim;  /* the current item has claimed its id (replies.h) */
    bool has_waited; /* of the current item, as in hr_request */
};

struct hr_block {
    uint32_t next; /* next block of the text, or of the free list; 0: none */
    char bytes[HR_WAITING_BLOCK_BYTES];
};

/* A byte string in chained blocks. */
struct hr_text {
    uint32_t first, bytes;
};

struct hr_waiting_request {
    uint32_t next; /* next in its queue, or in the free list; 0: none */
    hr_ns since;
    struct hr_call call; /* call.params is stale; use `params` */
    struct hr_progress progress;
    struct hr_text params, answer;
};

struct hr_waiting_queue {
    uint32_t head, tail;
};

struct hr_waiting {
    struct hr_waiting_request *requests; /* index 0 is unused, here and in `blocks` */
    struct hr_block *blocks;
    uint32_t request_count, block_count; /* including index 0 */
    uint32_t request_fresh, request_free, block_fresh, block_free;
    uint32_t blocks_left;
    struct hr_waiting_queue waiting, ready;
};

/* Makes room for count_max requests with bytes_max bytes of text in total. */
void hr_waiting_init(struct hr_waiting *waiting, uint32_t count_max, size_t bytes_max, struct hr_bump *bump);

/* Queues a request, with copies of its params and partial answer. False: there is no room. */
bool hr_waiting_add(struct hr_waiting *waiting, const struct hr_call *call, struct hr_span answer,
                    const struct hr_progress *progress, hr_ns now);

/* Makes all waiting requests ready. */
void hr_waiting_wake(struct hr_waiting *waiting);

/* Makes the requests ready that arrived before `since`. */
void hr_waiting_wake_older(struct hr_waiting *waiting, hr_ns since);

/* Dequeues the next ready request; 0: there is none. The caller must drop it or put it back. */
uint32_t hr_waiting_next_ready(struct hr_waiting *waiting);
void hr_waiting_drop(struct hr_waiting *waiting, uint32_t index);

/* Queues the request again with a new partial answer. False: there is no room, and the caller must drop it. */
bool hr_waiting_put_back(struct hr_waiting *waiting, uint32_t index, struct hr_span answer,
                         const struct hr_progress *progress);

/* Copies a text to ret_bytes, which must hold text.bytes. */
void hr_waiting_copy(const struct hr_waiting *waiting, struct hr_text text, char *ret_bytes);

#endif
