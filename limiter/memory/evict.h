/* Evict: drops the least-spent counter of a random sample, to free a unit of a pool. Private to the limiter. */
#ifndef HR_LIMITER_MEMORY_EVICT_H
#define HR_LIMITER_MEMORY_EVICT_H

#include "limiter/limiter_state.h"
#include "limiter/resolved.h"

/* The most cells, log blocks or leases that one search visits. */
#define HR_EVICT_SCAN_MAX 2048U

struct hr_eviction {
    enum hr_pool pool;
    enum hr_retention retention;        /* of the accounts to take from: not ALWAYS */
    uint16_t account;                   /* only from this one; 0: from any */
    struct hr_id128 keep;               /* the counter that needs the room, unless keep_all is set */
    const struct hr_resolved *keep_all; /* the counters of the request that needs it, or NULL */
};

/* False: no candidate was found. Otherwise pointers to cells are invalid. */
bool hr_evict_one(struct hr_limiter *limiter, const struct hr_eviction *eviction, struct hr_now now);

#endif
