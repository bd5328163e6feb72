limits: limits.yaml
tests:
  - name: 1,300 of 1,000 shows as 1,300, and all through the next month
    steps:
      - {at: "2024-01-20T10:00:00Z", attributes: {customer: acme}, cost: 100, times: 13, expect: {allowed: 13}}
      - {op: usage, attributes: {customer: acme}, expect: {limits: {tokens: {used: 1300, limit: 1000, previous: 0}}}}
      - {op: usage, attributes: {customer: acme, plan: pro}, expect: {limits: {tokens: {used: 1300, limit: 5000}}}}
      - at: "2024-01-31T23:00:00Z" # midnight in Berlin
        op: usage
        attributes: {customer: acme}
        expect: {limits: {tokens: {used: 0, previous: 1300}}}
      - {attributes: {customer: acme}, cost: 20}
      - at: "2024-02-29T22:59:59Z"
        op: usage
        attributes: {customer: acme}
        expect: {limits: {tokens: {used: 20, previous: 1300, reset_after_ms: 1000}}}
      - {at: "2024-04-01T00:00:00Z", op: usage, attributes: {customer: acme}, expect: {limits: {tokens: {previous: 0}}}}

  - name: a limit that is named is read whatever its conditions, in the customer's own month
    steps:
      - {at: "2024-01-10T10:00:00Z", attributes: {customer: acme, route: export, billing_day: 15}, times: 12,
         expect: {allowed: 10, denied: 2}}
      - {op: usage, attributes: {customer: acme}, expect: {limits: {exports: untouched}}}
      - {op: usage, attributes: {customer: acme}, limits: [exports], expect: {limits: {exports: {used: 10}}}}
      - at: "2024-02-14T23:59:59Z"
        op: usage
        attributes: {customer: acme, billing_day: 15}
        limits: [exports]
        expect: {limits: {exports: {used: 0, previous: 10, reset_after_ms: 1000}}}
