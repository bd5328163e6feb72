# The nodes of a region as one limiter, and the shares of global caps between regions.
headroom_layer(region PURE
  FOLDERS . commit fallback global/loose global/strict global/strict/keeper hot ownership routing transfer view
  USES hr_limiter hr_rpc hr_storage hr_gossip)
