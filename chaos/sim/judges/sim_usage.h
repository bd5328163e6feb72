/* Reads the answers to `usage` and the incidents that the nodes list, and has them judged. */
#ifndef HR_CHAOS_SIM_JUDGES_SIM_USAGE_H
#define HR_CHAOS_SIM_JUDGES_SIM_USAGE_H

#include "chaos/sim/state/sim_state.h"

void hr_sim_judge_incidents(struct hr_sim *sim);
void hr_sim_judge_usage(struct hr_sim *sim, const struct hr_sim_query *ask, const struct hr_span *result); /* or NULL */

#endif
