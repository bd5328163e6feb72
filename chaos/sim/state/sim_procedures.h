/* What the operator's procedures have done to the cluster so far. */
#ifndef HR_CHAOS_SIM_STATE_SIM_PROCEDURES_H
#define HR_CHAOS_SIM_STATE_SIM_PROCEDURES_H

#include "chaos/sim/state/sim_state.h"

/* These need an operator. */
bool hr_sim_had_edit(const struct hr_sim *sim, uint32_t region, enum hr_edit edit, hr_ns since); /* at any node */
void hr_sim_note_edits(struct hr_sim *sim, const struct hr_sim_member *member); /* before its limits change */
bool hr_sim_starts_resharded(const struct hr_sim *sim, const struct hr_sim_member *member);
bool hr_sim_operator_is_done(const struct hr_sim *sim); /* no step is left, and no file is wrong */

/* These also work without an operator. */
bool hr_sim_had_small_pools(const struct hr_sim *sim, const struct hr_bounds_query *query);
bool hr_sim_region_runs(const struct hr_sim *sim, uint32_t region);
uint32_t hr_sim_serving_region(const struct hr_sim *sim, uint32_t region); /* where its clients' requests go */
bool hr_sim_is_restoring(const struct hr_sim *sim, uint32_t region);       /* from its backup until that is merged */
bool hr_sim_had_wrong_file(const struct hr_sim *sim, const struct hr_bounds_query *query); /* for a limit of it */
bool hr_sim_operator_disturbs(const struct hr_sim *sim, uint32_t region); /* a node is stopped, or not ready yet */

#endif
