/* The method `explain`, by the node's limits, lists and signals as they are now. Threading: see control.h. */
#ifndef HR_NODE_ADMIN_EXPLAIN_EXPLAIN_API_H
#define HR_NODE_ADMIN_EXPLAIN_EXPLAIN_API_H

#include "node/admin/control.h"

void hr_explain_api(struct hr_control *control, const struct hr_params *params, uint64_t msgid, struct hr_now now,
                    struct hr_packer *out);

#endif
