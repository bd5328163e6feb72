#include "node/shard/counter_log.h"

#include "base/assert.h"
#include "storage/format/snapshots.h"

/* Batch space that a segment needs besides its payload. */
#define SEGMENT_OVERHEAD_BYTES 64

/* Typical size of a counter in a segment. */
#define BYTES_PER_COUNTER 32

/* One batch deletes DELETES_MIN obsolete segments plus 1/DELETES_SHARE of the backlog. Each delete makes the store free
 * 16 pages, but deletion must keep up with writing, whatever the size of a batch. */
#define DELETES_MIN 32U
#define DELETES_SHARE 16U

static uint64_t after(const struct hr_counter_log *log, uint64_t number)
{
    return hr_slice_segment_from(log->slice, number + 1);
}

void hr_counter_log_init(struct hr_counter_log *log, struct hr_slice slice)
{
    log->slice = slice;
    log->compact_from = 0;
    log->first = log->next = hr_slice_segment_from(slice, 0);
    log->is_compacting = false;
    log->slices = 0;
    log->bytes_before = log->bytes_since = log->bytes_compacted = 0;
    hr_segment_clear(&log->segment, log->memory);
}

bool hr_counter_log_has_room(const struct hr_counter_log *log, const struct hr_store_batch *batch)
{
    size_t wanted = log->segment.used + 2 * SEGMENT_OVERHEAD_BYTES + HR_SEGMENT_COUNTER_BYTES_MAX;
    return batch->bytes_max - batch->bytes >= wanted + HR_SNAPSHOT_BATCH_BYTES_MAX;
}

void hr_counter_log_close(struct hr_counter_log *log, struct hr_store_batch *batch)
{
    if (log->segment.used == 0) {
        return;
    }
    struct hr_store_key key = hr_segment_key(log->next);
    log->next = after(log, log->next);
    struct hr_span payload = {(const char *)log->memory, log->segment.used};
    enum hr_err err = hr_batch_put(batch, &key, payload);
    hr_assert(err == HR_OK); /* the caller checked for room */
    log->bytes_since += payload.bytes;
    hr_segment_clear(&log->segment, log->memory);
}

static void make_room(struct hr_counter_log *log, struct hr_store_batch *batch)
{
    if (!hr_segment_has_room(&log->segment)) {
        hr_counter_log_close(log, batch);
    }
}

void hr_counter_log_put(struct hr_counter_log *log, struct hr_store_batch *batch,
                        const struct hr_counter_snapshot *snapshot)
{
    make_room(log, batch);
    hr_segment_put(&log->segment, snapshot);
}

void hr_counter_log_put_debts(struct hr_counter_log *log, struct hr_store_batch *batch,
                              const struct hr_counter_snapshot *shared, const struct hr_debt *debts, uint32_t count)
{
    make_room(log, batch);
    hr_segment_put_debts(&log->segment, shared, debts, count);
}

void hr_counter_log_forget(struct hr_counter_log *log, struct hr_store_batch *batch, struct hr_id128 counter, hr_ns now)
{
    make_room(log, batch);
    hr_segment_forget(&log->segment, counter, now);
}

/* --- compaction --- */

/* Live bytes in the log: its size after the last compaction, or else an estimate from the number of counters. */
static uint64_t live_bytes(struct hr_counter_log *log, const struct hr_limiter *limiter)
{
    if (log->bytes_compacted == 0) {
        log->bytes_compacted = (uint64_t)hr_limiter_usage(limiter).counters * BYTES_PER_COUNTER;
    }
    return log->bytes_compacted;
}

static uint64_t deletes_max(const struct hr_counter_log *log)
{
    uint64_t old = (log->compact_from - log->first) / (log->slice.count > 1 ? log->slice.count : 1);
    return DELETES_MIN + old / DELETES_SHARE;
}

static void delete_old(struct hr_counter_log *log, struct hr_store_batch *batch)
{
    uint64_t left = log->first < log->compact_from ? deletes_max(log) : 0;
    while (log->first < log->compact_from && left-- > 0 && hr_counter_log_has_room(log, batch)) {
        struct hr_store_key key = hr_segment_key(log->first);
        enum hr_err err = hr_batch_delete(batch, &key);
        hr_assert(err == HR_OK);
        log->first = after(log, log->first);
    }
}

void hr_counter_log_begin_compaction(struct hr_counter_log *log)
{
    log->is_compacting = true;
    log->compact_from = log->next;
    log->bytes_before += log->bytes_since;
    log->bytes_since = 0;
}

void hr_counter_log_compact(struct hr_counter_log *log, struct hr_limiter *limiter, struct hr_store_batch *batch)
{
    uint64_t bytes = log->bytes_before + log->bytes_since;
    if (!log->is_compacting) {
        delete_old(log, batch);
    }
    if (log->is_compacting || bytes < 2 * live_bytes(log, limiter) + HR_COUNTER_LOG_BYTES_MIN) {
        return;
    }
    hr_counter_log_begin_compaction(log);
    hr_limiter_begin_refresh(limiter);
}

void hr_counter_log_end_compaction(struct hr_counter_log *log)
{
    log->is_compacting = false;
    log->bytes_before = 0;
    log->bytes_compacted = log->bytes_since;
}

/* --- at start --- */

enum hr_err hr_counter_log_note_loaded(struct hr_counter_log *log, const struct hr_record *record, bool is_moved,
                                       bool *ret_is_own)
{
    uint64_t number;
    enum hr_err err = hr_segment_number(record->key, &number);
    if (err != HR_OK || number >= UINT64_MAX / 2) {
        return HR_E_CORRUPT;
    }
    bool is_first = log->bytes_before == 0;
    *ret_is_own = !is_moved && hr_slice_has_segment(log->slice, number);
    log->next = after(log, number);
    if (*ret_is_own) {
        if (is_first) {
            log->first = number;
        }
        log->bytes_before += record->payload.bytes;
        log->bytes_compacted = 0; /* the live part is not known yet */
    } else if (is_first) {
        log->first = log->next;
    }
    return HR_OK;
}
