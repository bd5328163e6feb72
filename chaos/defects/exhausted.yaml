# A bucket for all that is hot, and soon exhausted.
limits:
  - {name: key, key: [api_key], algorithm: token_bucket, rate: 5/s, burst: 20}
  - {name: all, algorithm: token_bucket, rate: 250/s, burst: 2000}
