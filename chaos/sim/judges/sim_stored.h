/* The invariant `stored-counts-kept`. */
#ifndef HR_CHAOS_SIM_JUDGES_SIM_STORED_H
#define HR_CHAOS_SIM_JUDGES_SIM_STORED_H

#include "chaos/sim/state/sim_state.h"

HR_MUST enum hr_err hr_sim_stored_init(struct hr_sim *sim);
void hr_sim_stored_watch(struct hr_sim *sim);
void hr_sim_stored_note(struct hr_sim *sim, enum hr_loose_event event, const struct hr_bounds_query *query);
bool hr_sim_is_silent(const struct hr_sim *sim, const struct hr_shape *shape); /* its client does not ask now */

#endif
