# The nodes of a region as one limiter, and the shares of global caps between regions.
headroom_layer(region PURE
  FOLDERS . global global/loose global/strict hot ownership routing
  USES hr_limiter hr_rpc hr_storage hr_gossip)
