# No admission may be forgotten, and the fallback admits nothing.
limits:
  - {name: calls, key: [tenant], quota: 1000/year, durability: reserved, on_unavailable: deny}
