# Listeners and connections, on libuv.
headroom_layer(node_net
  FOLDERS .
  USES hr_node_config hr_gossip_drivers llhttp ssl crypto uv)
