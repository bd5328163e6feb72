/* Demand: finds the remote counters that this worker needs often enough to request a hot block.
 *
 * A counter is hot after 200 ms in which its requests came at 50 a second (5 a second if the worker is busy), and two
 * of them were in flight at once. A sequential caller therefore never makes one hot.
 *
 * The table is direct-mapped. Counters that share a slot cancel each other's counts, as in the majority vote of Boyer
 * and Moore (1981), so the many cold ones do not displace a frequent one.
 *
 * Thread: the worker's. Pure. Memory: handed in. Every call is O(1). */
#ifndef HR_REGION_HOT_DEMAND_H
#define HR_REGION_HOT_DEMAND_H

#include <stdbool.h>
#include <stdint.h>

#include "base/bump.h"
#include "base/hash.h"
#include "base/units.h"

struct hr_demand_slot {
    uint64_t tag;
    hr_ns since;
    uint64_t last_request; /* the caller's id for it */
    uint32_t count;
    bool has_overlap; /* the caller sets it: a request came while the last one was in flight */
};

struct hr_demand {
    struct hr_demand_slot *slots;
    uint32_t mask;
    uint32_t recent; /* requests counted since counted_from */
    hr_ns counted_from;
    bool is_busy;
};

/* Takes zero-filled memory from the bump. */
void hr_demand_init(struct hr_demand *demand, uint32_t slots_min, struct hr_bump *bump);

/* Counts one request. NULL: a more frequent counter has the slot. */
struct hr_demand_slot *hr_demand_count(struct hr_demand *demand, struct hr_id128 counter, hr_ns now);

bool hr_demand_is_hot(const struct hr_demand *demand, const struct hr_demand_slot *slot, hr_ns now);

/* Call it when a block is requested. If the owner refuses, the counter has to become hot again. */
void hr_demand_forget(struct hr_demand *demand, struct hr_id128 counter);

/* Call it when a block in use is recalled. The counter is hot again after 20 ms, if its requests still overlap. */
void hr_demand_resume(struct hr_demand *demand, struct hr_id128 counter, hr_ns now);

#endif
