/* Sets, deletes and peeks at run-time overrides, for `overrides-hold` (judges/sim_overrides.c). */
#ifndef HR_CHAOS_SIM_PROBES_SIM_OVERRIDE_CHANGES_H
#define HR_CHAOS_SIM_PROBES_SIM_OVERRIDE_CHANGES_H

#include "chaos/sim/state/sim_state.h"

HR_MUST enum hr_err hr_sim_overrides_init(struct hr_sim *sim);
void hr_sim_drive_overrides(struct hr_sim *sim);

#endif
