/* Short forms of hr_limiter_receive, for a counter or a lease that was saved age_ns ago. */
#ifndef HR_TESTS_LIB_ARRIVALS_H
#define HR_TESTS_LIB_ARRIVALS_H

#include "limiter/persist/receive.h"

static inline enum hr_err receive_counter(struct hr_limiter *limiter, enum hr_source source,
                                          const struct hr_counter_snapshot *counter, int64_t age_ns, struct hr_now now)
{
    return hr_limiter_receive(limiter, &(struct hr_arrival){source, hr_age_measured(age_ns), .counter = counter}, now);
}

static inline enum hr_err receive_lease(struct hr_limiter *limiter, enum hr_source source,
                                        const struct hr_lease_snapshot *lease, int64_t age_ns, struct hr_now now)
{
    return hr_limiter_receive(limiter, &(struct hr_arrival){source, hr_age_measured(age_ns), .lease = lease}, now);
}

static inline enum hr_err receive_returned(struct hr_limiter *limiter, const struct hr_counter_snapshot *counter,
                                           int64_t age_ns, bool predates_failover, struct hr_now now)
{
    const struct hr_arrival arrival = {HR_FROM_RETURNING_OWNER, hr_age_measured(age_ns), .counter = counter,
                                       .proof = predates_failover ? HR_PROOF_PREDATES : HR_PROOF_NONE};
    return hr_limiter_receive(limiter, &arrival, now);
}

#endif
