/* What a client does with an answer, or without one: it has that judged, and plans its next request. */
#ifndef HR_CHAOS_SIM_CLUSTER_SIM_ANSWERS_H
#define HR_CHAOS_SIM_CLUSTER_SIM_ANSWERS_H

#include "chaos/sim/state/sim_state.h"

/* The connection failed: the client goes to another node, with the same id where it has one. What was a lease at the
 * node is of no use elsewhere. */
void hr_sim_lose_ask(struct hr_sim *sim, uint32_t slot);

/* An answer has come: it is judged, and its slot is free. */
void hr_sim_take_answer(struct hr_sim *sim, uint32_t slot, struct hr_span answer);

void hr_sim_take_answers(struct hr_sim *sim, uint32_t node, struct hr_now now);

/* Empties a node's backlog and gives its first. */
uint32_t hr_sim_take_held(struct hr_sim_member *member);

void hr_sim_lose_asks(struct hr_sim *sim, uint32_t node); /* the node died */
bool hr_sim_owes_answers(struct hr_sim *sim, uint32_t node);

#endif
