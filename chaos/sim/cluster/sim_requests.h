/* The slots of requests, and the requests that clients will send later. */
#ifndef HR_CHAOS_SIM_CLUSTER_SIM_REQUESTS_H
#define HR_CHAOS_SIM_CLUSTER_SIM_REQUESTS_H

#include "chaos/sim/state/sim_state.h"

/* 0: there is no memory, and the run ends. */
uint32_t hr_sim_new_ask(struct hr_sim *sim);

void hr_sim_free_ask(struct hr_sim *sim, uint32_t slot);
uint32_t hr_sim_draw_node(struct hr_sim *sim, uint32_t region);
void hr_sim_send(struct hr_sim *sim, const struct hr_sim_query *ask, uint32_t region, hr_ns in); /* to any node of it */

/* The same request once more, later. */
void hr_sim_ask_again(struct hr_sim *sim, const struct hr_sim_query *ask, uint32_t node, hr_ns in);

#endif
