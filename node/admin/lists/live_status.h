/* Live status: the signals and the lists in `status`, and changes of signals in the log. Threading: see control.h. */
#ifndef HR_NODE_ADMIN_LISTS_LIVE_STATUS_H
#define HR_NODE_ADMIN_LISTS_LIVE_STATUS_H

#include "node/admin/control.h"

/* Each packs nil where the policy has none. */
void hr_pack_signals_status(struct hr_core *first, hr_ns now, struct hr_packer *out);
void hr_pack_lists_status(struct hr_core *first, const struct hr_policy *policy, struct hr_wall now,
                          struct hr_packer *out);

/* Logs each breaker whose state has changed, and each gauge that has come or gone stale. To be called in each turn of
 * the first worker; the others need not stand still. */
void hr_live_log_turn(struct hr_control *control, hr_ns now);

#endif
