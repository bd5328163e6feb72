/* Merge: adds to a counter what a former owner spent and this node never heard of. Merging a snapshot again changes
 * nothing, so it needs no exactly-once delivery.
 *
 * In general the greater of the two counts holds. A quota also knows its net change since the last failover
 * (hr_quota.recent). A snapshot from before that failover contains none of it, so the two are added: neither side's
 * spending is lost, and no refund is undone. `recent` moves with a hand-over but is neither stored nor replicated;
 * wherever it is lost it is 0, which gives the greater count again.
 *
 * Thread: the limiter's. Pure. */
#ifndef HR_LIMITER_PERSIST_MERGE_H
#define HR_LIMITER_PERSIST_MERGE_H

#include "limiter/limiter.h"
#include "limiter/memory/table.h"
#include "limiter/persist/snapshot.h"
#include "limiter/policy/version.h"

/* A counter that resets sooner is not merged: the outage has refilled most of it anyway. */
#define HR_MERGE_RESET_MS_MIN 10000

/* Errors as for hr_limiter_restore; the counter is then unchanged. */
HR_MUST enum hr_err hr_limiter_merge(struct hr_limiter *limiter, const struct hr_counter_snapshot *snapshot,
                                     bool predates_failover, struct hr_now now);

/* Merges into a counter that is here and can be merged; otherwise as hr_limiter_apply (range.h). */
HR_MUST enum hr_err hr_limiter_merge_or_apply(struct hr_limiter *limiter, const struct hr_counter_snapshot *snapshot,
                                              struct hr_now now);

/* The rest is for the limiter's own files. `version` is the cell's. */

/* Should a former owner send this counter? Global limits reconcile by their own protocols. */
bool hr_merge_is_worthwhile(const struct hr_limiter *limiter, const struct hr_cell *cell,
                            const struct hr_version *version, const struct hr_context *context);

/* Must an untouched counter be kept, because a merge would undo the refund that emptied it? */
bool hr_merge_needs(const struct hr_cell *cell, const struct hr_version *version);

void hr_merge_note_failover(struct hr_cell *cell, const struct hr_version *version);
void hr_merge_save_recent(const struct hr_cell *cell, const struct hr_version *version,
                          struct hr_counter_snapshot *snapshot);
void hr_merge_restore_recent(struct hr_cell *cell, const struct hr_version *version,
                             const struct hr_counter_snapshot *snapshot);

#endif
