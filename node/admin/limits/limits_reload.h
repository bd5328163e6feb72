/* Switches to a limits file that was read again (reload_uv.h). Threading: see control.h. */
#ifndef HR_NODE_ADMIN_LIMITS_LIMITS_RELOAD_H
#define HR_NODE_ADMIN_LIMITS_LIMITS_RELOAD_H

#include "node/admin/control.h"

/* Takes ownership of the file. If it is NULL, `problem` says why. The outcome goes to the log and the status. */
void hr_limits_reload(struct hr_control *control, struct hr_limits_file *file, const struct hr_problem *problem,
                      struct hr_now now);

#endif
