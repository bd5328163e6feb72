# What a worker measures about its decisions, and Prometheus' text format.
headroom_layer(node_metrics PURE
  FOLDERS .
  USES hr_region)
