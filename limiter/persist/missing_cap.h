/* Counters from the ledger of strict caps whose limit is missing. The ledger has only a limit's number, and a window's
 * label or a bucket's level. So these counters are kept under stand-in rules until the limit returns.
 *
 * Thread: any. Pure. */
#ifndef HR_LIMITER_PERSIST_MISSING_CAP_H
#define HR_LIMITER_PERSIST_MISSING_CAP_H

#include "limiter/persist/snapshot.h"
#include "limiter/strict/lone.h"

/* How long the level of such a bucket is kept. */
#define HR_MISSING_CAP_BUCKET_NS (31 * HR_S_PER_DAY * HR_NS_PER_S)

/* A label may fit both a quota's period (form 0) and a fixed window (form 1). */
#define HR_MISSING_CAP_FORMS 2U

/* True if the label is that of a current period of some quota, or of a current fixed window of whole hours or days. */
bool hr_missing_cap_may_be_current(int64_t label, struct hr_wall now);

/* Makes a snapshot of an unknown limit's usage, which is dormant until that limit returns. `form` is below
 * HR_MISSING_CAP_FORMS. False: the usage does not fit that form. */
bool hr_missing_cap_snapshot(const struct hr_lone_usage *usage, uint32_t form, struct hr_now now,
                             struct hr_counter_snapshot *ret_snapshot);

/* The tokens that such a bucket lacks under its limit's rule, `elapsed_ns` after the snapshot. */
uint64_t hr_missing_cap_bucket_spent(const struct hr_counter_snapshot *snapshot, const struct hr_rule *rule,
                                     int64_t elapsed_ns);

#endif
