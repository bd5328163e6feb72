/* Compares decisions with the central limiter. The decision is in sim->told. */
#ifndef HR_CHAOS_SIM_JUDGES_SIM_CENTRAL_H
#define HR_CHAOS_SIM_JUDGES_SIM_CENTRAL_H

#include "chaos/sim/state/sim_state.h"

struct hr_central *hr_sim_central_new(const struct hr_sim *sim);
void hr_sim_compare(struct hr_sim *sim, const struct hr_sim_query *ask, struct hr_ledger_finding *finding);
void hr_sim_compare_unanswered(struct hr_sim *sim, const struct hr_sim_query *ask);
void hr_sim_compare_adjustment(struct hr_sim *sim, const struct hr_sim_query *ask);
void hr_sim_compare_release(struct hr_sim *sim, const struct hr_sim_query *ask);

#endif
