/* Makes the nodes, disks, clocks and links of a simulated cluster follow the schedule. */
#ifndef HR_CHAOS_SIM_FAULTS_SIM_FAULTS_H
#define HR_CHAOS_SIM_FAULTS_SIM_FAULTS_H

#include "chaos/sim/state/sim_state.h"

HR_MUST enum hr_err hr_sim_faults_init(struct hr_sim *sim);
void hr_sim_return(struct hr_sim *sim, uint32_t node);

/* The line of the schedule with this index begins or ends. */
void hr_sim_set_active(struct hr_sim *sim, uint32_t index, bool begins);

void hr_sim_apply_faults(struct hr_sim *sim); /* after the operator has held, released or isolated a node */

/* After a fault of this kind has begun or ended. */
void hr_sim_apply_strike(struct hr_sim *sim, enum hr_sim_fault_kind strike);

#endif
