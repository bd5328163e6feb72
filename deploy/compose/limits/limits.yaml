limits:
  - {name: per-key, key: [api_key], algorithm: token_bucket, rate: 5/m}
