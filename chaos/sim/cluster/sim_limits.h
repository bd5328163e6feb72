/* A node's limits, only in a run with an operator. */
#ifndef HR_CHAOS_SIM_CLUSTER_SIM_LIMITS_H
#define HR_CHAOS_SIM_CLUSTER_SIM_LIMITS_H

#include "chaos/sim/state/sim_state.h"

void hr_sim_limits_apply(struct hr_sim *sim, struct hr_sim_member *member, const struct hr_limit_record *change);

/* Puts (HR_EDIT_LOWER) or deletes (HR_EDIT_DROP) the limits of that edit, and reverts all others. False: the node has
 * them so already. */
bool hr_sim_limits_overrule(struct hr_sim *sim, struct hr_sim_member *member, enum hr_edit edit);

void hr_sim_limits_reload(struct hr_sim *sim, struct hr_sim_member *member, enum hr_edit edit);
HR_MUST enum hr_err hr_sim_limits_start(struct hr_sim *sim, struct hr_sim_member *member); /* starts its node too */

#endif
