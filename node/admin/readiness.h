/* Readiness: the answer to /readyz. Threading: see control.h. */
#ifndef HR_NODE_ADMIN_READINESS_H
#define HR_NODE_ADMIN_READINESS_H

#include "node/admin/control.h"

/* A node of a region that has no part in it says so for no longer. */
#define HR_UNREADY_NS_MAX (10 * HR_NS_PER_S)

/* Does it take requests? Just started it knows nobody to ask, and the others would miss it less than one more that
 * stops: so it first waits until it has its part of the region's counters. But not for long: there may be no majority
 * that could give it one, and then the limits' on_unavailable decides. */
bool hr_is_ready(struct hr_control *control);

#endif
