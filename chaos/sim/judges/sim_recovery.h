/* The invariants of recovery. */
#ifndef HR_CHAOS_SIM_JUDGES_SIM_RECOVERY_H
#define HR_CHAOS_SIM_JUDGES_SIM_RECOVERY_H

#include "chaos/sim/state/sim_state.h"

/* For each answer. An error has a `fault`, and no result. */
void hr_sim_judge_recovered_answer(struct hr_sim *sim, const struct hr_sim_query *ask, struct hr_span result,
                                   const struct hr_fault *fault);

void hr_sim_note_route(struct hr_sim *sim, struct hr_sim_member *sender, struct hr_span packet);
hr_ns hr_sim_recovered_at(const struct hr_sim *sim); /* from when on the nodes are judged, if no fault follows */
void hr_sim_watch_recovery(struct hr_sim *sim);      /* every second */
void hr_sim_end_recovery(struct hr_sim *sim);        /* last: judges the nodes, or counts that as skipped */

#endif
