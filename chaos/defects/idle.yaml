# A call costs more than a region's share, so the first is denied and borrows. Most customers make no second one.
limits:
  - {name: exports, key: [customer], quota: 1000/year, scope: global, cost: 800}
