# Counters that are hot for most of a run: a bucket for all, which only a burst of requests exhausts; a quota for each
# tenant, which the largest uses up; and two windows.
limits:
  - {name: key, key: [api_key], algorithm: token_bucket, rate: 1000/s, burst: 2000}
  - {name: tenant, key: [tenant], algorithm: quota, quota: 25k/day}
  - {name: fixed, when: {route: a}, algorithm: fixed_window, rate: 5000 per 5s}
  - {name: sliding, when: {route: b}, algorithm: sliding_window, rate: 9000 per 5s}
  - {name: all, algorithm: token_bucket, rate: 3000/s, burst: 3000}
