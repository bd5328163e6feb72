# Counters that are hot for most of a run, and reach their limits: a bucket for all, which bursts of requests exhaust; a
# quota for each tenant, which the largest use up; and a window.
limits:
  - {name: key, key: [api_key], algorithm: token_bucket, rate: 300/s, burst: 600}
  - {name: tenant, key: [tenant], algorithm: quota, quota: 15k/day}
  - {name: window, when: {route: a}, algorithm: fixed_window, rate: 3000 per 5s}
  - {name: all, algorithm: token_bucket, rate: 1500/s, burst: 3000}
