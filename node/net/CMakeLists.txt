# Listeners, connections and TLS, on libuv.
headroom_layer(node_net
  FOLDERS .
  USES hr_node_config hr_gossip_drivers ssl crypto uv)
