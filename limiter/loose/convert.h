/* Convert: keeps what a counter has spent when its limit changes between `cap: strict` and `cap: loose`. The strict
 * side of it is region/global/strict/keeper/cap_convert.c. Both directions may be repeated without counting twice.
 *
 * Thread: the limiter's. Pure. */
#ifndef HR_LIMITER_LOOSE_CONVERT_H
#define HR_LIMITER_LOOSE_CONVERT_H

#include "limiter/limiter.h"
#include "limiter/persist/range.h"

/* The base share of each region in one strict counter, in units. */
struct hr_base_shares {
    uint64_t of[HR_USAGE_REGIONS_MAX];
};

/* The cap number that a loose limit of the set in force would have if it were strict. 0: it is not loose. */
uint32_t hr_usage_strict_number(const struct hr_limiter *limiter, uint32_t limit);

struct hr_strict_usage {
    struct hr_id128 id;
    uint32_t limit; /* index into the set in force; the limit is loose */
    int64_t period; /* of a fixed window or quota */
    uint64_t units;
};

/* To loose: books what this region spent under the strict cap. False: there is no room. */
bool hr_usage_from_strict(struct hr_limiter *limiter, const struct hr_strict_usage *usage,
                          const struct hr_base_shares *shares, struct hr_now now);

/* True if this counter of a strict cap was loose before. Its cell stays in the table until it has drained. */
bool hr_usage_was_loose(struct hr_limiter *limiter, struct hr_id128 id);

/* To strict: returns this region's part of the total usage, which its share must cover. A sliding window or concurrency
 * counter keeps counting in its cell, so that is reduced to the region's part instead, and 0 is returned. Moves no
 * cell. Only after hr_usage_was_loose. */
uint64_t hr_usage_to_strict(struct hr_limiter *limiter, struct hr_id128 id, const struct hr_base_shares *shares,
                            struct hr_now now);

struct hr_cap;
struct hr_usage_reweighing {
    /* A counter's base shares before and after the change. False: the change does not concern its cap. */
    bool (*get_shares)(void *context, struct hr_id128 id, uint32_t number, struct hr_base_shares ret_shares[2]);
    /* Takes this region's part under the former shares. True if the ledger has stored it, so the cell can be emptied.
     */
    bool (*take_part)(void *context, struct hr_id128 id, const struct hr_cap *cap, uint64_t part);
    void *context;
    const struct hr_span *region_names;
};

/* Parts add up only if all regions take them under the same weights. So before new weights apply, this converts the
 * counters of a range that they affect. Those whose part would change are also marked, for all regions: some regions
 * may keep their totals, which count twice if the cap becomes loose again. */
void hr_usage_reweigh(struct hr_limiter *limiter, struct hr_range range, const struct hr_usage_reweighing *how,
                      struct hr_now now);

#endif
