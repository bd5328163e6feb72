# What was in force before limits.yaml, for headroom replay --against.
limits:
  - {name: per-address, key: ip, when: {path: /login}, rate: 20/minute}
