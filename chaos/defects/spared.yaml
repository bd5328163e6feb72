# For the defect standby-spared: a counter that is asked often, never runs out, and forgets nothing by itself.
limits:
  - {name: ledger, key: [tenant], algorithm: token_bucket, rate: 1/h, burst: 1M, durability: reserved, on_unavailable: deny}
