/* Loose caps for operators: their part of `status` and of the metrics.
 *
 * Thread: the control plane's, while all workers stand still. */
#ifndef HR_NODE_ADMIN_STATUS_LOOSE_STATUS_H
#define HR_NODE_ADMIN_STATUS_LOOSE_STATUS_H

#include "node/core/core.h"
#include "node/metrics/metrics_text.h"

/* A map, or nil while no usage is exchanged. */
void hr_pack_loose_status(const struct hr_core *core, struct hr_packer *out);

struct hr_metrics_loose hr_loose_metrics(const struct hr_core *core);

#endif
