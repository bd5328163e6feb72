/* Sim: a whole cluster in one thread, under virtual time, on the library that production links. Clients ask, faults
 * strike by a schedule, and every answer is held against the invariants. First comes a calm phase, then faults, then
 * all is healed and must be well again within a bound.
 *
 * A run is a function of its options: the same options give the same trace hash, on every machine.
 *
 * Its folders depend one way: plan/, state/, judges/, cluster/, probes/, faults/, and on top the run in sim.c
 * (docs/internals/simulator.md#layers).
 *
 * Thread: one at a time for each run. Memory: heap, and mappings for the nodes. */
#ifndef HR_CHAOS_SIM_SIM_H
#define HR_CHAOS_SIM_SIM_H

#include "base/err.h"
#include "chaos/sim/plan/options.h"
#include "chaos/sim/state/outcome.h"
#include "node/text/problem.h"

/* Runs to its end, or to its first violation where stops_early says so. False: it could not be run, *ret_problem says
 * why; else *ret_outcome is to be given to deinit. */
HR_MUST bool hr_sim_run(const struct hr_sim_options *options, const struct hr_schedule *schedule, bool stops_early,
                        struct hr_sim_outcome *ret_outcome, struct hr_problem *ret_problem);

void hr_sim_outcome_deinit(struct hr_sim_outcome *outcome);

#endif
