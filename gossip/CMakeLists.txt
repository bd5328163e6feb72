find_package(Threads REQUIRED)

# Members of a cluster and how they hear of each other, pure: letters and time in, letters and the table of members out.
headroom_layer(gossip PURE
  FOLDERS message swim sync
  USES hr_storage)

# What carries the letters to other nodes.
headroom_layer(gossip_drivers
  FOLDERS transport
  USES hr_gossip nng mbedx509 mbedcrypto Threads::Threads)
