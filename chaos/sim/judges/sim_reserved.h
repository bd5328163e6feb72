/* The invariant `spent-stays-spent`, for reserved quotas. */
#ifndef HR_CHAOS_SIM_JUDGES_SIM_RESERVED_H
#define HR_CHAOS_SIM_JUDGES_SIM_RESERVED_H

#include "chaos/sim/state/sim_state.h"

hr_ns hr_sim_clock_error(const struct hr_sim *sim, uint32_t region); /* of its time, at most */

/* Both come after the ledger has heard of the call. */
void hr_sim_reserved_admit(struct hr_sim *sim, const struct hr_bounds_query *query);
void hr_sim_reserved_usage(struct hr_sim *sim, const struct hr_bounds_query *query, const struct hr_sim_touch *touch,
                           uint64_t used);

#endif
