/* Clients: their requests arrive, choose a node, and are served there. */
#ifndef HR_CHAOS_SIM_CLUSTER_SIM_CLIENT_H
#define HR_CHAOS_SIM_CLUSTER_SIM_CLIENT_H

#include "chaos/sim/state/sim_state.h"

HR_MUST enum hr_err hr_sim_clients_init(struct hr_sim *sim);
void hr_sim_clients_deinit(struct hr_sim *sim);
void hr_sim_ask(struct hr_sim *sim, uint32_t slot);
void hr_sim_arrive(struct hr_sim *sim, uint32_t region, uint32_t shape);
void hr_sim_resume_asks(struct hr_sim *sim, uint32_t node); /* it goes on after a pause */
void hr_sim_peek(struct hr_sim *sim, uint32_t node, uint32_t shape, enum hr_check check, hr_ns in, bool is_joint);
void hr_sim_ask_for_all(struct hr_sim *sim, uint32_t node, uint32_t shape, const struct hr_limit *limit);
void hr_sim_audit(struct hr_sim *sim, uint32_t node, enum hr_check check, uint32_t shapes);

#endif
