/* Restore: turns a snapshot into a version and a state, for arrivals (receive.h) and for counters that become dormant
 * or wake (dormant.h). Private to the limiter. */
#ifndef HR_LIMITER_PERSIST_RESTORE_H
#define HR_LIMITER_PERSIST_RESTORE_H

#include "limiter/memory/cell.h"
#include "limiter/persist/packing.h"
#include "limiter/persist/snapshot.h"

/* Returns the snapshot, or a flipped copy in `buffer` if the counter is dormant here but live in the snapshot, or the
 * reverse. The functions below take the result. */
const struct hr_counter_snapshot *hr_limiter_localize(const struct hr_limiter *limiter,
                                                      const struct hr_counter_snapshot *snapshot,
                                                      struct hr_counter_snapshot *buffer);

/* The cell that a tombstone deletes: the one whose last snapshot had this id. NULL: none. */
struct hr_cell *hr_limiter_find_forgotten(struct hr_limiter *limiter, struct hr_id128 counter);

/* Finds the limit in force and validates the snapshot. Errors as for hr_limiter_receive. */
HR_MUST enum hr_err hr_limiter_check_snapshot(struct hr_limiter *limiter, const struct hr_counter_snapshot *snapshot,
                                              struct hr_version **ret_version);

/* Fills an untouched state from a valid snapshot, and selects the version in the context. A log needs free blocks.
 * A region that is alone keeps no usage records, so it leaves out what was presumed for silent regions. */
void hr_limiter_decode_snapshot(const struct hr_counter_snapshot *snapshot, struct hr_version *version,
                                int64_t elapsed_ns, struct hr_context *context, union hr_state *state);

/* Takes units that were presumed for silent regions out of a decoded state, where they would stay as real usage. */
void hr_limiter_remove_presumed(union hr_state *state, const struct hr_rule *rule, uint64_t units,
                                const struct hr_context *context);

/* For a quota that was decoded from the snapshot: false if the cell numbers its periods differently. */
static inline bool hr_limiter_keeps_calendar(const struct hr_counter_snapshot *snapshot, const struct hr_cell *cell)
{
    return cell->state.quota.period == hr_saved_quota_unpack(snapshot).period;
}

/* The reserved units of a snapshot that was decoded into the cell. */
struct hr_reserved hr_limiter_reserved_of(const struct hr_counter_snapshot *snapshot, const struct hr_cell *cell);

/* Charges reserved units that may have been spent to a cell of the version in force: up to what remains, unless they
 * may be debt. Those of a period that is over go to that period. A log that cannot get a block stays unchanged. */
void hr_limiter_charge_reserved(struct hr_cell *cell, struct hr_version *version, struct hr_reserved reserved,
                                struct hr_context *context);

#endif
