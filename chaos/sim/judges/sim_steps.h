/* Finds the steps of wall clocks that a region's time may have followed. */
#ifndef HR_CHAOS_SIM_JUDGES_SIM_STEPS_H
#define HR_CHAOS_SIM_JUDGES_SIM_STEPS_H

#include "chaos/sim/state/sim_state.h"

/* Around each change of the faults, and every second. */
void hr_sim_watch_steps(struct hr_sim *sim);

#endif
