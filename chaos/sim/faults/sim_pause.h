/* A node that is paused. */
#ifndef HR_CHAOS_SIM_FAULTS_SIM_PAUSE_H
#define HR_CHAOS_SIM_FAULTS_SIM_PAUSE_H

#include "chaos/sim/state/sim_state.h"

void hr_sim_hold_packet(struct hr_sim *sim, const struct hr_sim_packet *packet); /* for a node that is paused */
void hr_sim_resume(struct hr_sim *sim, uint32_t node);

#endif
