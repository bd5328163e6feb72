/* Reply log: stores the remembered answers (replies.h) and restores them at start. Each batch gets numbered segments
 * (storage/format/reply_segment.h) with the answers since the previous batch. A segment is deleted when all its answers
 * have expired or been evicted, so the log covers about a minute at most and is never rewritten.
 *
 * The shards of a node divide the segment numbers among them as for counter segments (region/slice.h). After a start
 * with another number of shards, the number alone decides which shard deletes a segment.
 *
 * Thread: the shard's. Pure. Memory: the struct alone. */
#ifndef HR_NODE_SHARD_REPLY_LOG_H
#define HR_NODE_SHARD_REPLY_LOG_H

#include <assert.h>
#include <stdint.h>

#include "base/err.h"
#include "base/units.h"
#include "node/shard/replies.h"
#include "region/slice.h"
#include "storage/batch.h"
#include "storage/format/segment.h"

/* Segments written within one era of this length are deleted together. */
#define HR_REPLY_ERA_NS (5 * HR_NS_PER_S)
#define HR_REPLY_ERAS_MAX 16
static_assert(HR_REPLY_KEPT_NS / HR_REPLY_ERA_NS + 2 < HR_REPLY_ERAS_MAX, "the ring has room for all unexpired eras");

/* An era has this slice's segments numbered [first, beyond). */
struct hr_reply_era {
    uint64_t first, beyond;
    hr_ns began_at;
    hr_ns ttl_ns; /* the longest of its answers */
};

struct hr_reply_log {
    struct hr_slice slice;
    uint64_t next; /* number of the next segment */
    uint32_t oldest, count;
    struct hr_reply_era eras[HR_REPLY_ERAS_MAX]; /* a ring */
    uint8_t memory[HR_SEGMENT_BYTES_MAX], one[HR_REPLY_MOVED_BYTES_MAX];
};

void hr_reply_log_init(struct hr_reply_log *log, struct hr_slice slice);

/* Puts the unsaved answers and the deletes of expired segments into the batch. False: not all answers fitted. */
bool hr_reply_log_put(struct hr_reply_log *log, struct hr_replies *replies, struct hr_store_batch *batch, hr_ns now);

/* Call at start for each loaded segment, in order. Restores this slice's answers, skipping those for which there is no
 * room. elapsed_ns: time since it was saved. HR_E_CORRUPT: the segment is malformed, possibly after some valid
 * answers. */
HR_MUST enum hr_err hr_reply_log_restore(struct hr_reply_log *log, struct hr_replies *replies,
                                         const struct hr_record *record, int64_t elapsed_ns, hr_ns now);

#endif
