/* Counter log: stores a shard's counters as a sequence of numbered segments (storage/format/segment.h) of changes. It
 * writes the segments into the shard's batch, and deletes obsolete ones.
 *
 * Compaction: when the log has grown to twice its size after the last compaction, plus HR_COUNTER_LOG_BYTES_MIN, the
 * limiter begins a refresh (limiter/persist/save.h). Once the refresh has ended and its changes are stored, every live
 * counter is in a segment written since it began, and all older segments are deleted. The log thus stays within a few
 * times the live size, and compaction never reads it.
 *
 * Thread: the shard's. Pure. Memory: the struct alone. */
#ifndef HR_NODE_SHARD_COUNTER_LOG_H
#define HR_NODE_SHARD_COUNTER_LOG_H

#include <stdint.h>

#include "base/err.h"
#include "limiter/limiter.h"
#include "limiter/persist/save.h"
#include "region/slice.h"
#include "storage/batch.h"
#include "storage/format/segment.h"

/* A smaller log is not compacted. */
#define HR_COUNTER_LOG_BYTES_MIN (UINT64_C(1) << 20)

struct hr_counter_log {
    struct hr_slice slice;
    uint64_t first, next;  /* the store may have the segments numbered [first, next) */
    uint64_t compact_from; /* segments below it are deleted once the compaction has ended; 0: none */
    bool is_compacting;
    uint64_t bytes_before, bytes_since; /* size of the segments below compact_from, and of the rest */
    uint64_t bytes_compacted;           /* size after the last compaction; 0: none yet */
    uint32_t slices;                    /* in the batch that is being built; 0: none is */
    uint64_t sliced_decisions;          /* the shard's decisions before the last slice */
    struct hr_segment_writer segment;   /* the open segment, not in the batch yet */
    uint8_t memory[HR_SEGMENT_BYTES_MAX];
};

void hr_counter_log_init(struct hr_counter_log *log, struct hr_slice slice);

/* True if the batch has room for one more counter and for closing the open segment. */
bool hr_counter_log_has_room(const struct hr_counter_log *log, const struct hr_store_batch *batch);

/* The caller must have checked hr_counter_log_has_room. */
void hr_counter_log_put(struct hr_counter_log *log, struct hr_store_batch *batch,
                        const struct hr_counter_snapshot *snapshot);
void hr_counter_log_put_debts(struct hr_counter_log *log, struct hr_store_batch *batch,
                              const struct hr_counter_snapshot *shared, const struct hr_debt *debts, uint32_t count);
void hr_counter_log_forget(struct hr_counter_log *log, struct hr_store_batch *batch, struct hr_id128 counter,
                           hr_ns now);

/* Puts the open segment into the batch. Call it before the batch is sent. */
void hr_counter_log_close(struct hr_counter_log *log, struct hr_store_batch *batch);

/* Call on an empty batch. Adds as many deletes of obsolete segments as fit, and begins a compaction if one is due. */
void hr_counter_log_compact(struct hr_counter_log *log, struct hr_limiter *limiter, struct hr_store_batch *batch);

/* Begins a compaction whether or not one is due, or begins the running one again.
 * The caller must have every live counter saved again. */
void hr_counter_log_begin_compaction(struct hr_counter_log *log);

/* Call when the refresh has ended and all changes up to then are stored. */
void hr_counter_log_end_compaction(struct hr_counter_log *log);

/* Call at start for each loaded segment, in order. A segment of another slice only raises the next number. With
 * is_moved (the store was written with another number of slices) that holds for all segments. HR_E_CORRUPT: the key has
 * no valid number. */
HR_MUST enum hr_err hr_counter_log_note_loaded(struct hr_counter_log *log, const struct hr_record *record,
                                               bool is_moved, bool *ret_is_own);

#endif
