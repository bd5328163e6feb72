# A loose cap of each algorithm, small enough for the mixed workload to exhaust it.
limits:
  - {name: bucket, when: {plan: a}, algorithm: token_bucket, rate: 2/s, burst: 30, key: customer, scope: global, cap: loose}
  - {name: gcra, when: {plan: b}, algorithm: gcra, rate: 40/m, key: customer, scope: global, cap: loose}
  - {name: leaky, when: {plan: c}, algorithm: leaky_bucket, rate: 1/s, burst: 20, key: customer, scope: global, cap: loose}
  - {name: fixed, when: {plan: d}, algorithm: fixed_window, rate: 40/m, key: customer, scope: global, cap: loose}
  - {name: sliding, when: {plan: e}, algorithm: sliding_window, rate: 40/m, key: customer, scope: global, cap: loose}
  - {name: log, when: {plan: f}, algorithm: sliding_log, rate: 20 per 20s, key: customer, scope: global, cap: loose}
  - {name: slots, when: {plan: g}, slots: 12, ttl: 10s, key: customer, scope: global, cap: loose}
  - {name: day, when: {plan: h}, quota: 60/day, keep_previous: true, key: customer, scope: global, cap: loose}
