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

/* A counter's base shares before and after a change of weights. False: the change does not concern its cap. */
typedef bool hr_usage_reweigh(void *context, struct hr_id128 id, uint32_t number, struct hr_base_shares ret_shares[2]);

/* Each region takes its part when it first uses the counter, under the weights of that time. So the parts may not add
 * up if the weights change meanwhile. Marks the counters of a range whose part here changes, for all these regions. */
void hr_usage_mark_reweighed(struct hr_limiter *limiter, struct hr_range range, const struct hr_span *region_names,
                             hr_usage_reweigh *reweigh, void *context, struct hr_now now);

#endif
