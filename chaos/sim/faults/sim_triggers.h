/* Faults that wait for a message of a transfer. */
#ifndef HR_CHAOS_SIM_FAULTS_SIM_TRIGGERS_H
#define HR_CHAOS_SIM_FAULTS_SIM_TRIGGERS_H

#include "chaos/sim/state/sim_state.h"

/* For each packet that reaches a running node. */
void hr_sim_watch_transfers(struct hr_sim *sim, const struct hr_sim_packet *packet);

#endif
