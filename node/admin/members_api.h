/* Members API: members, members.forget and regions.remove. Threading: see control.h. */
#ifndef HR_NODE_ADMIN_MEMBERS_API_H
#define HR_NODE_ADMIN_MEMBERS_API_H

#include "node/admin/control.h"

/* The view for control->cluster, of a node that is not alone. */
struct hr_cluster_view hr_members_api_view(struct hr_control *control);

void hr_members_api_list(struct hr_control *control, const struct hr_params *params, uint64_t msgid,
                         struct hr_packer *out);
void hr_members_api_remove_region(struct hr_control *control, const struct hr_params *params, uint64_t msgid,
                                  struct hr_now now, struct hr_packer *out);
void hr_members_api_forget(struct hr_control *control, const struct hr_params *params, uint64_t msgid,
                           struct hr_packer *out);

#endif
