# Start-up and shutdown of headroomd.
headroom_layer(node
  FOLDERS .
  USES hr_node_admin)
