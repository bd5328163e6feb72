/* Replies: remembers the answers to requests with an idempotency id, so that a retry gets the first answer again and
 * consumes nothing (docs/reference/rpc.md). Every id goes through these steps (shard_ids.c):
 *
 *   hr_replies_begin   new id: claims it
 *                      pending id: its first request is still being decided; the retry must wait or be refused
 *                      known id: returns the answer
 *   hr_replies_finish  stores the answer for a claimed id, until its ttl has passed
 *   hr_replies_abandon drops a claim: nothing was consumed, and a retry counts as new
 *
 * When the pool is full, the oldest answers are evicted: their requests are the least likely to be retried. But while
 * denials take more than half of its slots or bytes, the oldest denial is. Otherwise a flood of denied checks would
 * evict the admissions of other customers, whose retries would be charged again. A claim lasts until it is finished or
 * abandoned.
 *
 * Each answer has its own ttl. Answers are stored in chained chunks and expire by a timer wheel, so a long-lived one
 * never pins the memory of short-lived ones.
 *
 * Entries are keyed by a keyed hash of the id; the id itself is not stored. The index grows by one bucket at a time
 * (linear hashing), so only as much memory is touched as the most ids at one time have needed.
 *
 * Thread: the caller's. Pure: `now` is steady time. Memory: handed in, zero-filled. Every call is O(1) on average,
 * besides copying and expiry. */
#ifndef HR_NODE_SHARD_REPLIES_H
#define HR_NODE_SHARD_REPLIES_H

#include <stddef.h>
#include <stdint.h>

#include "base/bump.h"
#include "base/err.h"
#include "base/hash.h"
#include "base/id_index.h"
#include "base/span.h"
#include "base/units.h"
#include "region/partition.h"
#include "rpc/api/params.h"
#include "rpc/api/reply.h"

#define HR_REPLY_KEPT_NS (HR_ID_TTL_MS_MAX * HR_NS_PER_MS) /* the default and the maximum */
#define HR_REPLY_BYTES_MAX 65536U

struct hr_replies_sizes {
    uint32_t count_max;   /* known ids, 1 to 2^31 */
    uint64_t bytes_max;   /* total of all answers, at least HR_REPLY_BYTES_MAX */
    uint32_t spare_count; /* further slots, for pending ids */
};

enum hr_reply_state {
    HR_REPLY_NEW,     /* claimed by this call; the caller must finish or abandon it */
    HR_REPLY_PENDING, /* claimed by another request */
    HR_REPLY_KNOWN,
};

/* The doubly linked lists that a known answer is in. The last is only for denials. */
enum hr_reply_order {
    HR_REPLY_BY_AGE,
    HR_REPLY_BY_EXPIRY,
    HR_REPLY_BY_PARTITION,
    HR_REPLY_BY_DENIAL_AGE,
    HR_REPLY_ORDERS
};

struct hr_reply_link {
    uint32_t previous, next; /* slots; HR_SLOT_NONE: none */
};

struct hr_reply_list {
    uint32_t first, last;
};

struct hr_reply_slot {
    struct hr_id128 id;
    hr_ns expires_at;
    uint64_t number; /* increases along its partition's list */
    struct hr_reply_link links[HR_REPLY_ORDERS];
    uint32_t chunk; /* first chunk of the answer */
    uint32_t bytes; /* size of the answer */
    uint32_t next_in_bucket;
    uint32_t partition; /* the partition that it moves with, or HR_REPLY_UNFILED */
    uint16_t ttl_ms;
    bool is_pending, is_denial;
};

#define HR_REPLY_UNFILED UINT32_MAX

struct hr_replies {
    struct hr_replies_sizes sizes;
    struct hr_reply_slot *slots;
    uint32_t *buckets;                  /* the index: the first slot of each chain */
    uint32_t bucket_count, bucket_mask; /* the mask is one less than a power of two, and covers all buckets */
    struct hr_reply_chunk *chunks;
    char *answer; /* contiguous copy of the answer last read */
    struct hr_reply_list by_age, denials;
    struct hr_reply_list *by_partition; /* HR_PARTITIONS lists */
    struct hr_reply_list *wheel;        /* lists by expiry tick */
    int64_t tick;                       /* the last tick processed */
    uint64_t filed;                     /* source of slot numbers */
    uint32_t free, fresh;               /* head of the free slots; all from `fresh` on were never used */
    uint32_t free_chunk, fresh_chunk;
    uint32_t unsaved;     /* the oldest answer not yet put into a batch; HR_SLOT_NONE: none */
    uint32_t unconfirmed; /* the oldest answer that the store has not confirmed */
    bool has_met_claim;   /* a retry has found its id pending since hr_shard_finish_and_wake cleared this */
    uint32_t pending_count, known_count, denial_count;
    uint64_t known_bytes, denial_bytes;
    uint64_t evicted_count; /* answers dropped before their ttl had passed */
    hr_ns evicted_before;   /* when the latest of them was finished; the store need keep no earlier one */
};

