/* Bootstrap: keeps a node from forming a new region before cluster.bootstrap_expect of its nodes have met. Without
 * that, nodes that DNS shows to each other late would each decide alone. A node that has stored its region's partition
 * map, or is sent one, does not wait.
 *
 * Thread: the first worker's. Memory: the struct, zero-filled at first. */
#ifndef HR_NODE_DAEMON_START_BOOTSTRAP_H
#define HR_NODE_DAEMON_START_BOOTSTRAP_H

#include "node/admin/control.h"

struct hr_bootstrap {
    hr_ns logged_at; /* as uptime */
};

/* In each turn of a node that has peers. */
void hr_bootstrap_turn(struct hr_bootstrap *bootstrap, const struct hr_control *control, hr_ns now);

#endif
