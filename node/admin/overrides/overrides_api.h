/* Overrides API: the methods overrides.set, .set_many, .get, .delete and .list. Threading: see control.h. */
#ifndef HR_NODE_ADMIN_OVERRIDES_OVERRIDES_API_H
#define HR_NODE_ADMIN_OVERRIDES_OVERRIDES_API_H

#include "node/admin/control.h"

/* Packs nothing for any other method. A change is answered when it is in this node's store. */
void hr_overrides_api(struct hr_control *control, const struct hr_call *call, const struct hr_params *params,
                      struct hr_now now, struct hr_packer *out);

/* The overrides that have not ended. */
uint32_t hr_overrides_count(struct hr_control *control, struct hr_now now);

#endif
