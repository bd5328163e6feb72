/* Makes the judges look at the regions, around each change of their faults. */
#ifndef HR_CHAOS_SIM_JUDGES_SIM_REGIONS_H
#define HR_CHAOS_SIM_JUDGES_SIM_REGIONS_H

#include "chaos/sim/state/sim_state.h"

void hr_sim_note_regions(struct hr_sim *sim); /* before and after anything changes for a region */

/* True if nothing has struck the region since then, nor lately before. */
bool hr_sim_was_calm(const struct hr_sim *sim, uint32_t region, hr_ns since);

#endif
