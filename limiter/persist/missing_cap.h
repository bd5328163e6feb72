/* Counters from the ledger of strict caps whose limit is missing. The ledger has only a limit's number, and the label
 * of a window or the level of a bucket, so they are kept under rules that stand in for the limit's.
 *
 * Thread: any. Pure. */
#ifndef HR_LIMITER_PERSIST_MISSING_CAP_H
#define HR_LIMITER_PERSIST_MISSING_CAP_H

#include "limiter/persist/snapshot.h"
#include "limiter/strict/lone.h"

/* How long the level of such a bucket is kept. */
#define HR_MISSING_CAP_BUCKET_NS (31 * HR_S_PER_DAY * HR_NS_PER_S)

/* A label may be that of a quota's period and of a fixed window at once. */
#define HR_MISSING_CAP_FORMS 2U

/* True if the label is that of a current period of some quota, or of a current fixed window of whole hours or days. */
bool hr_missing_cap_may_be_current(int64_t label, struct hr_wall now);

/* The usage of an unknown limit as a snapshot, which is dormant until that limit returns. False: it cannot have this
 * form, which is below HR_MISSING_CAP_FORMS. */
bool hr_missing_cap_snapshot(const struct hr_lone_usage *usage, uint32_t form, struct hr_now now,
                             struct hr_counter_snapshot *ret_snapshot);

/* The tokens that such a bucket lacks under its limit's rule, `elapsed_ns` after the snapshot. */
uint64_t hr_missing_cap_bucket_spent(const struct hr_counter_snapshot *snapshot, const struct hr_rule *rule,
                                     int64_t elapsed_ns);

#endif
