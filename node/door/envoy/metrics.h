/* Metrics of the config folder's limits, in Prometheus' text format. Labels come from the files, never from requests.
 * Thread: any. Memory: the caller's. */
#ifndef HR_NODE_DOOR_ENVOY_METRICS_H
#define HR_NODE_DOOR_ENVOY_METRICS_H

#include "node/door/envoy/tree.h"
#include "rpc/msgpack/pack_msgpack.h"

/* Appends the series of each limit that has had hits since the tree was loaded. */
void hr_envoy_metrics(const struct hr_envoy_tree *tree, struct hr_packer *out);

#endif
