# One worker's limiter, its requests and its log of changes, as a pure state machine.
headroom_layer(node_shard PURE
  FOLDERS .
  USES hr_node_metrics)
