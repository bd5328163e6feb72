#include "base/assert.h"
#include "base/defect.h"
#include "limiter/persist/range.h"
#include "limiter/persist/receive.h"
#include "node/shard/counter_log.h"
#include "node/shard/shard_state.h"
#include "region/partition.h"
#include "region/place.h"
#include "storage/format/snapshots.h"

/* A full debt log is emptied at most this often per flush interval, because its counters may change again. */
#define DEBTS_PER_FLUSH 4

/* Raises that no request waits for are collected for this long. The half chunk that is left by then lasts five times as
 * long. */
#define RAISES_TOGETHER_NS (10 * HR_NS_PER_MS)

/* Counters that one call takes from the table, while requests wait. The first batch of a flush is one such slice. So
 * that the flush ends, the next batch has twice as many slices if the store needed more than SLOW_NS_PER_COUNTER, or
 * the flush has lasted LONG_FLUSH_NS. */
#define SLICE_COUNTERS 4096U
#define DOUBLINGS_MAX 10U
#define COUNTERS_PER_DECISION 2
#define SLOW_NS_PER_COUNTER 1000
#define LONG_FLUSH_NS HR_NS_PER_S

/* Pause before the next batch after one has failed. */
#define STORE_PAUSE_NS (100 * HR_NS_PER_MS)

/* --- building batches --- */

void hr_shard_note_change(struct hr_shard *shard, hr_ns now)
{
    if (shard->saves && shard->changed_since == 0) {
        shard->changed_since = now;
    }
    if (shard->saves && shard->uncopied_since == 0) {
        shard->uncopied_since = now;
    }
}

/* True if the largest record fits. Check this first: a change taken out of the limiter must not be lost. */
static bool has_room(const struct hr_shard *shard)
{
    return hr_counter_log_has_room(shard->log, &shard->batch);
}

static void put_counter(struct hr_shard *shard, const struct hr_counter_snapshot *snapshot)
{
    hr_counter_log_put(shard->log, &shard->batch, snapshot);
    shard->counts.records++;
}

/* Forgotten counters go first: one may have been created again since, and its new record must come later. */
static void drain_forgotten(struct hr_shard *shard, struct hr_now now)
{
    struct hr_id128 counter;
    while (has_room(shard) && hr_limiter_next_forgotten(shard->limiter, &counter)) {
        hr_counter_log_forget(shard->log, &shard->batch, counter, now.steady);
        shard->counts.records++;
    }
}

static void drain_raises(struct hr_shard *shard, struct hr_now now)
{
    struct hr_counter_snapshot snapshot;
    while (has_room(shard) && hr_limiter_next_raise(shard->limiter, now, &snapshot)) {
        put_counter(shard, &snapshot);
    }
    shard->raises_at = now.steady + RAISES_TOGETHER_NS;
}

static void drain_leases(struct hr_shard *shard, struct hr_now now)
{
    struct hr_lease_snapshot lease;
    bool is_ended;
    while (has_room(shard) && hr_limiter_next_lease(shard->limiter, now, &lease, &is_ended)) {
        if (is_ended) {
            hr_batch_delete_lease(&shard->batch, lease.id);
        } else {
            hr_batch_put_lease(&shard->batch, &lease);
        }
        shard->counts.records++;
    }
}

/* Saves the changed buckets that are in the debt log. */
static void drain_debts(struct hr_shard *shard, struct hr_now now)
{
    struct hr_counter_snapshot shared;
    struct hr_debt debts[HR_DEBTS_MAX];
    uint32_t count;
    while (has_room(shard) && (count = hr_limiter_next_debts(shard->limiter, now, &shared, debts)) > 0) {
        hr_counter_log_put_debts(shard->log, &shard->batch, &shared, debts, count);
        shard->counts.records += count;
    }
    shard->debts_at = now.steady + shard->flush_interval_ns / DEBTS_PER_FLUSH;
}

