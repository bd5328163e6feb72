limits: limits.yaml
tests:
  - name: a lone tenant borrows until the backend is half empty, and then gets all that it refills
    steps:
      - {attributes: &a {tenant: a}, times: 100, expect: {allowed: 50}}
      - {attributes: *a, expect: {decided_by: tenant, retry_after_ms: 10, limits: {backend: {remaining: 50}}}}
      - {at: 500ms, attributes: *a, times: 100, expect: {allowed: 50}}
      - {at: 1s, attributes: *a, times: 100, expect: {allowed: 50}}

  - name: the other half is kept for tenants within their rate
    steps:
      - {attributes: *a, times: 1000, expect: {allowed: 50}}
      - {attributes: {tenant: b}, times: 1000, expect: {allowed: 25}}
      - {attributes: {tenant: quiet}, times: 20, expect: {allowed: 20}}

  - name: a loan is no debt
    steps:
      - {attributes: *a, times: 1000, expect: {allowed: 50}}
      - {at: 1s, attributes: *a, expect: {allowed: true, limits: {tenant: {remaining: 24}}}}

  - name: the backend is a hard cap
    steps:
      - {attributes: *a, times: 50, expect: {allowed: 50}}
      - {attributes: {tenant: b}, times: 25, expect: {allowed: 25}}
      - {attributes: {tenant: c}, times: 25, expect: {allowed: 25}}
      - {attributes: {tenant: d}, expect: {allowed: false, decided_by: backend, retry_after_ms: 10}}
