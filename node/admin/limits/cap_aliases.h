/* Cap aliases: finds the node's aliases (limiter/strict/cap_alias.h), stores them, and shares them with the cluster
 * through the replicated map. Threading: see control.h. */
#ifndef HR_NODE_ADMIN_LIMITS_CAP_ALIASES_H
#define HR_NODE_ADMIN_LIMITS_CAP_ALIASES_H

#include "node/admin/control.h"

/* At start, after the catalog is restored and before the cores load it. */
void hr_cap_aliases_restore(struct hr_control *control);

/* True if the members have changed since the last update. The workers need not be paused for this. */
bool hr_cap_aliases_are_due(const struct hr_control *control);

/* To be called before a set is loaded, when due, and when the replicated map has changed. True: the table changed, so
 * the set must be loaded. */
bool hr_cap_aliases_update(struct hr_control *control, const struct hr_limit_set *set);

#endif
