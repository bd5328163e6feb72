/* Tells chaos/check/exhausted.h of the decisions of a run with an overload. */
#ifndef HR_CHAOS_SIM_JUDGES_SIM_EXHAUSTED_H
#define HR_CHAOS_SIM_JUDGES_SIM_EXHAUSTED_H

#include "chaos/sim/state/sim_state.h"

HR_MUST enum hr_err hr_sim_overload_init(struct hr_sim *sim);
void hr_sim_judge_exhausted(struct hr_sim *sim, const struct hr_bounds_query *query); /* the decision is in sim->told */

#endif
