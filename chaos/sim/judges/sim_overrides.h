/* The invariant `overrides-hold`. */
#ifndef HR_CHAOS_SIM_JUDGES_SIM_OVERRIDES_H
#define HR_CHAOS_SIM_JUDGES_SIM_OVERRIDES_H

#include "chaos/sim/state/sim_state.h"

/* Saves a node's table, and checks that none of its keys has gone back. */
void hr_sim_save_overrides(struct hr_sim *sim, uint32_t node);

void hr_sim_save_all_overrides(struct hr_sim *sim);
void hr_sim_check_overrides(struct hr_sim *sim); /* 30 s after the faults */
void hr_sim_check_prompt_override(struct hr_sim *sim, uint32_t k);

/* The number that a peek must show. 0: not all workers of the region run, have the latest change and agree on whether
 * it has ended. */
uint64_t hr_sim_expected_override(const struct hr_sim *sim, uint32_t region, uint32_t k);

void hr_sim_judge_override(struct hr_sim *sim, const struct hr_sim_query *ask); /* the decision is in sim->told */

#endif
