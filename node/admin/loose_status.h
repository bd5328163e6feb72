/* Loose caps for operators: their part of `status` and of the metrics, and whether the cluster supports them.
 *
 * Thread: the control plane's, while all workers stand still. */
#ifndef HR_NODE_ADMIN_LOOSE_STATUS_H
#define HR_NODE_ADMIN_LOOSE_STATUS_H

#include "node/core/core.h"
#include "node/shard/metrics_text.h"
#include "node/text/problem.h"

/* A map, or nil while no usage is exchanged. */
void hr_pack_loose_status(const struct hr_core *core, struct hr_packer *out);

struct hr_metrics_loose hr_loose_metrics(const struct hr_core *core);

/* False, with the problem's text filled in: one of the limits is loose, and some member is too old for that. */
bool hr_loose_is_supported(const struct hr_core *core, const struct hr_limit *limits, uint32_t count,
                           struct hr_problem *ret_problem);

#endif
