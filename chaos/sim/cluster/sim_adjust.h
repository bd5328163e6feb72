/* Clients that charge, refund, reset, report, settle and wait. */
#ifndef HR_CHAOS_SIM_CLUSTER_SIM_ADJUST_H
#define HR_CHAOS_SIM_CLUSTER_SIM_ADJUST_H

#include "chaos/sim/state/sim_state.h"

void hr_sim_adjustments_deinit(struct hr_sim *sim);
void hr_sim_plan_adjustment(struct hr_sim *sim, const struct hr_sim_query *check); /* whose decision is in sim->told */
void hr_sim_follow_adjustment(struct hr_sim *sim, const struct hr_sim_query *ask, bool is_booked);

#endif
