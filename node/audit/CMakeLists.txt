# The decision log: its entries, its files, and searches in them.
headroom_layer(node_audit
  FOLDERS .
  USES hr_node_config jansson uv)
