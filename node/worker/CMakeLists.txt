# The threads that each drive one core.
headroom_layer(node_worker
  FOLDERS .
  USES hr_node_audit hr_node_door hr_storage_drivers hr_gossip_drivers)
