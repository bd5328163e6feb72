/* Save: takes changed counters and slot leases out of a limiter one by one. They come back through receive.h.
 *
 * A limiter with sizes.saves tracks its changes. The caller drains them in this order, and then reports the outcome:
 *   1. forgotten counters, whose records are obsolete
 *   2. raises (durability reserved): store them at once, because a request may be waiting
 *   3. changed counters (durability periodic): store them once per flush interval
 *   4. leases
 *
 * The store may be a log that discards its oldest records. For that, a refresh makes the sweep mark as changed every
 * counter that has not been saved since the refresh began.
 *
 * Thread: the limiter's. Pure. */
#ifndef HR_LIMITER_PERSIST_SAVE_H
#define HR_LIMITER_PERSIST_SAVE_H

#include "base/err.h"
#include "limiter/limiter.h"
#include "limiter/persist/age.h"
#include "limiter/persist/snapshot.h"

/* True if a write is needed before the next flush: a raise is urgent, or the queue of forgotten counters is half
 * full. */
bool hr_limiter_is_urgent(const struct hr_limiter *limiter);

/* True if the flush should happen now: a penalty began or was lifted since the changed counters were last drained. */
bool hr_limiter_wants_flush(const struct hr_limiter *limiter);

/* True if a raise is queued, urgent or not. */
bool hr_limiter_has_raises(const struct hr_limiter *limiter);

/* Call it whenever requests that wait for the store are woken, so that a raise covers each of them only once. */
void hr_limiter_note_wake(struct hr_limiter *limiter);

/* Each pops its queue, and returns false if that is empty. */
bool hr_limiter_next_forgotten(struct hr_limiter *limiter, struct hr_id128 *ret_counter);
bool hr_limiter_next_raise(struct hr_limiter *limiter, struct hr_now now, struct hr_counter_snapshot *ret_snapshot);
bool hr_limiter_next_changed(struct hr_limiter *limiter, struct hr_now now, struct hr_counter_snapshot *ret_snapshot);

/* Drains changed buckets from the debt log (debt_log.h), much more cheaply than hr_limiter_next_changed, which returns
 * any that are left. One call returns buckets of one version; ret_shared gets their limit, algorithm, rate, period_ns
 * and saved_at. Returns their number, or 0 if the debt log is empty. */
#define HR_DEBTS_MAX 22
struct hr_debt {
    struct hr_id128 id;
    uint64_t debt; /* hr_saved_bucket.debt, of a bucket without reserved units whose debt fits into 64 bits */
};
uint32_t hr_limiter_next_debts(struct hr_limiter *limiter, struct hr_now now, struct hr_counter_snapshot *ret_shared,
                               struct hr_debt ret_debts[HR_DEBTS_MAX]);

/* True if the debt log should be drained before the flush interval ends. */
bool hr_limiter_has_many_debts(const struct hr_limiter *limiter);

/* Releases all reserved units, so that the final records are exact. Call it before a clean stop, after the last request
 * and with no record in flight. */
void hr_limiter_end_reserves(struct hr_limiter *limiter);

/* Pops the queue of changed leases. Store the snapshot, or delete its record if *ret_ended is set. */
bool hr_limiter_next_lease(struct hr_limiter *limiter, struct hr_now now, struct hr_lease_snapshot *ret_snapshot,
                           bool *ret_ended);

/* Reports whether the raises in flight were stored. If not, they are queued again. */
void hr_limiter_finish_raises(struct hr_limiter *limiter, bool is_stored, hr_ns now);

/* After a failed write, these queue a counter, a lease or a forgotten counter again, if it still applies. */
void hr_limiter_save_again(struct hr_limiter *limiter, struct hr_id128 counter);
void hr_limiter_save_lease_again(struct hr_limiter *limiter, struct hr_id128 lease);
void hr_limiter_forget_again(struct hr_limiter *limiter, struct hr_id128 counter);

/* A refresh ends when the sweep has marked all counters; the last ones may not be drained yet. Only one runs at a
 * time. */
void hr_limiter_begin_refresh(struct hr_limiter *limiter);
bool hr_limiter_is_refreshing(const struct hr_limiter *limiter);

/* At start: removes a counter that an earlier record has restored. `age` is that of the tombstone. */
void hr_limiter_restore_forgotten(struct hr_limiter *limiter, struct hr_id128 counter, struct hr_age age,
                                  struct hr_now now);

/* --- internal to the limiter --- */

struct hr_cell;
struct hr_context;

/* The cell's snapshot, without reserved units. False: its limit is gone, or it has no state of its own to save. */
bool hr_limiter_snapshot_of(struct hr_limiter *limiter, struct hr_cell *cell, struct hr_context *context,
                            struct hr_counter_snapshot *snapshot);

/* Empties the debt log, and marks its cells dirty in the table instead. */
void hr_limiter_spill_notes(struct hr_limiter *limiter);

/* Adds an up-to-date cell's reserve to its snapshot. */
void hr_limiter_save_reserve(struct hr_limiter *limiter, const struct hr_cell *cell,
                             struct hr_counter_snapshot *snapshot);

#endif
