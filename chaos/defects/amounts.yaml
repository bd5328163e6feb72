# Limits whose keys bring their own amounts. A request touches counters of several owners, so the amounts cross the wire.
limits:
  - {name: requests, key: api_key, rate: 10/s, burst: 20, amount: {from: rps, max: 25}}
  - {name: weekly, key: tenant, quota: 400/week, durability: reserved, amount: {from: calls}}
  - {name: window, key: user, algorithm: sliding_window, rate: 60 per 10s, amount: {from: per_window}}
  - {name: jobs, key: tenant, when: {route: jobs.run}, slots: 4, ttl: 10s, amount: {from: jobs}}
  - {name: everywhere, key: org, when: {route: global}, rate: 600/m, scope: global, cap: loose, amount: {from: rpm}}
