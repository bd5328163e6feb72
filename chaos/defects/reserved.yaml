# Three quotas in each check, mostly with different owners, that may never be exceeded. The busiest keys use them up.
limits:
  - {name: user, key: [user], quota: 200/year, durability: reserved, on_unavailable: deny}
  - {name: team, key: [team], quota: 1000/year, durability: reserved, on_unavailable: deny}
  - {name: org, key: [org], quota: 1M/year, durability: reserved, on_unavailable: deny}
