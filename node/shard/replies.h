/* Replies: the answers of requests that carried an idempotency id, so that a retry gets the first answer again and
 * consumes nothing (docs/PROTOCOL.md). Whoever answers a request with an id goes through
 *
 *   hr_replies_begin   the id is new: it is claimed, and room for its answer is set aside
 *                      the id is pending: its first request is still being answered; the retry must wait, or be told
 *                      the id is known: here is the answer
 *   hr_replies_finish  keeps the answer of a claimed id, for its ttl from now
 *   hr_replies_abandon gives a claim up: nothing was consumed, a retry starts afresh
 *
 * Room is set aside before anything is consumed, so that an answer which was paid for can always be kept. Where there
 * is none, begin says so; no answer is ever dropped before its time. A claim holds until it is finished or abandoned.
 *
 * Each answer has its own ttl. Answers are stored in chained chunks and expire by a timer wheel, so a long-lived one
 * never holds on to the memory of short-lived ones.
 *
 * Identities are keyed hashes of the ids: an id itself is not stored.
 * Thread: the caller's. Pure: `now` is steady time. Memory: handed in, zero-filled. Every call is O(1) on average,
 * besides copying, and forgetting what has expired. */
#ifndef HR_NODE_SHARD_REPLIES_H
#define HR_NODE_SHARD_REPLIES_H

#include <stdbool.h>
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

#define HR_REPLY_KEPT_NS (HR_ID_TTL_MS_MAX * HR_NS_PER_MS) /* by default, and at most */
#define HR_REPLY_BYTES_MAX 65536U

struct hr_replies_sizes {
    uint32_t count_max; /* ids, pending and known, 1 to HR_ID_INDEX_COUNT_MAX */
    uint64_t bytes_max; /* of all answers together, HR_REPLY_BYTES_MAX or more */
};

enum hr_reply_state {
    HR_REPLY_NEW,     /* now pending, for the caller to finish or to abandon */
    HR_REPLY_PENDING, /* somebody else's to finish */
    HR_REPLY_KNOWN,
};

/* The doubly linked lists that a known answer is in. */
enum hr_reply_order { HR_REPLY_BY_AGE, HR_REPLY_BY_EXPIRY, HR_REPLY_BY_PARTITION, HR_REPLY_ORDERS };

struct hr_reply_link {
    uint32_t previous, next; /* slots; HR_SLOT_NONE: none */
};

struct hr_reply_list {
    uint32_t first, last;
};

struct hr_reply_slot {
    struct hr_id128 id;
    hr_ns expires_at;
    uint64_t number; /* rises along its partition's list */
    struct hr_reply_link links[HR_REPLY_ORDERS];
    uint32_t chunk;     /* the first of its answer */
    uint32_t bytes;     /* of its answer; while pending, set aside for it */
    uint32_t partition; /* it moves with this one; HR_REPLY_UNFILED: with none */
    uint16_t ttl_ms;
    bool is_pending;
    bool is_guest; /* it came from another node */
};

#define HR_REPLY_UNFILED UINT32_MAX

struct hr_replies {
    struct hr_replies_sizes sizes;
    struct hr_reply_slot *slots;
    struct hr_id_index index;
    struct hr_reply_chunk *chunks;
    char *answer; /* the last one that was read, in one piece */
    struct hr_reply_list by_age;
    struct hr_reply_list *by_partition; /* HR_PARTITIONS */
    struct hr_reply_list *wheel;        /* by the tick in which they expire */
    int64_t tick;                       /* the last one that was processed */
    uint64_t filed;                     /* so far */
    uint32_t free, fresh;               /* head of the free slots; all from `fresh` on were never used */
    uint32_t free_chunk, fresh_chunk;
    uint32_t unsaved;   /* the oldest that was not given to the store; HR_SLOT_NONE: all were */
    uint32_t unsettled; /* the oldest that the store has not confirmed */
    uint32_t pending_count, known_count, guest_count;
    uint64_t set_aside, known_bytes, guest_bytes;
};

#define HR_REPLIES_FULL_TEXT "too many request ids to remember: send a shorter id_ttl_ms, or raise memory.replies"

void hr_replies_init(struct hr_replies *replies, const struct hr_replies_sizes *sizes, struct hr_bump *bump);

/* What is known of id; a new one becomes pending with bytes_max bytes set aside, at most HR_REPLY_BYTES_MAX.
 * *ret_answer is written for HR_REPLY_KNOWN, and valid until the next call. HR_E_FULL: the id is new, and there is no
 * room; nothing has changed. */
HR_MUST enum hr_err hr_replies_begin(struct hr_replies *replies, struct hr_id128 id, uint32_t bytes_max, hr_ns now,
                                     enum hr_reply_state *ret_state, struct hr_span *ret_answer);

/* Requires: id is pending, ttl_ms is 1 to HR_ID_TTL_MS_MAX. The answer is copied. HR_E_RANGE: it is longer than what
 * was set aside for it; the id is pending still. */
HR_MUST enum hr_err hr_replies_finish(struct hr_replies *replies, struct hr_id128 id, uint16_t ttl_ms,
                                      struct hr_span answer, hr_ns now);

/* Requires: id is pending. */
void hr_replies_abandon(struct hr_replies *replies, struct hr_id128 id);

/* Says with which partition of the region's counters, below HR_PARTITIONS, the answer of a known id moves. */
void hr_replies_file(struct hr_replies *replies, struct hr_id128 id, uint32_t partition);

/* An answer is encoded for another node or the store as HR_REPLY_TAG, id, answer; with a shorter ttl than the default,
 * as HR_REPLY_TTL_TAG, ttl_ms u16, id, answer. Nodes skip a tag that they do not know. */
#define HR_REPLY_TAG 0
#define HR_REPLY_TTL_TAG 'R'
#define HR_REPLY_MOVED_BYTES_MAX (1 + 2 + 16 + HR_DECISION_BYTES_MAX)

/* The ttl of an encoded answer; 0: it is invalid. */
hr_ns hr_reply_ttl_ns(struct hr_span bytes);

/* next: encodes a partition's next answer after *cursor (0 at first) and returns its size; 0: no more.
 * apply: adds an encoded answer whose id is not known here, for its whole ttl from now. is_guest: it comes from another
 * node; those get at most half of the pool, so that they cannot keep out new ids. False: invalid, or no room. */
size_t hr_replies_next(struct hr_replies *replies, uint32_t partition, hr_ns now, uint64_t *cursor, uint8_t *out);
bool hr_replies_apply(struct hr_replies *replies, uint32_t partition, struct hr_span bytes, bool is_guest, hr_ns now);

/* Each known answer once, in the order in which they were finished, for the store: its bytes, as above, and with which
 * partition it moves; 0: there is none left. What was given since end_save was last called comes again if the store did
 * not take it. */
size_t hr_replies_next_unsaved(struct hr_replies *replies, uint32_t *ret_partition, uint8_t *out);
void hr_replies_end_save(struct hr_replies *replies, bool is_saved);

/* At start: all that is known came from the store. */
static inline void hr_replies_note_restored(struct hr_replies *replies)
{
    replies->unsaved = replies->unsettled = HR_SLOT_NONE;
}

static inline bool hr_replies_has_unsaved(const struct hr_replies *replies)
{
    return replies->unsaved != HR_SLOT_NONE;
}

/* Forgets what has expired. begin and finish do it themselves. */
void hr_replies_expire(struct hr_replies *replies, hr_ns now);

#endif
