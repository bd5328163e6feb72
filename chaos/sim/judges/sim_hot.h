/* What the checkers must know of hot counters, and `blocks-covered`. */
#ifndef HR_CHAOS_SIM_JUDGES_SIM_HOT_H
#define HR_CHAOS_SIM_JUDGES_SIM_HOT_H

#include "chaos/sim/state/sim_state.h"

HR_MUST enum hr_err hr_sim_hot_init(struct hr_sim *sim);
void hr_sim_note_hot(struct hr_sim *sim, const struct hr_bounds_query *query); /* before the checkers hear of it */
void hr_sim_watch_blocks(struct hr_sim *sim);

#endif
