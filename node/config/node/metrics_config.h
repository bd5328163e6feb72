/* The `metrics` section of a node file: which attributes become labels (docs/reference/metrics.md).
 * Thread: any. Memory: plain data, the caller's. */
#ifndef HR_NODE_CONFIG_NODE_METRICS_CONFIG_H
#define HR_NODE_CONFIG_NODE_METRICS_CONFIG_H

#include "node/config/node/config_values.h"
#include "node/metrics/label_counts.h"
#include "node/metrics/safe_attributes.h"

/* False: the source's problem says why. `labels` is zero-filled before. */
HR_MUST bool hr_metrics_config_read(const struct hr_config_source *source, hr_doc_node section,
                                    const struct hr_safe_attributes *safe, struct hr_labels *labels);

#endif
