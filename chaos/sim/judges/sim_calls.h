/* Tells the checkers of each call of a client, when it is sent and when it ends. */
#ifndef HR_CHAOS_SIM_JUDGES_SIM_CALLS_H
#define HR_CHAOS_SIM_JUDGES_SIM_CALLS_H

#include "chaos/sim/state/sim_state.h"

void hr_sim_note_sent(struct hr_sim *sim, struct hr_sim_query *ask);

/* What it has cost, if anything, nobody will know. */
void hr_sim_note_lost(struct hr_sim *sim, const struct hr_sim_query *ask);

/* A check that is refused for overload has cost nothing. */
void hr_sim_note_shed(struct hr_sim *sim, const struct hr_sim_query *ask);

/* For a request's last try. */
void hr_sim_count_unanswered(struct hr_sim *sim, const struct hr_sim_query *ask);

/* Reads the decision into sim->told. False: it cannot be read. Else *ret_is_first is true for a check whose id has
 * not had this answer before. */
bool hr_sim_judge_decision(struct hr_sim *sim, const struct hr_sim_query *ask, struct hr_span result,
                           bool *ret_is_first);

void hr_sim_judge_release(struct hr_sim *sim, const struct hr_sim_query *ask, struct hr_span result);
void hr_sim_watch_asks(struct hr_sim *sim);

#endif
