/* Range: exports, takes over and drops all counters and slot leases in a range of ids. Migration and replication of
 * partitions are built on it and on receive.h.
 *
 * The cells of a range are adjacent in the table, so the cost is proportional to the range's contents. Leases go with
 * their counter. Counters of inline rules are included; their snapshots carry the rule's capacity instead of a limit id
 * (HR_INLINE_MARK). Fallback counters (fallback/fallback.h) are never exported or dropped.
 *
 * Thread: the limiter's. Pure. Memory: the caller's. */
#ifndef HR_LIMITER_PERSIST_RANGE_H
#define HR_LIMITER_PERSIST_RANGE_H

#include <stdint.h>

#include "base/err.h"
#include "base/hash.h"
#include "base/units.h"
#include "limiter/limiter.h"
#include "limiter/persist/snapshot.h"

/* The ids with first <= id.hi <= last. */
struct hr_range {
    uint64_t first, last;
};

/* An export pauses, and a drop returns, after this many cells: under `shard_by` one partition may have most of them. */
#define HR_RANGE_STEP_CELLS 8192U

/* The position of an export. It consists of ids, so the table may change between steps. Everything that exists during
 * the whole export is returned at least once. */
struct hr_range_cursor {
    struct hr_range range;
    bool has_started;
    uint32_t visited;      /* counters since the last pause */
    struct hr_id128 at;    /* the last counter returned, or the one whose leases are being returned */
    bool is_in_leases;     /* the leases of `at` are being returned */
    uint32_t lease_index;  /* the last lease returned */
    struct hr_id128 lease; /* its id, to detect that the index was reused */
    hr_ns expires_at;      /* its expiry; if it is gone, the export resumes at this time */
};

/* EXACT: the actual spending, for a new owner. UPPER_BOUND: also the reserved units that may be spent before the next
 * copy. MERGE: the actual spending of the counters that are worth merging (merge.h). */
enum hr_range_purpose { HR_RANGE_EXACT, HR_RANGE_UPPER_BOUND, HR_RANGE_MERGE };

enum hr_range_kind { HR_RANGE_END, HR_RANGE_COUNTER, HR_RANGE_LEASE, HR_RANGE_PAUSE };

void hr_range_cursor_init(struct hr_range_cursor *cursor, struct hr_range range);

/* Returns the next counter or lease, and skips untouched counters. The leases of one counter are consecutive; the
 * receiver first removes that counter (hr_limiter_apply_forgotten). HR_RANGE_PAUSE returns neither: the caller should
 * let requests be decided before it goes on. */
enum hr_range_kind hr_limiter_range_next(struct hr_limiter *limiter, struct hr_range_cursor *cursor,
                                         enum hr_range_purpose purpose, struct hr_now now,
                                         struct hr_counter_snapshot *ret_counter, struct hr_lease_snapshot *ret_lease);

/* Bracket a full copy of a range. Counters that the copy lacks are dropped only at the end, so an interrupted copy
 * leaves no gap. `end` returns false if some could not be dropped yet; call it again later. */
void hr_limiter_range_begin(struct hr_limiter *limiter, struct hr_range range);
bool hr_limiter_range_end(struct hr_limiter *limiter, struct hr_range range, struct hr_now now);

/* Removes a counter that has ended at the owner. */
void hr_limiter_apply_forgotten(struct hr_limiter *limiter, struct hr_id128 counter, struct hr_now now);

/* Marks everything in the range to be saved. */
void hr_limiter_range_own(struct hr_limiter *limiter, struct hr_range range);

/* Makes this node the range's owner after a failover. Charges the reserved units of the copies, which the former owner
 * may have spent, and marks everything to be saved. */
void hr_limiter_range_take_over(struct hr_limiter *limiter, struct hr_range range, hr_ns now);

/* The same after a handover, in which no spending can have been lost. */
void hr_limiter_range_accept(struct hr_limiter *limiter, struct hr_range range, hr_ns now);

/* A record that was skipped at the start is not saved again by a takeover, so its change since the failover (merge.h)
 * is that of the former owner. A limiter that has skipped any therefore logs each takeover, as a tombstone of this id.
 * No counter has the id, so earlier releases ignore the tombstone. */
static inline struct hr_id128 hr_takeover_marker(struct hr_range range)
{
    return (struct hr_id128){range.first, range.last};
}

/* At start, for such a tombstone: the range's records up to here have spent nothing since the failover. */
void hr_limiter_range_restore_takeover(struct hr_limiter *limiter, struct hr_range range);

/* Call when a former owner with HR_PROOF_COMPLETE has sent all its counters of the range, and this node has held the
 * range throughout. Quotas that were not sent keep only what was spent after the failover. */
void hr_limiter_range_end_merge(struct hr_limiter *limiter, struct hr_range range, struct hr_now now);

/* Drops the range's counters and deletes their records. Returns false if some remain; call it again later. */
bool hr_limiter_range_drop(struct hr_limiter *limiter, struct hr_range range, struct hr_now now);

/* The same, but keeps the counters of strict caps (strict/lone_copies.h). */
bool hr_limiter_range_shed(struct hr_limiter *limiter, struct hr_range range, struct hr_now now);

#endif
