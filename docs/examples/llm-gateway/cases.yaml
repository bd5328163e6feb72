limits: limits.yaml
tests:
  - name: a call takes one request, its tokens and one slot
    steps:
      - attributes: {api_key: k1, org: acme, tokens: 500}
        expect: {limits: {requests: {remaining: 59}, tokens: {remaining: 9500}, streams: {remaining: 1}}}
      - attributes: {api_key: k1, org: acme, tool: images}
        expect: {limits: {requests: {remaining: 58}, tokens: {remaining: 7500}, streams: {remaining: 0}}}

  - name: a call that finds no slot takes no tokens
    steps:
      - {label: open, attributes: &call {api_key: k1, org: acme, tokens: 500}, times: 2, expect: {allowed: 2}}
      - {attributes: *call, expect: {decided_by: streams, limits: {tokens: {remaining: 9000}}}}
      - {release: open}
      - {attributes: *call, expect: {allowed: true, limits: {tokens: {remaining: 8500}}}}

  - name: a long answer leaves a debt, which has to drain first
    steps:
      - {attributes: {api_key: k1, org: acme, tokens: 500}, expect: {allowed: true}}
      - {op: charge, attributes: {api_key: k1, org: acme, tokens: 14500}, limits: [tokens, daily]}
      - {attributes: &empty {api_key: k1, org: acme, tokens: 0}, expect: {decided_by: tokens, retry_after_ms: 30000}}
      - {at: 30s, attributes: *empty, expect: {allowed: true, limits: {daily: {remaining: 85000}}}}

  - name: a failed call is refunded, but not into the next day
    start: 2024-05-01T23:59:00Z
    steps:
      - {attributes: &failed {org: acme, tokens: 4000}, times: 2, expect: {allowed: 2}}
      - {at: 10s, op: refund, attributes: *failed, cost: 1, age_ms: 10000, expect: {refunded: true}}
      - {attributes: {org: acme, tokens: 0}, expect: {limits: {daily: {remaining: 96000}}}}
      - {at: 70s, attributes: {org: acme, tokens: 95000}, expect: {allowed: true, warning: true}}
      - {op: refund, attributes: *failed, cost: 1, age_ms: 70000, expect: {refunded: false}}
      - {attributes: {org: acme, tokens: 0}, expect: {limits: {daily: {remaining: 5000}}}}
