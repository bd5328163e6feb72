/* The planted defects (base/defect.h) that double, empty or age whatever arrives from one source. */
#ifndef HR_LIMITER_PERSIST_PLANTED_H
#define HR_LIMITER_PERSIST_PLANTED_H

#include "limiter/persist/receive.h"

#ifdef HEADROOM_DEFECTS
struct hr_planted {
    struct hr_arrival arrival;
    struct hr_counter_snapshot counter;
    struct hr_lease_snapshot lease;
};

/* Returns the arrival, or a damaged copy in `buffer` if the chosen defect is one of its source. */
const struct hr_arrival *hr_planted_damage(const struct hr_arrival *arrival, struct hr_planted *buffer);

#define hr_planted(arrival) hr_planted_damage(arrival, &(struct hr_planted){.arrival = *(arrival)})
#else
#define hr_planted(arrival) (arrival)
#endif

#endif
