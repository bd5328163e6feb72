/* The audit after a run. */
#ifndef HR_CHAOS_SIM_PROBES_SIM_AUDIT_H
#define HR_CHAOS_SIM_PROBES_SIM_AUDIT_H

#include "chaos/sim/state/sim_state.h"

void hr_sim_audit_ledger(struct hr_sim *sim, uint32_t shape);

#endif