/* False: there may be more. */
static bool drain_counters(struct hr_shard *shard, struct hr_now now, bool force)
{
    /* A long turn changes more counters than a slice saves, so it gets a longer one. */
    uint64_t decided = shard->counts.decisions - shard->log->sliced_decisions;
    uint64_t left =
        force ? UINT64_MAX : SLICE_COUNTERS + (shard->log->slices > 0 ? COUNTERS_PER_DECISION * decided : 0);
    shard->log->sliced_decisions = shard->counts.decisions;

    struct hr_counter_snapshot snapshot;
    for (; left > 0 && has_room(shard); left--) {
        if (!hr_limiter_next_changed(shard->limiter, now, &snapshot)) {
            return true;
        }
        put_counter(shard, &snapshot);
    }
    return false;
}

/* False: there are more. */
static bool drain_replies(struct hr_shard *shard, struct hr_now now)
{
    return hr_reply_log_put(shard->reply_log, &shard->replies, &shard->batch, now.steady);
}

static bool has_puts(const struct hr_shard *shard)
{
    return shard->batch.put_count > 0 || shard->log->segment.used > 0;
}

static void drain_changes(struct hr_shard *shard, struct hr_now now, bool force)
{
    bool has_all_replies = shard->omits_replies || drain_replies(shard, now);
    drain_leases(shard, now);
    drain_debts(shard, now);
    const bool has_all_counters = drain_counters(shard, now, force);
    if (shard->omits_replies && !has_puts(shard) && !shard->has_failed_draining) { /* no counter is waiting */
        shard->omits_replies = false;
        has_all_replies = drain_replies(shard, now);
    }
    const bool is_all = has_all_counters && has_all_replies;
    bool is_open = !has_all_counters && has_room(shard) && shard->log->slices + 1 < 1U << shard->doublings;
    shard->log->slices = is_open ? shard->log->slices + 1 : 0;
    if (is_all) {
        shard->doublings = 0;
    }
    if (shard->flush_at == 0) {
        shard->flush_at = now.steady; /* the first flush counts as due from now */
    }
    if (is_all) { /* otherwise the rest goes as soon as this batch is stored */
        /* Aligned, so that the copies share a wake-up and a packet with the heartbeats. */
        shard->flush_at = hr_next_beat(now.steady, hr_max(shard->flush_interval_ns, (hr_ns)1));
        shard->sent_since = shard->changed_since;
        shard->copying_since = shard->uncopied_since;
        shard->changed_since = shard->uncopied_since = 0;
        shard->batch_ends_compaction = shard->log->is_compacting && !hr_limiter_is_refreshing(shard->limiter);
    }
}

static bool has_many_debts(const struct hr_shard *shard, hr_ns now)
{
    return now >= shard->debts_at && hr_limiter_has_many_debts(shard->limiter);
}

/* Forgotten counters never cause a batch of their own, and raises that no request waits for are collected. Separate
 * batches for them would cost the store and the standbys more than all other batches. */
static void fill_batch(struct hr_shard *shard, struct hr_now now, bool force)
{
    bool is_due =
        force || shard->log->slices > 0 || now.steady >= shard->flush_at || hr_limiter_wants_flush(shard->limiter);
    bool has_many = has_many_debts(shard, now.steady);
    shard->batch_ends_compaction = false;
    /* A failed batch's deletes go alone, so that a full store gains room. If that fails too, changes join them, since
     * the standbys get only what is in a batch. */
    if (shard->log->slices == 0 && shard->batch.count == 0) {
        hr_counter_log_compact(shard->log, shard->limiter, &shard->batch);
    } else if (shard->log->slices == 0 && !shard->has_failed_without_puts) {
        return;
    }
    drain_forgotten(shard, now);
    drain_raises(shard, now);
    if (is_due) {
        drain_changes(shard, now, force);
    } else if (has_many) {
        drain_debts(shard, now);
    }
    hr_counter_log_close(shard->log, &shard->batch);
}

