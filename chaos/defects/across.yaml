# What crosses regions: loose quotas of each kind, a loose rate, a strict quota and run-time overrides.
limits:
  - {name: month, key: customer, when: {plan: a}, quota: 100/month, scope: global, cap: loose}
  - {name: day, key: customer, when: {plan: b}, quota: 100/day, keep_previous: true, durability: periodic, scope: global, cap: loose}
  - {name: seen, key: customer, when: {plan: c}, quota: 100/month, on_partition: observed, scope: global, cap: loose}
  - {name: rate, key: customer, when: {plan: d}, rate: 1/s, burst: 20, scope: global, cap: loose}
  - {name: strict, key: customer, when: {plan: e}, quota: 100/month, scope: global}
  - {name: regional, key: customer, when: {plan: f}, quota: 30/day, keep_previous: true}
  - {name: chaos-override, key: chaos_key, quota: 1000/month, scope: global, cap: loose}
