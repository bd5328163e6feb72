/* Drives the breaker and the gauge, and checks `signals-agree`. */
#ifndef HR_CHAOS_SIM_PROBES_SIM_SIGNALS_H
#define HR_CHAOS_SIM_PROBES_SIM_SIGNALS_H

#include "chaos/sim/state/sim_state.h"

void hr_sim_drive_signals(struct hr_sim *sim, bool is_mid_round);

#endif
