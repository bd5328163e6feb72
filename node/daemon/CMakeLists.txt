# Start-up and shutdown of headroomd.
headroom_layer(node
  FOLDERS . listeners start store
  USES hr_node_admin)
