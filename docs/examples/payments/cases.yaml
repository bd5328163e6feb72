limits: limits.yaml
tests:
  - name: a payment without an API key is denied, and other routes are not
    steps:
      - {attributes: {route: payments.create, method: POST}, expect: {decided_by: keyed-only, reason: rule}}
      - {attributes: {route: payments.create, method: POST, api_key: k1}, expect: {allowed: true}}
      - {attributes: {route: docs, method: GET}, expect: {allowed: true}}

  - name: writes stop while the bank fails, and resume when it has recovered
    steps:
      - {op: report, attributes: &write {route: payments.create, method: POST, api_key: k1}, status: 200, times: 9}
      - {op: report, attributes: *write, status: 503, times: 10}
      - {attributes: *write, expect: {allowed: true}}                 # 19 reports are too few
      - {op: report, attributes: *write, status: timeout}
      - {attributes: *write, expect: {decided_by: read-only}}
      - {attributes: {route: payments.list, method: GET, api_key: k1}, expect: {allowed: true}}
      - {at: 30s, attributes: *write, times: 10, expect: {allowed: 5}}  # a few try again
      - {op: report, attributes: *write, status: 201}
      - {at: 32s, attributes: *write, times: 100, expect: {allowed: 100}}

  - name: a failed trial opens the breaker again
    steps:
      - {op: report, attributes: &post {route: payments.create, method: POST, api_key: k1}, status: 502, times: 20}
      - {at: 30s, op: report, attributes: *post, status: 502}
      - {at: 59s, attributes: *post, expect: {decided_by: read-only}}
      - {at: 60s, attributes: *post, expect: {allowed: true}}

  - name: 50 first tries allow 8 retries
    steps:
      - {attributes: {api_key: k1, attempt: 1}, times: 50, expect: {allowed: 50}}
      - {attributes: {api_key: k1, attempt: 2}, times: 20, expect: {allowed: 8}}
      - {attributes: {api_key: k1, attempt: 1}, expect: {allowed: true}}
