/* The invariant `goes-idle`. */
#ifndef HR_CHAOS_SIM_JUDGES_SIM_IDLE_H
#define HR_CHAOS_SIM_JUDGES_SIM_IDLE_H

#include "chaos/sim/state/sim_state.h"

/* After the audit. True: run on until `ends_at`, and ask again. False: `goes-idle` is judged. */
bool hr_sim_await_idle(struct hr_sim *sim, hr_ns audited_at);

#endif
