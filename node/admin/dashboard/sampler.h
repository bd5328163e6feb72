/* Sampler: one worker's observer for the heatmaps. It counts decisions by route and by counter: all of them while there
 * are few, and else a weighted sample of about HR_SAMPLER_TARGET in each interval.
 *
 * Thread: the worker's, or any while that is paused. Memory: the struct. */
#ifndef HR_NODE_ADMIN_DASHBOARD_SAMPLER_H
#define HR_NODE_ADMIN_DASHBOARD_SAMPLER_H

#include "node/admin/dashboard/counts.h"
#include "node/metrics/observer.h"
#include "node/metrics/safe_attributes.h"

#define HR_SAMPLER_TARGET 1024U

struct hr_sampler {
    struct hr_observers *observers;
    uint32_t number; /* among them */
    const struct hr_safe_attributes *safe;
    struct hr_hash_key key; /* hr_attribute_hash_key */
    uint32_t rate_ppm;
    uint32_t taken;          /* at this rate */
    uint64_t decisions;      /* that the interval's observations stand for */
    struct hr_counts routes; /* by `route`, or else `path`; labelled with the value if it is safe, else with its hash */
    struct hr_counts keys;   /* by counter; labelled with the limit's name */
    struct hr_counts others; /* what no limit tallies: "throttle", and "rule NAME" for each rule that decided */
};

/* Joins the observers. The sampler is zero-filled, and stays at its address. */
void hr_sampler_init(struct hr_sampler *sampler, struct hr_observers *observers, const struct hr_safe_attributes *safe,
                     const struct hr_hash_key *key);

/* Chooses the next interval's rate. The caller empties the tables. */
void hr_sampler_begin_interval(struct hr_sampler *sampler);

#endif
