limits: limits.yaml
tests:
  - name: the window ends five hours after the first request
    steps:
      - {at: 20m, attributes: {user: ann, tokens: 15000000}, expect: {allowed: true}}
      - {at: 300m, attributes: &more {user: ann, tokens: 6000000}, expect: {allowed: false, retry_after_ms: 1200000}}
      - {at: 320m, attributes: *more, expect: {allowed: true, limits: {session: {remaining: 14000000}}}}

  - name: a peek or a denied request opens no window
    steps:
      - {attributes: &small {user: ann, tokens: 1000}, peek: true, expect: {allowed: true}}
      - {attributes: {user: ann, tokens: 30000000}, expect: {allowed: false}}
      - {at: 1h, attributes: *small, expect: {limits: {session: {reset_after_ms: 18000000}}}}

  - name: a late refund stays out of the next window
    steps:
      - {attributes: &call {user: ann, tokens: 1000}, expect: {allowed: true}}
      - {at: 301m, attributes: *call, expect: {allowed: true}}
      - {op: refund, attributes: *call, cost: 1, age_ms: 18060000, expect: {refunded: false}}
