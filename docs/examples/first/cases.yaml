limits: limits.yaml
tests:
  - name: each key has five requests
    steps:
      - {attributes: {api_key: k1}, times: 6, expect: {allowed: 5, denied: 1}}
      - {attributes: {api_key: k2}, expect: {allowed: true}}
