# Hot limits without a key that come first, so that a later counter is the anchor of an id; and the fields that a hot
# block decides besides the level.
limits:
  - {name: all, algorithm: token_bucket, rate: 3000/s, burst: 3000, warn_at: 50%, jitter: 10%}
  - {name: trial, algorithm: quota, quota: 100k/day, mode: shadow}
  - {name: key, key: [api_key], algorithm: token_bucket, rate: 1000/s, burst: 2000}
  - {name: tenant, key: [tenant], when: {route: a}, algorithm: quota, quota: 25k/day, warn_at: 80%}
