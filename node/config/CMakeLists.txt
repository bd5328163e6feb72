# The limits file and the node file.
headroom_layer(node_config
  FOLDERS doc limits node watch
  USES hr_node_text maxminddb yaml)
