/* Counts from the ledger of strict caps whose limit is missing. The ledger has only a limit's number and the label of a
 * window, so the rest is inferred from that label.
 *
 * Thread: any. Pure. */
#ifndef HR_LIMITER_PERSIST_MISSING_CAP_H
#define HR_LIMITER_PERSIST_MISSING_CAP_H

#include "limiter/persist/snapshot.h"
#include "limiter/strict/lone.h"

/* The longest unit of a quota that is in the period with this label, in some time zone. False: none is. */
bool hr_missing_cap_unit(int64_t label, struct hr_wall now, enum hr_calendar_unit *ret_unit);

/* The usage of an unknown limit as the snapshot of a quota, which is dormant until that limit returns. False: it is no
 * count, or no quota is in that period. */
bool hr_missing_cap_snapshot(const struct hr_lone_usage *usage, struct hr_now now,
                             struct hr_counter_snapshot *ret_snapshot);

#endif
