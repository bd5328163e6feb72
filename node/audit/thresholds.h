/* Thresholds: the ids of `threshold` entries, and a bounded memory of those that were logged.
 *
 * An id is a hash of the counter, the level, the period and a quota's amount, so every node computes the same one. The
 * memory may forget an id, which repeats its entry. It never claims one that it was not told of.
 *
 * Thread: one worker's. Pure. Memory: the struct, 2 MiB, which stays untouched until a level is reached. */
#ifndef HR_NODE_AUDIT_THRESHOLDS_H
#define HR_NODE_AUDIT_THRESHOLDS_H

#include "base/units.h"
#include "limiter/decision.h"

#define HR_THRESHOLD_SETS 32768U
#define HR_THRESHOLD_WAYS 8U

/* Zero-filled at first. */
struct hr_thresholds {
    bool has_any;
    uint64_t sets[HR_THRESHOLD_SETS][HR_THRESHOLD_WAYS]; /* half of each id, the newest first */
};

/* The id for a row that has its numbers, and one of its limit's warn_levels. */
struct hr_id128 hr_threshold_id(const struct hr_row *row, uint64_t level, struct hr_now now);

bool hr_thresholds_has(const struct hr_thresholds *thresholds, struct hr_id128 id);
void hr_thresholds_add(struct hr_thresholds *thresholds, struct hr_id128 id);
void hr_thresholds_clear(struct hr_thresholds *thresholds);

#endif
