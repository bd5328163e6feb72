/* Stands in for the nodes' control threads, which store the replicated map and the run-time overrides. */
#ifndef HR_CHAOS_SIM_CLUSTER_SIM_TABLES_H
#define HR_CHAOS_SIM_CLUSTER_SIM_TABLES_H

#include "chaos/sim/state/sim_state.h"

bool hr_sim_put_map_entry(struct hr_sim *sim, uint32_t node); /* true: it has, so the node needs a turn */
void hr_sim_forget_map_entries(struct hr_sim *sim, struct hr_sim_place place); /* its stores are gone */
void hr_sim_take_map_entries(struct hr_sim *sim, uint32_t node);
HR_MUST enum hr_err hr_sim_restore_map_entries(struct hr_sim *sim, uint32_t node);
void hr_sim_restore_overrides(struct hr_sim *sim, uint32_t node); /* as it starts */

#endif
