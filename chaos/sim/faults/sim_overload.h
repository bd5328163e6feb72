/* The fault `overload`. */
#ifndef HR_CHAOS_SIM_FAULTS_SIM_OVERLOAD_H
#define HR_CHAOS_SIM_FAULTS_SIM_OVERLOAD_H

#include "chaos/sim/state/sim_state.h"

void hr_sim_set_speed(struct hr_sim *sim, uint32_t node, uint64_t calls_per_s); /* of each worker; 0: unlimited */
void hr_sim_spend_time(struct hr_sim *sim); /* after each event, if the run has an overload */
void hr_sim_flood(struct hr_sim *sim, uint32_t node);

#endif
