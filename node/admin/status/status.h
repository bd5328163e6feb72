/* Status: the responses to status and hot_keys. Threading: see control.h. */
#ifndef HR_NODE_ADMIN_STATUS_STATUS_H
#define HR_NODE_ADMIN_STATUS_STATUS_H

#include "node/admin/control.h"

void hr_status_pack(struct hr_control *control, uint64_t msgid, struct hr_now now, struct hr_packer *out);
void hr_status_pack_hot_keys(struct hr_control *control, uint64_t msgid, struct hr_packer *out);

#endif
