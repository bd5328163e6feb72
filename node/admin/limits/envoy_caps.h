/* Keeps the strict caps of envoy.config in the catalog (node/door/envoy/config/strict_caps.h). Threading: see
 * control.h. */
#ifndef HR_NODE_ADMIN_LIMITS_ENVOY_CAPS_H
#define HR_NODE_ADMIN_LIMITS_ENVOY_CAPS_H

#include "node/admin/control.h"

/* At start, when the doors are loaded and there are no cores yet. */
HR_MUST bool hr_envoy_caps_start(struct hr_control *control, struct hr_problem *ret_problem);

/* Before the folder that `fresh` has loaded is put in force. False: nothing has changed, and it must not be. */
HR_MUST bool hr_envoy_caps_reload(struct hr_control *control, const struct hr_doors *fresh,
                                  struct hr_problem *ret_problem);

#endif
