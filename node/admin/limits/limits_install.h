/* Checks a set that the catalog has prepared, and installs it in all workers. Threading: see control.h.
 *
 * A function that returns false has changed nothing, and sets ret_problem->what. */
#ifndef HR_NODE_ADMIN_LIMITS_LIMITS_INSTALL_H
#define HR_NODE_ADMIN_LIMITS_LIMITS_INSTALL_H

#include "node/admin/control.h"

/* True if the cluster can run the set, and it restarts no quota by accident. False for NULL, without a problem. */
HR_MUST bool hr_limits_are_acceptable(const struct hr_control *control, const struct hr_limit_set *set,
                                      struct hr_problem *ret_problem);

/* Loads the set into the workers and commits it in the catalog. */
HR_MUST bool hr_limits_install(struct hr_control *control, const struct hr_limit_set *set, struct hr_now now,
                               struct hr_problem *ret_problem);

/* Loads the current set again if the aliases of its strict caps have changed (cap_aliases.h). */
void hr_limits_refresh_aliases(struct hr_control *control, struct hr_now now);

#endif
