/* What a cluster's nodes know of each other: owners, members, queues and the replicated map. */
#ifndef HR_CHAOS_SIM_JUDGES_SIM_WATCH_H
#define HR_CHAOS_SIM_JUDGES_SIM_WATCH_H

#include "chaos/sim/state/sim_state.h"

struct hr_bounds_marks hr_sim_marks(void *user, uint32_t region);
hr_ns hr_sim_safe_until(const struct hr_sim *sim, uint32_t node); /* all that it spent before is saved; 0: it is down */
void hr_sim_watch_region(struct hr_sim *sim, uint32_t region);    /* its condition, for the bounds */
void hr_sim_watch_owners(struct hr_sim *sim);
void hr_sim_watch(struct hr_sim *sim);
void hr_sim_check_healed(struct hr_sim *sim);

#endif
