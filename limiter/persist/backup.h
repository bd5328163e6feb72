/* Backup: what the limiter contributes to a backup besides its ranges (range.h).
 *
 * Thread: the limiter's. Pure. */
#ifndef HR_LIMITER_PERSIST_BACKUP_H
#define HR_LIMITER_PERSIST_BACKUP_H

#include "limiter/limiter.h"

/* Equal in two limiters exactly if they give a counter the same id. It reveals nothing about the secret. */
struct hr_id128 hr_limiter_fingerprint(const struct hr_limiter *limiter);

/* The identifiers by which snapshots and strict entries refer to a limit. */
struct hr_limit_keys {
    struct hr_span name;
    uint64_t id;         /* hr_counter_snapshot.limit.lo */
    uint32_t cap_number; /* 0: it has no strict entries */
};

/* False: `index` is past the last limit of the loaded set. */
bool hr_limiter_limit_keys(const struct hr_limiter *limiter, uint64_t index, struct hr_limit_keys *ret_keys);

/* NULL: the loaded set has no limit with this id. */
const struct hr_limit *hr_limiter_limit_of_id(const struct hr_limiter *limiter, uint64_t id);

#endif
