headroom_layer(limiter PURE
  FOLDERS . algorithm calendar persist policy share table
  USES hr_base)
