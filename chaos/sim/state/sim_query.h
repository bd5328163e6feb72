/* A client's request, as the nodes and the checkers see it. */
#ifndef HR_CHAOS_SIM_STATE_SIM_QUERY_H
#define HR_CHAOS_SIM_STATE_SIM_QUERY_H

#include "chaos/sim/state/sim_state.h"

const struct hr_shape *hr_sim_shape_of(const struct hr_sim *sim, const struct hr_sim_query *ask);
struct hr_bounds_query hr_sim_query_of(const struct hr_sim *sim, const struct hr_sim_query *ask);

/* True for a client's check, which is no peek. */
bool hr_sim_is_check(const struct hr_sim_query *ask);

void hr_sim_name_limits(const struct hr_sim *sim, const struct hr_shape *part, struct hr_params *params);
void hr_sim_adjustment_params(const struct hr_sim *sim, const struct hr_sim_query *ask, struct hr_params *ret_params);

#endif
