/* The nodes of a run: their turns, their disks' syncs, and how they start, stop and crash. */
#ifndef HR_CHAOS_SIM_CLUSTER_SIM_NODES_H
#define HR_CHAOS_SIM_CLUSTER_SIM_NODES_H

#include "chaos/sim/state/sim_state.h"

void hr_sim_drop_packets(struct hr_sim_member *member);
void hr_sim_count_traffic(struct hr_sim *sim, struct hr_sim_member *member, struct hr_span packet);

/* What a node does when it has been given something, at that time of its clocks. */
void hr_sim_turn(struct hr_sim *sim, uint32_t node, struct hr_now now);

/* Ends a clean stop at once, in any phase. */
void hr_sim_end_cleanly(struct hr_sim *sim, uint32_t node);

void hr_sim_leave(struct hr_sim *sim, uint32_t node);
void hr_sim_wake(struct hr_sim *sim, uint32_t node); /* its timers, and a turn */

/* The event HR_SIM_TURN. */
void hr_sim_on_turn(struct hr_sim *sim, uint32_t node);

/* The event HR_SIM_SYNC. */
void hr_sim_on_sync(struct hr_sim *sim, uint32_t node, uint64_t boot);

void hr_sim_start(struct hr_sim *sim, uint32_t node);
void hr_sim_crash(struct hr_sim *sim, uint32_t node);
void hr_sim_wipe(struct hr_sim *sim, uint32_t node); /* empties the store of a node that is down */

#endif
