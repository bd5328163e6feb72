# It is spent from memory while a disk fails, and is never used up.
limits:
  - {name: calls, key: [tenant], quota: 1M/year}
