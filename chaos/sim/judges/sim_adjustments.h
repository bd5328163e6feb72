/* Tells the checkers of charges, refunds, resets, reports and checks that may wait. */
#ifndef HR_CHAOS_SIM_JUDGES_SIM_ADJUSTMENTS_H
#define HR_CHAOS_SIM_JUDGES_SIM_ADJUSTMENTS_H

#include "chaos/sim/state/sim_state.h"

void hr_sim_begin_adjustment(struct hr_sim *sim, const struct hr_sim_query *ask);

/* `result` is NULL without an answer. True: its client may follow it up, and *ret_is_booked says whether it has
 * changed a counter. */
bool hr_sim_end_adjustment(struct hr_sim *sim, const struct hr_sim_query *ask, const struct hr_span *result,
                           bool *ret_is_booked);

#endif
