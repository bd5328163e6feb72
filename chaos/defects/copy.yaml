# Buckets that refill slowly, so that a failover shows what the copy lacks.
limits:
  - {name: key, key: [api_key], algorithm: token_bucket, rate: 10/m, burst: 3000}