static void end_compaction(struct hr_shard *shard)
{
    if (shard->batch_ends_compaction) {
        hr_assert(shard->log->is_compacting);
        hr_counter_log_end_compaction(shard->log);
    }
    shard->batch_ends_compaction = false;
}

bool hr_shard_flush_by(struct hr_shard *shard, hr_ns at)
{
    const bool is_earlier = at < shard->flush_at;
    if (is_earlier) {
        shard->flush_at = at;
    }
    return is_earlier;
}

bool hr_shard_has_batch(const struct hr_shard *shard, hr_ns now)
{
    bool may_raise = now >= shard->raises_at && hr_limiter_has_raises(shard->limiter);
    bool is_due = now >= shard->flush_at || shard->batch.count > 0 || may_raise || has_many_debts(shard, now) ||
                  hr_limiter_is_urgent(shard->limiter) || hr_limiter_wants_flush(shard->limiter);
    return is_due && shard->saves && !shard->in_flight && now >= shard->store_pause_until;
}

const struct hr_store_batch *hr_shard_next_batch(struct hr_shard *shard, struct hr_now now, bool force,
                                                 uint64_t *ret_ticket)
{
    if (!shard->saves || shard->in_flight || (!force && !hr_shard_has_batch(shard, now.steady))) {
        return NULL;
    }
    fill_batch(shard, now, force);
    if (shard->log->slices > 0) {
        return NULL;
    }
    if (shard->batch.count == 0) {
        shard->sent_since = shard->copying_since = 0;
        end_compaction(shard);
        return NULL;
    }
    hr_assert(shard->log->segment.used == 0);
    shard->in_flight = true;
    shard->sent_at = now.steady;
    shard->counts.batches++;
    *ret_ticket = ++shard->ticket;
    return &shard->batch;
}

/* Marks every counter in a segment as unsaved again. */
static void save_segment_again(struct hr_shard *shard, const struct hr_batch_op *op)
{
    struct hr_record record;
    struct hr_segment_reader reader;
    struct hr_counter_snapshot snapshot;
    bool is_forgotten;
    if (hr_record_decode(op->key, op->value, &record) != HR_OK || hr_segment_open(&record, &reader) != HR_OK) {
        return; /* not a segment: a record that this shard encoded is never corrupt */
    }
    while (hr_segment_next(&reader, &snapshot, &is_forgotten) == HR_OK) {
        if (is_forgotten) {
            hr_limiter_forget_again(shard->limiter, snapshot.id);
        } else {
            hr_limiter_save_again(shard->limiter, snapshot.id);
        }
    }
}

static void save_batch_again(struct hr_shard *shard)
{
    size_t offset = 0;
    struct hr_batch_op op;
    struct hr_id128 id;
    while (hr_batch_next(&shard->batch, &offset, &op)) {
        if (op.is_put && hr_batch_op_is_of(&op, HR_RECORD_COUNTER, &id)) {
            save_segment_again(shard, &op);
        } else if (op.is_put && hr_batch_op_is_of(&op, HR_RECORD_LEASE, &id)) {
            hr_limiter_save_lease_again(shard->limiter, id);
        }
    }
}

/* Reduces a failed batch to its deletes, which are recorded nowhere else. This works in place, because no operation is
 * written to a later offset than it was read from.
 *
 * The deletes of leases may fill only a quarter of the batch, or a disk that keeps refusing them would leave no room
 * for the changes that go to the standbys. A lease whose record stays comes back at a restart, until its ttl ends. */
static void keep_deletes(struct hr_store_batch *batch)
{
    struct hr_store_batch all = *batch;
    size_t offset = 0;
    struct hr_batch_op op;
    struct hr_id128 id;
    hr_batch_clear(batch);
    while (hr_batch_next(&all, &offset, &op)) {
        const bool is_excess = batch->bytes > batch->bytes_max / 4 && hr_batch_op_is_of(&op, HR_RECORD_LEASE, &id);
        if (!op.is_put && !is_excess && hr_batch_delete_span(batch, op.key) != HR_OK) {
            return; /* cannot happen: it fitted before */
        }
    }
}

