/* Snapshot: a counter or a lease as it outlives its process. Durations and counts, no pointers; the numbers of the rule
 * it was written under stand beside it, so that it can be restated if the limits file changed in between.
 *
 * What a snapshot holds is never less than what was spent: restoring it gives a counter that is at most as full as the
 * one that was lost. */
#ifndef HR_LIMITER_PERSIST_SNAPSHOT_H
#define HR_LIMITER_PERSIST_SNAPSHOT_H

#include <stdint.h>

#include "base/hash.h"
#include "base/units.h"

/* A sliding log is saved as at most this many entries: neighbours are joined at the time of the younger. */
#define HR_SNAPSHOT_ENTRIES_MAX 32

#define HR_SNAPSHOT_USAGE_BYTES_MAX 223

struct hr_entry_snapshot {
    uint64_t age_ns; /* at saved_at */
    uint32_t cost;
};

struct hr_counter_snapshot {
    struct hr_id128 id;
    struct hr_id128 limit; /* hr_limiter_limit_id of its limit's name */
    uint8_t algorithm;     /* enum hr_algorithm */
    uint64_t rate, period_ns;
    hr_ns saved_at;    /* steady time of the process that saved it */
    uint64_t ahead;    /* units that may have been spent since, under durability reserved */
    uint64_t words[3]; /* buckets: debt in 1/N ns, high and low word. fixed window: index, used. sliding window: index,
                          previous, current. quota: period, used */
    uint32_t entry_count;
    struct hr_entry_snapshot entries[HR_SNAPSHOT_ENTRIES_MAX]; /* sliding log, oldest first */
    uint8_t usage_bytes;
    uint8_t usage[HR_SNAPSHOT_USAGE_BYTES_MAX]; /* loose caps: limiter/loose/codec.h */
};

struct hr_lease_snapshot {
    struct hr_id128 id, counter, limit;
    uint64_t slots;
    int64_t remaining_ns; /* of its ttl, at saved_at */
    hr_ns saved_at;
    int64_t age_ns; /* at saved_at; 0: not recorded, as its limit has no max_hold */
};

#endif
