# Loose caps whose counters are hot in each region.
limits:
  - {name: key, key: [api_key], algorithm: token_bucket, rate: 1000/s, burst: 2000, scope: global, cap: loose}
  - {name: tenant, key: [tenant], algorithm: quota, quota: 25k/day, scope: global, cap: loose}
  - {name: all, algorithm: token_bucket, rate: 5000/s, burst: 5000, scope: global, cap: loose}
