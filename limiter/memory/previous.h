/* Previous: keeps what a quota with keep_previous has spent in its last period (docs/internals/adr/0049).
 *
 * When a period is over, its counter is closed: the cell gets the id hr_previous_id and the number of the following
 * period. From then on it is an ordinary counter of the same limit, which no request resolves to. So it is saved,
 * copied, merged and shared between regions like any other, and it expires with that following period. Closing needs no
 * memory and moves no cell.
 *
 * Whatever may advance, replace or drop a counter closes it first. A dormant counter is not closed: it stays due until
 * its limit returns or the following period ends. Private to the limiter. */
#ifndef HR_LIMITER_MEMORY_PREVIOUS_H
#define HR_LIMITER_MEMORY_PREVIOUS_H

#include "limiter/memory/cell.h"
#include "limiter/policy/terms.h"

/* True if an up-to-date cell holds the last period, and is not closed yet. Its version is selected in the context. */
bool hr_previous_is_due(const struct hr_cell *cell, const struct hr_version *version, const struct hr_context *context);

/* Closes the counter if it is due. `id` is its own or that of its previous period. */
void hr_previous_close(struct hr_limiter *limiter, struct hr_id128 id);

/* Closes all counters that are due, before a load would drop their counts. It visits every cell. */
void hr_previous_close_all(struct hr_limiter *limiter);

/* Call before a snapshot is taken in. If it was saved with keep_previous, its period is over and the limit lacks that
 * option here, the limit behaves as if it had it until hr_previous_end_closing. So the count is closed, as a load that
 * ends keep_previous would have done. */
void hr_previous_begin_closing(struct hr_limiter *limiter, struct hr_version *version,
                               const struct hr_counter_snapshot *snapshot);

/* Call after sweeping. It visits every cell, at most once in a pass of the sweep. */
void hr_previous_end_closing(struct hr_limiter *limiter);

/* Call before the store or the owner deletes a cell. The record of the closed counter may not have been written, so a
 * cell that is due is closed, unless that record has arrived. While the region's time is awaited, it only gets
 * HR_CELL_DELETED, and waits for that time or for its key's next record. True: the cell must stay. */
bool hr_previous_rescue(struct hr_limiter *limiter, struct hr_cell *cell);

/* The same before a snapshot replaces a cell of another period. While the time is awaited, only a snapshot of a later
 * period closes it. False: skip the snapshot, which is blank and waits as a deletion. Invalidates pointers to cells. */
bool hr_previous_prepare_replace(struct hr_limiter *limiter, const struct hr_counter_snapshot *snapshot);

/* Call when the region's time is no longer awaited. Closes the cells with HR_CELL_DELETED that are due by that time,
 * and drops the others. If there have been any, it visits every cell. */
void hr_previous_finish_deletions(struct hr_limiter *limiter);

/* The id of the counter for what was spent at Unix second at_s: that of the previous period if at_s lies in it, else
 * `id`. The counter has been closed if it was due. */
struct hr_id128 hr_previous_id_at(struct hr_limiter *limiter, struct hr_version *version, struct hr_id128 id,
                                  struct hr_terms terms, int64_t at_s);

/* A charge as it must be undone: if its counter has been closed since, a copy in `buffer` for the previous period. */
const struct hr_taken *hr_previous_follow(const struct hr_limiter *limiter, const struct hr_taken *taken,
                                          struct hr_taken *buffer);

/* Before a snapshot of this version is merged: if it holds the last period, returns a closed copy in `buffer`. `buffer`
 * may be the snapshot. */
const struct hr_counter_snapshot *hr_previous_close_snapshot(struct hr_limiter *limiter, struct hr_version *version,
                                                             const struct hr_counter_snapshot *snapshot,
                                                             struct hr_counter_snapshot *buffer);

#endif
