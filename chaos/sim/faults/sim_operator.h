/* The operator, who follows the runbook. */
#ifndef HR_CHAOS_SIM_FAULTS_SIM_OPERATOR_H
#define HR_CHAOS_SIM_FAULTS_SIM_OPERATOR_H

#include "chaos/sim/state/sim_state.h"

void hr_sim_operator_recover(struct hr_sim *sim, uint32_t fault); /* also in a run without other actions */
void hr_sim_operator_turn(struct hr_sim *sim);
void hr_sim_operator_begin(struct hr_sim *sim, const struct hr_striking *action);
HR_MUST enum hr_err hr_sim_operator_init(struct hr_sim *sim);
void hr_sim_operator_deinit(struct hr_sim *sim);

#endif
