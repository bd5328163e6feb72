limits: limits.yaml
tests:
  - name: of five calls at once, two go now, two wait, and one would have to wait too long
    steps:
      - {attributes: &call {provider: mail}, max_wait_ms: 250, expect: {action: allow, delay_ms: 0}}
      - {attributes: *call, max_wait_ms: 250, expect: {action: allow, delay_ms: 0}}
      - {attributes: *call, max_wait_ms: 250, expect: {action: delay, delay_ms: 100}}
      - {attributes: *call, max_wait_ms: 250, expect: {action: delay, delay_ms: 200}}
      - {attributes: *call, max_wait_ms: 250, expect: {action: deny, retry_after_ms: 50}}
      - {at: 50ms, attributes: *call, max_wait_ms: 250, expect: {action: delay, delay_ms: 250}}

  - name: calls that wait for their accounts do not reach the provider all at once
    steps:
      - {attributes: {account: a}, expect: {allowed: true}}
      - {attributes: {account: b}, expect: {allowed: true}}
      - {attributes: {account: c}, expect: {allowed: true}}
      - {attributes: {account: a, provider: mail}, max_wait_ms: 2000, expect: {delay_ms: 1000}}
      - {attributes: {account: b, provider: mail}, max_wait_ms: 2000, expect: {delay_ms: 1000}}
      - {attributes: {account: c, provider: mail}, max_wait_ms: 2000, expect: {delay_ms: 1100}}

  - name: an account that waits does not hold up the others
    steps:
      - {attributes: {account: a, provider: mail}, expect: {allowed: true}}
      - {attributes: {account: a, provider: mail}, max_wait_ms: 2000, expect: {delay_ms: 1000}}
      - {at: 200ms, attributes: {account: b, provider: mail}, expect: {action: allow}}
      - {attributes: {account: c, provider: mail}, max_wait_ms: 2000, expect: {action: allow}}

  - name: calls that wait and calls that do not share one burst
    steps:
      - {attributes: {account: a}, expect: {allowed: true}}
      - {attributes: {account: a, provider: mail}, max_wait_ms: 2000, expect: {delay_ms: 1000}}
      - {at: 1s, attributes: *call, times: 2, expect: {allowed: 1, denied: 1}}

  - name: without max_wait_ms nobody waits
    steps:
      - {attributes: *call, times: 5, expect: {allowed: 2, denied: 3}}
