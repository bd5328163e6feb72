/* Fallback bound: what docs/internals/bounds.md allows `on_unavailable: local` to admit of one counter, in a whole
 * region, during one outage. It shares no code with the limiter. Thread: any. */
#ifndef HR_CHAOS_CHECK_FALLBACK_BOUND_H
#define HR_CHAOS_CHECK_FALLBACK_BOUND_H

#include "limiter/policy/limit.h"

struct hr_outage_terms {
    uint64_t left;     /* the most that a copy could show as left when the outage began */
    uint64_t cost_max; /* of one request */
    uint64_t periods;  /* of a quota: how many the region's clocks have been in */
    hr_ns lasted_ns;
    uint32_t copies;   /* processes that may have decided by a copy */
    uint32_t restarts; /* each begins with new allowances */
    uint32_t nodes, workers;
};

/* The most that the limit itself regains during the outage. Not for slots. */
uint64_t hr_outage_refill(const struct hr_rule *rule, const struct hr_outage_terms *terms);

uint64_t hr_fallback_bound(const struct hr_rule *rule, const struct hr_outage_terms *terms);

#endif
