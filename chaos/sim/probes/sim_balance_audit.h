/* Audits the exact account of quotas (chaos/check/balance.h) at the end of a run with an operator. */
#ifndef HR_CHAOS_SIM_PROBES_SIM_BALANCE_AUDIT_H
#define HR_CHAOS_SIM_PROBES_SIM_BALANCE_AUDIT_H

#include "chaos/sim/state/sim_state.h"

HR_MUST enum hr_err hr_sim_balance_init(struct hr_sim *sim);
void hr_sim_balance_audit(struct hr_sim *sim, uint32_t done);

#endif
