/* Node problems: what `status` would list for a simulated node. The daemon's own checks find them, on the node's cores.
 * Those of the store's driver, connections, certificates and files never arise, since the simulator has none.
 *
 * Thread: one at a time. Memory: the heap, during the call. */
#ifndef HR_CHAOS_SIM_STATE_NODE_PROBLEMS_H
#define HR_CHAOS_SIM_STATE_NODE_PROBLEMS_H

#include "chaos/sim/state/node.h"
#include "node/admin/status/problems.h"

/* The node must be up. HR_E_MEMORY. */
HR_MUST enum hr_err hr_sim_node_problems(const struct hr_sim_node *node, struct hr_now now,
                                         struct hr_problems *ret_problems);

#endif