static void note_failure(struct hr_shard *shard, hr_ns now)
{
    save_batch_again(shard);
    keep_deletes(&shard->batch);
    if (shard->sent_since != 0) {
        shard->changed_since = shard->sent_since;
    }
    shard->sent_since = 0;
    shard->omits_replies = true;
    shard->has_failed_draining = shard->is_draining;
    shard->counts.batches_failed++;
    shard->store_pause_until = now + STORE_PAUSE_NS;
}

/* Doubles the batch size if the flush is unfinished and too slow. */
static void note_pace(struct hr_shard *shard, hr_ns now)
{
    hr_ns quick_ns = (hr_ns)(SLICE_COUNTERS << shard->doublings) * SLOW_NS_PER_COUNTER;
    bool is_slow = now - shard->sent_at > quick_ns || now - shard->flush_at > LONG_FLUSH_NS;
    bool continues = shard->flush_at <= shard->sent_at;
    shard->doublings += continues && is_slow && shard->doublings < DOUBLINGS_MAX;
}

void hr_shard_persisted(struct hr_shard *shard, uint64_t ticket, enum hr_err err, struct hr_now now)
{
    if (!shard->in_flight || ticket != shard->ticket) {
        return; /* not the batch in flight */
    }
    if (hr_defect(SYNC_BELIEVED)) {
        err = HR_OK;
    }
    hr_assert(shard->batch.count > 0);
    shard->in_flight = false;
    shard->copying_since = 0;
    shard->has_failed_without_puts = err != HR_OK && shard->batch.put_count == 0;
    note_pace(shard, now.steady);
    hr_limiter_finish_raises(shard->limiter, err == HR_OK, now.steady);
    hr_replies_end_save(&shard->replies, err == HR_OK);
    if (err != HR_OK) {
        note_failure(shard, now.steady);
        return;
    }
    shard->sent_since = 0;
    shard->omits_replies &= shard->batch.put_count == 0;
    end_compaction(shard);
    hr_batch_clear(&shard->batch);
    hr_waiting_wake(&shard->waiting);
}

hr_ns hr_shard_oldest_change(const struct hr_shard *shard, hr_ns now)
{
    if (shard->sent_since != 0) {
        return shard->sent_since;
    }
    return shard->changed_since == 0 ? now : shard->changed_since;
}

hr_ns hr_shard_oldest_uncopied(const struct hr_shard *shard, hr_ns now)
{
    if (shard->copying_since != 0) {
        return shard->copying_since;
    }
    return shard->uncopied_since == 0 ? now : shard->uncopied_since;
}

/* --- at start --- */

/* Counters that are decoded and prefetched together before they are restored. */
#define RESTORED_TOGETHER 16

struct restored {
    struct hr_counter_snapshot snapshot;
    bool is_forgotten;
};

/* HR_OK: the array is full, and there may be more. */
static enum hr_err read_some(const struct hr_shard *shard, struct hr_segment_reader *reader, struct restored *some,
                             uint32_t *ret_count)
{
    enum hr_err err = HR_OK;
    uint32_t count = 0;
    while (count < RESTORED_TOGETHER &&
           (err = hr_segment_next(reader, &some[count].snapshot, &some[count].is_forgotten)) == HR_OK) {
        if (hr_slice_has(shard->log->slice, hr_place_partition(some[count].snapshot.id))) {
            hr_limiter_prepare_receive(shard->limiter, some[count++].snapshot.id);
        }
    }
    *ret_count = count;
    return err;
}

