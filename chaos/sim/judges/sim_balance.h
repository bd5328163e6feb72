/* Feeds the exact account of quotas. */
#ifndef HR_CHAOS_SIM_JUDGES_SIM_BALANCE_H
#define HR_CHAOS_SIM_JUDGES_SIM_BALANCE_H

#include "chaos/sim/state/sim_state.h"

/* From a cut between regions, or from the operator's last step. */
#define HR_SIM_BALANCE_RECOVERS_NS (12 * HR_NS_PER_S)

void hr_sim_balance_watch(struct hr_sim *sim);
void hr_sim_check_sides(struct hr_sim *sim);
void hr_sim_check_room(struct hr_sim *sim, const struct hr_sim_member *member); /* one that is up */
void hr_sim_balance_note(struct hr_sim *sim, enum hr_loose_event event, const struct hr_bounds_query *query);
void hr_sim_identify_quotas(struct hr_sim *sim, const struct hr_sim_member *member); /* one with the unedited limits */
void hr_sim_note_loans(struct hr_sim *sim, uint32_t lost);

#endif
