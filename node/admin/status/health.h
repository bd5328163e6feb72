/* Health: what is wrong with a node or its cluster, and what to do about it, for `problems` in status. Each problem is
 * a state that holds now, and goes away with its cause.
 *
 * Thread: any, while all workers are paused. */
#ifndef HR_NODE_ADMIN_STATUS_HEALTH_H
#define HR_NODE_ADMIN_STATUS_HEALTH_H

#include "node/admin/control.h"

/* An array of {kind, what, advice}, the gravest first; empty if the node is healthy. */
void hr_pack_problems(const struct hr_control *control, struct hr_now now, struct hr_packer *out);

#endif
