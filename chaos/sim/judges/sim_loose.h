/* Tells the checker of loose caps of calls and faults. Without a loose cap, these do nothing. */
#ifndef HR_CHAOS_SIM_JUDGES_SIM_LOOSE_H
#define HR_CHAOS_SIM_JUDGES_SIM_LOOSE_H

#include "chaos/sim/state/sim_state.h"

HR_MUST enum hr_err hr_sim_loose_init(struct hr_sim *sim);
void hr_sim_loose_watch(struct hr_sim *sim);
void hr_sim_loose_note(struct hr_sim *sim, enum hr_loose_event event, const struct hr_bounds_query *query);

#endif