static void restore_one(struct hr_shard *shard, const struct restored *one, int64_t elapsed_ns, struct hr_now now)
{
    const uint32_t partition = hr_place_partition(one->snapshot.id);
    const struct hr_range range = {hr_partition_first(partition), hr_partition_last(partition)};
    if (one->is_forgotten && hr_id128_equal(one->snapshot.id, hr_takeover_marker(range))) {
        hr_limiter_range_restore_takeover(shard->limiter, range);
    } else if (one->is_forgotten) {
        hr_limiter_restore_forgotten(shard->limiter, one->snapshot.id, hr_age_measured(elapsed_ns), now);
    } else {
        const struct hr_arrival arrival = {HR_FROM_STORE, hr_age_measured(elapsed_ns), .counter = &one->snapshot};
        shard->counts.restored_without_room += hr_limiter_receive(shard->limiter, &arrival, now) == HR_E_FULL;
    }
}

static enum hr_err restore_segment(struct hr_shard *shard, const struct hr_record *segment, bool is_moved,
                                   int64_t elapsed_ns, struct hr_now now)
{
    struct hr_segment_reader reader;
    struct restored some[RESTORED_TOGETHER];
    uint32_t before = hr_limiter_usage(shard->limiter).counters;
    bool is_own = false;
    enum hr_err err = hr_segment_open(segment, &reader);
    if (err == HR_OK) {
        err = hr_counter_log_note_loaded(shard->log, segment, is_moved, &is_own);
    }
    if (err == HR_OK && !is_own && !is_moved) {
        return HR_OK; /* the whole segment is another shard's */
    }
    while (err == HR_OK) {
        uint32_t count;
        err = read_some(shard, &reader, some, &count);
        for (uint32_t i = 0; i < count; i++) {
            restore_one(shard, &some[i], elapsed_ns, now);
            if (is_moved) {
                hr_limiter_save_again(shard->limiter, some[i].snapshot.id);
            }
        }
    }
    shard->counts.restored += (uint64_t)hr_limiter_usage(shard->limiter).counters - before;
    return err == HR_E_NOT_FOUND ? HR_OK : err;
}

enum hr_err hr_shard_restore_counters(struct hr_shard *shard, const struct hr_record *segment, int64_t elapsed_ns,
                                      struct hr_now now)
{
    return restore_segment(shard, segment, false, elapsed_ns, now);
}

enum hr_err hr_shard_restore_moved(struct hr_shard *shard, const struct hr_record *segment, int64_t elapsed_ns,
                                   struct hr_now now)
{
    return restore_segment(shard, segment, true, elapsed_ns, now);
}

void hr_shard_discard_skipped(struct hr_shard *shard)
{
    if (shard->counts.restored_without_room > 0) {
        hr_counter_log_begin_compaction(shard->log);
        hr_limiter_range_own(shard->limiter, (struct hr_range){0, UINT64_MAX});
    }
}

void hr_shard_restore_lease(struct hr_shard *shard, const struct hr_lease_snapshot *snapshot, int64_t elapsed_ns,
                            struct hr_now now)
{
    if (!hr_slice_has(shard->log->slice, hr_place_partition(snapshot->id))) {
        return;
    }
    if (snapshot->remaining_ns <= elapsed_ns && has_room(shard)) {
        hr_batch_delete_lease(&shard->batch, snapshot->id);
        shard->counts.records++;
        return;
    }
    const struct hr_arrival arrival = {HR_FROM_STORE, hr_age_measured(elapsed_ns), .lease = snapshot};
    enum hr_err err = hr_limiter_receive(shard->limiter, &arrival, now);
    shard->counts.restored += err == HR_OK;
    shard->counts.restored_without_room += err == HR_E_FULL;
}

enum hr_err hr_shard_restore_replies(struct hr_shard *shard, const struct hr_record *segment, int64_t elapsed_ns,
                                     struct hr_now now)
{
    return hr_reply_log_restore(shard->reply_log, &shard->replies, segment, elapsed_ns, now.steady);
}
