/* Which nodes, links and regions the faults strike now. */
#ifndef HR_CHAOS_SIM_STATE_SIM_STRUCK_H
#define HR_CHAOS_SIM_STATE_SIM_STRUCK_H

#include "chaos/sim/state/sim_state.h"

bool hr_sim_is_on_link(const struct hr_striking *striking, struct hr_sim_shape shape, uint32_t from, uint32_t to);

/* True if the fault strikes a node of the region, or a link within it. */
bool hr_sim_strikes_region(const struct hr_sim *sim, const struct hr_striking *striking, uint32_t region);

/* How many faults strike nodes of a region, or links within it; wide: more than one, or one that strikes several. */
uint32_t hr_sim_faults_of(const struct hr_sim *sim, uint32_t region, bool *ret_is_wide);

#endif
