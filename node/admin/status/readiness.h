/* Readiness: the answer to /readyz. */
#ifndef HR_NODE_ADMIN_STATUS_READINESS_H
#define HR_NODE_ADMIN_STATUS_READINESS_H

#include "node/admin/control.h"

/* How long a node that knows its region waits to join it. */
#define HR_UNREADY_NS_MAX (10 * HR_NS_PER_S)

/* A node of a region is ready once it has joined (hr_ownership_has_joined), so that a rolling restart can go on. There
 * may be no majority to admit it, so it is also ready after HR_UNREADY_NS_MAX, and answers by on_unavailable; but never
 * while it is still discovering its peers. */
bool hr_is_ready(const struct hr_control *control); /* any thread */

/* In each turn of the first worker. */
void hr_readiness_turn(struct hr_control *control, struct hr_now now);

#endif
