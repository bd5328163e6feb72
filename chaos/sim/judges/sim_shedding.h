/* The invariant `no-false-overload`. */
#ifndef HR_CHAOS_SIM_JUDGES_SIM_SHEDDING_H
#define HR_CHAOS_SIM_JUDGES_SIM_SHEDDING_H

#include "chaos/sim/state/sim_state.h"

/* For each request of a flood, each that a node reads, and each answer, whose `fault` is NULL unless it is an error. */
void hr_sim_note_flood(struct hr_sim *sim, uint32_t region);
void hr_sim_note_request(struct hr_sim *sim, struct hr_sim_member *member);
void hr_sim_judge_shedding(struct hr_sim *sim, const struct hr_sim_query *ask, const struct hr_fault *fault);

#endif
