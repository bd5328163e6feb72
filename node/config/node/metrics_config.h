/* The `metrics` section of a node file: which attributes become labels (docs/reference/metrics.md).
 * Thread: any. Memory: plain data, the caller's. */
#ifndef HR_NODE_CONFIG_NODE_METRICS_CONFIG_H
#define HR_NODE_CONFIG_NODE_METRICS_CONFIG_H

#include "node/config/node/config_values.h"
#include "node/metrics/label_counts.h"
#include "node/metrics/safe_attributes.h"

/* Reads into a struct hr_node_config, whose safe attributes must be read first. */
extern const struct hr_config_key hr_metrics_keys[];

#endif
