/* Reply log: how the answers that are kept for retries (replies.h) come to the store, and out of it again at start.
 * Segments (storage/format/reply_segment.h) of what was answered since the last batch, under numbers that go up; each
 * is deleted when all in it has expired. So the log holds about a minute at most, and nothing is rewritten.
 *
 * The shards of a node share the numbers as they do those of the segments of counters (region/slice.h). Who deletes a
 * segment need not be who wrote it: after a start with another number of shards it goes by the number alone.
 *
 * Thread: the shard's. Pure. Memory: the struct alone. */
#ifndef HR_NODE_SHARD_REPLY_LOG_H
#define HR_NODE_SHARD_REPLY_LOG_H

#include <assert.h>
#include <stdbool.h>
#include <stdint.h>

#include "base/err.h"
#include "base/units.h"
#include "node/shard/replies.h"
#include "region/slice.h"
#include "storage/batch.h"
#include "storage/format/segment.h"

/* Segments that were written within one such time go at one time. */
#define HR_REPLY_ERA_NS (5 * HR_NS_PER_S)
#define HR_REPLY_ERAS_MAX 16
static_assert(HR_REPLY_KEPT_NS / HR_REPLY_ERA_NS + 2 < HR_REPLY_ERAS_MAX, "there is one for each of them");

/* Numbers from first to below beyond, each of the log's slice. */
struct hr_reply_era {
    uint64_t first, beyond;
    hr_ns began_at;
    hr_ns ttl_ns; /* the longest of its answers */
};

struct hr_reply_log {
    struct hr_slice slice;
    uint64_t next; /* number */
    uint32_t oldest, count;
    struct hr_reply_era eras[HR_REPLY_ERAS_MAX]; /* a ring */
    uint8_t memory[HR_SEGMENT_BYTES_MAX], one[HR_REPLY_MOVED_BYTES_MAX];
};

void hr_reply_log_init(struct hr_reply_log *log, struct hr_slice slice);

/* Puts what the store does not know yet into the batch, and deletes what is over. False: there was no room for all. */
bool hr_reply_log_put(struct hr_reply_log *log, struct hr_replies *replies, struct hr_store_batch *batch, hr_ns now);

/* At start, for each segment that was loaded, in order: takes the answers that are of this slice. elapsed_ns: since it
 * was saved. Those that find no room are left out. HR_E_CORRUPT: it makes no sense (from some place on). */
HR_MUST enum hr_err hr_reply_log_restore(struct hr_reply_log *log, struct hr_replies *replies,
                                         const struct hr_record *record, int64_t elapsed_ns, hr_ns now);

#endif
