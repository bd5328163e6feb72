/* Snapshot: a counter or a slot lease in the form that is stored or sent. It has durations and counts, no pointers. It
 * includes the numbers of its rule, so that it can be converted if the limits file has changed since.
 *
 * A snapshot never understates spending: the restored counter has at most as much room as the original had. */
#ifndef HR_LIMITER_PERSIST_SNAPSHOT_H
#define HR_LIMITER_PERSIST_SNAPSHOT_H

#include <stdint.h>

#include "base/hash.h"
#include "base/units.h"

/* A sliding log is saved as at most this many entries; neighbors are merged at the time of the newer one. */
#define HR_SNAPSHOT_ENTRIES_MAX 32

#define HR_SNAPSHOT_USAGE_BYTES_MAX 223

struct hr_entry_snapshot {
    uint64_t age_ns; /* at saved_at */
    uint32_t cost;
};

struct hr_counter_snapshot {
    struct hr_id128 id;
    struct hr_id128 limit; /* hr_version_stored_id of its version */
    uint8_t algorithm;     /* enum hr_algorithm */
    uint64_t rate, period_ns;
    hr_ns saved_at;          /* steady time of the process that saved it */
    uint64_t reserved_units; /* durability reserved: units that may have been spent since the snapshot */
    /* buckets: debt in 1/N ns, high and low half. Fixed window: index, used. Sliding window: index, previous, current.
     * Quota: period, used. */
    uint64_t words[3];
    uint32_t entry_count;
    struct hr_entry_snapshot entries[HR_SNAPSHOT_ENTRIES_MAX]; /* sliding log, oldest first */
    uint8_t usage_bytes;
    uint8_t usage[HR_SNAPSHOT_USAGE_BYTES_MAX]; /* loose caps: limiter/loose/codec.h */
};

struct hr_lease_snapshot {
    struct hr_id128 id, counter, limit;
    uint64_t slots;
    int64_t remaining_ns; /* rest of its ttl at saved_at */
    hr_ns saved_at;
    int64_t age_ns; /* at saved_at; 0: not recorded, because its limit has no max_hold */
};

#endif
