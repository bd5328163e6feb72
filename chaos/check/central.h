/* Central limiter: the reference that a cluster's decisions are compared with. It decides the same requests with one
 * exact model of each counter (model.h), no delay and no faults.
 *
 * Two limiters at their limit admit equally many requests, but not the same ones. So a wrong denial and a wrong
 * admission cancel out if they concern the same counter and the same comparison. Nothing cancels between counters, so
 * every denial of a customer who stays within the limit is counted.
 *
 * Thread: one at a time. Memory: heap. */
#ifndef HR_CHAOS_CHECK_CENTRAL_H
#define HR_CHAOS_CHECK_CENTRAL_H

#include <stdbool.h>
#include <stdint.h>

#include "base/err.h"
#include "base/hash.h"
#include "base/units.h"
#include "limiter/policy/limit.h"

/* Counts of requests: admitted = central_admitted + wrongly_admitted - wrongly_denied. */
struct hr_comparison {
    uint64_t decided, admitted;
    uint64_t central_admitted;
    uint64_t wrongly_admitted, wrongly_denied;
    uint64_t denied_under_85; /* denied although the counter had never been above 85 % of its limit */
};

void hr_comparison_add(struct hr_comparison *sum, const struct hr_comparison *part);

struct hr_central_touch {
    uint32_t counter;
    const struct hr_rule *rule; /* always the same for a counter; outlives the central limiter */
    struct hr_id128 lease;      /* that the cluster granted, for a concurrency limit */
    uint64_t cost;
};

/* A request and the cluster's decision. */
struct hr_central_request {
    const struct hr_central_touch *touches;
    uint32_t touch_count;
    struct hr_now now; /* the steady time of a counter must not go back */
    bool was_admitted;
    uint32_t denied_by; /* index into touches */
    /* Optional, for a customer with several limits: the number of a spare counter, in which the differences of all of
     * them cancel out. 0: none. */
    uint32_t account;
};

struct hr_central;

/* Counters are numbered from 0. NULL: no memory. */
struct hr_central *hr_central_new(uint32_t counter_count);
void hr_central_free(struct hr_central *central);

/* Decides the request and counts it in *comparison, which must stay at its address. HR_E_MEMORY. */
HR_MUST enum hr_err hr_central_compare(struct hr_central *central, const struct hr_central_request *request,
                                       struct hr_comparison *comparison);

/* Does nothing if the counter does not hold the lease. */
void hr_central_release(struct hr_central *central, uint32_t counter, struct hr_id128 lease);

#endif
