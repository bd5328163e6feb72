/* Dormant counters: the long-lived counters of a limit that is not in force, kept until they expire so that a rollback
 * finds them (adr/0033).
 *
 * A dormant counter is an ordinary cell, which is swept, saved, copied and handed over like any other. Its version is
 * made from its snapshot, so no node needs the limit's definition. Its id differs from the live one in the low word
 * (hr_snapshot_flip), so no request finds it, and another limit of the same name can use the live id.
 *
 * On each node, a counter is dormant exactly if no limit in force there has its name, algorithm and shape
 * (hr_versions_matching). Loading limits visits no counter: a cell is flipped between live and dormant when a search, a
 * walk or the sweep next reaches it (hr_table_settler). So only the reported number of dormant counters lags.
 *
 * Thread: the limiter's. Pure. */
#ifndef HR_LIMITER_PERSIST_DORMANT_H
#define HR_LIMITER_PERSIST_DORMANT_H

#include "limiter/limiter.h"

/* Empties the dormant counters of a deleted name and marks them for saving. It visits every cell: call it at start. */
void hr_limiter_clear_dormant(struct hr_limiter *limiter, struct hr_span name, struct hr_now now);

/* The rest is internal to the limiter. */

/* Before a load: marks the versions whose limit `set` removes, or gives another key or algorithm. False: none. */
bool hr_dormant_prepare_load(struct hr_limiter *limiter, const struct hr_limit_set *set, struct hr_now now);

/* After a successful load: from now on, each counter becomes dormant or live when it is next looked up. */
void hr_dormant_finish_load(struct hr_limiter *limiter, bool has_leaving);

#endif
