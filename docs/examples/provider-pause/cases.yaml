limits: limits.yaml
tests:
  - name: one 429 pauses every worker for as long as the provider asks
    steps:
      - {attributes: {provider: mail, worker: w1}, expect: {allowed: true}}
      - {op: lists.add, name: paused, values: [mail], ttl: 30s}
      - {attributes: &other {provider: mail, worker: w2}, expect: {decided_by: provider-paused, retry_after_ms: -1}}
      - {attributes: {provider: sms, worker: w2}, expect: {allowed: true}}
      - {at: 29s, attributes: *other, expect: {allowed: false}}
      - {at: 30s, attributes: *other, expect: {allowed: true}}

  - name: the pauses of two workers do not add up
    steps:
      - {op: lists.add, name: paused, values: [mail], ttl: 30s}
      - {op: lists.add, name: paused, values: [mail], ttl: 30s}
      - {at: 30s, attributes: *other, expect: {allowed: true}}

  - name: the last pause holds
    steps:
      - {op: lists.add, name: paused, values: [mail], ttl: 30s}
      - {op: lists.add, name: paused, values: [mail], ttl: 5s}
      - {at: 5s, attributes: *other, expect: {allowed: true}}
