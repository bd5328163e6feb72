/* Demand: finds the remote counters that this worker needs often enough to request a hot block.
 *
 * A counter is hot after 200 ms in which its requests came at 50 a second (5 a second if the worker is busy), and two
 * of them were in flight at once. A sequential caller therefore never makes one hot.
 *
 * A counter is shared if the key of its requests has changed twice within 2 s, on a worker that routes 1,000 requests a
 * second. A caller with one key therefore never makes one shared.
 *
 * The table is direct-mapped. Counters that share a slot cancel each other's counts, as in the majority vote of Boyer
 * and Moore (1981), so the many cold ones do not displace a frequent one.
 *
 * Thread: the worker's. Pure. Memory: handed in. Every call is O(1). */
#ifndef HR_REGION_HOT_DEMAND_H
#define HR_REGION_HOT_DEMAND_H

#include <stdint.h>

#include "base/bump.h"
#include "base/hash.h"
#include "base/units.h"

struct hr_demand_slot {
    uint64_t tag;
    hr_ns since;
    uint64_t last_request; /* the caller's id for it */
    uint32_t count;
    uint16_t last_key;
    uint8_t key_runs; /* of consecutive requests with one key */
    bool has_overlap; /* the caller sets it: a request came while the last one was in flight */
};

struct hr_demand {
    struct hr_demand_slot *slots;
    uint32_t mask;
    uint32_t recent; /* requests counted since counted_from */
    hr_ns counted_from;
    bool is_busy;
    uint32_t routed; /* requests since routed_from */
    hr_ns routed_from, loaded_until;
};

/* Takes zero-filled memory from the bump. */
void hr_demand_init(struct hr_demand *demand, uint32_t slots_min, struct hr_bump *bump);

/* Counts one request. NULL: a more frequent counter has the slot. */
struct hr_demand_slot *hr_demand_count(struct hr_demand *demand, struct hr_id128 counter, hr_ns now);

/* is_billed: a lost block would be billed, so the lower rate of a busy worker is not enough. */
bool hr_demand_is_hot(const struct hr_demand *demand, const struct hr_demand_slot *slot, bool is_billed, hr_ns now);

/* Counts a request that has a remote counter, whether a block decides that or not. */
void hr_demand_count_routed(struct hr_demand *demand, hr_ns now);

/* Notes the key of the request that was just counted. True: the counter is shared, and its keys are counted anew. */
bool hr_demand_note_key(const struct hr_demand *demand, struct hr_demand_slot *slot, struct hr_id128 key, hr_ns now);

/* Call it when a block is requested. If the owner refuses, the counter has to become hot again. */
void hr_demand_forget(struct hr_demand *demand, struct hr_id128 counter);

/* Call it when a block in use is recalled. The counter is hot again after 20 ms, if its requests still overlap. */
void hr_demand_resume(struct hr_demand *demand, struct hr_id128 counter, hr_ns now);

#endif
