# Start-up and shutdown of headroomd.
headroom_layer(node
  FOLDERS . listeners start store
  USES hr_node_admin)

headroom_program(headroomd SOURCES headroomd_main.c USES hr_node)
