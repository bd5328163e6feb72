/* Live API: the methods signals.set, lists.add and lists.remove. Threading: see control.h. */
#ifndef HR_NODE_ADMIN_LISTS_LIVE_API_H
#define HR_NODE_ADMIN_LISTS_LIVE_API_H

#include "node/admin/control.h"

void hr_live_api_set_signal(struct hr_control *control, const struct hr_params *params, uint64_t msgid,
                            struct hr_now now, struct hr_packer *out);

/* For either list method. Answers when the change is in this node's store. */
void hr_live_api_change_list(struct hr_control *control, const struct hr_call *call, const struct hr_params *params,
                             struct hr_now now, struct hr_packer *out);

#endif
