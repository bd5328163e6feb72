# A loose bucket for each customer. Most stay well within it, but it refills so slowly that it remembers their region.
limits:
  - {name: rate, key: [customer], rate: 20/m, burst: 100, scope: global, cap: loose, on_partition: observed}