/* Released clients know no detail codes: they look for "too many request ids" and "to remember". */
#define HR_REPLIES_FULL_TEXT "too many request ids to remember: all belong to undecided requests" HR_DETAIL_IDS_FULL

void hr_replies_init(struct hr_replies *replies, const struct hr_replies_sizes *sizes, struct hr_bump *bump);

/* Looks up `id`. A new id becomes pending. *ret_answer is set for HR_REPLY_KNOWN and is valid until the next call.
 * HR_E_FULL: every slot has a pending id; nothing has changed. */
HR_MUST enum hr_err hr_replies_begin(struct hr_replies *replies, struct hr_id128 id, hr_ns now,
                                     enum hr_reply_state *ret_state, struct hr_span *ret_answer);

/* Stores a copy of the answer, of at most HR_REPLY_BYTES_MAX, for a pending id; ttl_ms is 1 to HR_ID_TTL_MS_MAX. */
void hr_replies_finish(struct hr_replies *replies, struct hr_id128 id, uint16_t ttl_ms, struct hr_span answer,
                       hr_ns now);

/* Looks up `id` without claiming it. *ret_answer is valid until the next call. HR_E_PENDING. HR_E_NOT_FOUND. */
HR_MUST enum hr_err hr_replies_find(struct hr_replies *replies, struct hr_id128 id, hr_ns now,
                                    struct hr_span *ret_answer);

/* Drops the claim on a pending id. */
void hr_replies_abandon(struct hr_replies *replies, struct hr_id128 id);

/* Assigns a known id's answer to a partition (below HR_PARTITIONS), so that it moves with that partition. */
void hr_replies_file(struct hr_replies *replies, struct hr_id128 id, uint32_t partition);

/* Encoding of an answer for another node or the store: HR_REPLY_TAG, id, answer. With a ttl shorter than the default:
 * HR_REPLY_TTL_TAG, ttl_ms u16, id, answer. Nodes skip unknown tags. */
#define HR_REPLY_TAG 0
#define HR_REPLY_TTL_TAG 'R'
#define HR_REPLY_HEAD_BYTES_MAX (1 + 2 + 16)
#define HR_REPLY_MOVED_BYTES_MAX (HR_REPLY_HEAD_BYTES_MAX + HR_DECISION_BYTES_MAX)

/* The ttl of an encoded answer; 0: it is invalid. */
hr_ns hr_reply_ttl_ns(struct hr_span bytes);

struct hr_moved_reply {
    struct hr_id128 id;
    uint16_t ttl_ms;
    struct hr_span answer; /* points into the encoding */
};

/* False: the encoding is invalid. */
bool hr_reply_decode(struct hr_span bytes, struct hr_moved_reply *ret_reply);

/* next: encodes a partition's next answer after *cursor (0 at first) and returns its size; 0: no more.
 * apply: adds an encoded answer, unless its id is present, with its whole ttl from now. False: it is invalid, or every
 * slot has a pending id. */
size_t hr_replies_next(struct hr_replies *replies, uint32_t partition, hr_ns now, uint64_t *cursor, uint8_t *out);
bool hr_replies_apply(struct hr_replies *replies, uint32_t partition, struct hr_span bytes, hr_ns now);

/* Encodes the next answer to be stored, oldest first, and returns its size and partition; 0: none is left. After
 * end_save with is_saved false, the answers returned since the previous end_save are returned again. */
size_t hr_replies_next_unsaved(struct hr_replies *replies, uint32_t *ret_partition, uint8_t *out);
void hr_replies_end_save(struct hr_replies *replies, bool is_saved);

/* The most that hr_replies_next_unsaved would return. */
size_t hr_replies_next_unsaved_bytes(const struct hr_replies *replies);

/* Call at start: all known answers came from the store and need no saving. */
static inline void hr_replies_note_restored(struct hr_replies *replies)
{
    replies->unsaved = replies->unconfirmed = HR_SLOT_NONE;
}

static inline bool hr_replies_has_unsaved(const struct hr_replies *replies)
{
    return replies->unsaved != HR_SLOT_NONE;
}

/* Drops expired answers. begin calls it too. */
void hr_replies_expire(struct hr_replies *replies, hr_ns now);

#endif
