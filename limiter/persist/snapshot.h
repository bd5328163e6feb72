/* Snapshot: a counter or a slot lease in the form that is stored or sent. It has durations and counts, no pointers. It
 * includes the numbers of its rule, so that it can be converted if the limits file has changed since.
 *
 * A snapshot never understates spending: the restored counter has at most as much room as the original had. */
#ifndef HR_LIMITER_PERSIST_SNAPSHOT_H
#define HR_LIMITER_PERSIST_SNAPSHOT_H

#include <stdint.h>

#include "base/hash.h"
#include "base/units.h"
#include "limiter/algorithm/capability.h"

/* A sliding log is saved as at most this many entries; neighbors are merged at the time of the newer one. */
#define HR_SNAPSHOT_ENTRIES_MAX 32

#define HR_SNAPSHOT_USAGE_BYTES_MAX 223

struct hr_entry_snapshot {
    uint64_t age_ns; /* at saved_at */
    uint32_t cost;
};

/* The bit of a shape that is no part of its hash: the limit has `scope: region`. */
#define HR_SHAPE_REGIONAL 1U

struct hr_counter_snapshot {
    struct hr_id128 id;
    struct hr_id128 limit;    /* hr_version_stored_id of its version */
    uint8_t algorithm;        /* enum hr_algorithm */
    bool is_dormant;          /* the sender has no limit for it, and `id` is its dormant id (dormant.h) */
    bool may_owe;             /* reserved_units may have been spent beyond the limit */
    uint32_t shape;           /* hash of the key and placement of a long-lived counter's limit; 0: not known */
    uint64_t rate, period_ns; /* of its rule. A quota has neither, and packs its calendar here */
    hr_ns saved_at;           /* steady time of the process that saved it */
    uint64_t reserved_units;  /* durability reserved: units that may have been spent since the snapshot */
    uint64_t words[3];        /* packed by its algorithm (packing.h) */
    uint32_t entry_count;
    struct hr_entry_snapshot entries[HR_SNAPSHOT_ENTRIES_MAX]; /* a log's, oldest first. A quota packs up to two */
    uint8_t usage_bytes;
    uint8_t usage[HR_SNAPSHOT_USAGE_BYTES_MAX]; /* loose caps: limiter/loose/codec.h */
};

static inline bool hr_snapshot_is_quota(const struct hr_counter_snapshot *snapshot)
{
    return hr_algorithm_has_calendar((enum hr_algorithm)snapshot->algorithm);
}

/* Quotas, strikes, and rates with at least this period outlive their limit (dormant.h). */
#define HR_LONG_LIVED_NS_MIN (3600 * (uint64_t)HR_NS_PER_S)
bool hr_algorithm_is_long_lived(enum hr_algorithm algorithm, uint64_t period_ns);

static inline bool hr_snapshot_is_long_lived(const struct hr_counter_snapshot *snapshot)
{
    return hr_snapshot_is_quota(snapshot) ||
           hr_algorithm_is_long_lived((enum hr_algorithm)snapshot->algorithm, snapshot->period_ns);
}

/* A counter that came from the ledger of strict caps while its limit was missing (strict/lone.h) has the cap's
 * number as limit.lo. Its rule is a stand-in (missing_cap.h). Other limit ids are hashes of 64 bits. */
static inline bool hr_limit_id_is_cap_number(uint64_t lo)
{
    return lo != 0 && lo <= UINT32_MAX;
}

/* Turns a long-lived counter's snapshot from live to dormant, or back. The two ids differ in id.lo, by the mask. */
void hr_snapshot_flip(struct hr_counter_snapshot *snapshot);
uint64_t hr_dormant_id_mask(enum hr_algorithm algorithm, uint32_t shape);

struct hr_lease_snapshot {
    struct hr_id128 id, counter, limit;
    uint64_t slots;
    int64_t remaining_ns; /* rest of its ttl at saved_at */
    hr_ns saved_at;
    int64_t age_ns; /* at saved_at; 0: not recorded, because its limit has no max_hold */
};

#endif
