limits: limits.yaml
tests:
  - name: only a top-up helps a spent balance, and a repeated one adds nothing
    steps:
      - {attributes: {customer: acme}, expect: {allowed: false, retry_after_ms: never}}
      - {attributes: {customer: acme, bought: 100}, cost: 25, times: 5, expect: {allowed: 4, denied: 1}}
      - at: 3650d
        attributes: {customer: acme, bought: 100}
        expect: {allowed: false, retry_after_ms: never, limits: {credits: {remaining: 0, reset_after_ms: never}}}
      - {op: overrides.set, limit: credits, attributes: {customer: acme}, amount: 150, times: 2}
      - {attributes: {customer: acme}, cost: 10, times: 6, expect: {allowed: 5, denied: 1}}

  - name: a debt stays until the next top-up
    steps:
      - {attributes: {customer: acme, bought: 100}, cost: 90}
      - {op: charge, attributes: {customer: acme, bought: 100}, cost: 40}
      - {at: 400d, attributes: {customer: acme, bought: 100}, cost: 0, expect: {allowed: false, retry_after_ms: never}}
      - {op: usage, attributes: {customer: acme, bought: 100}, expect: {limits: {credits: {used: 130, limit: 100}}}}
      - {attributes: {customer: acme, bought: 200}, expect: {limits: {credits: {remaining: 69}}}}

  - name: credits expire when the total is lowered
    steps:
      - {attributes: {customer: acme, bought: 1500}, cost: 700}
      - {attributes: {customer: acme, bought: 1200}, cost: 100, times: 6, expect: {allowed: 5, denied: 1}}

  - name: each customer's week begins on its own day
    steps:
      - at: "2024-03-06T12:00:00Z" # a Wednesday
        attributes: {customer: acme, bought: 100, route: export, signed_up_on: Fri}
        times: 4
        expect: {allowed: 3, denied: 1}
      - {attributes: {customer: globex, bought: 100, route: export}, times: 3}
      - at: "2024-03-08T00:00:00Z"
        attributes: {customer: acme, bought: 100, route: export, signed_up_on: Fri}
        expect: {limits: {exports: {remaining: 2, reset_after_ms: 604800000}}}
      - {attributes: {customer: globex, bought: 100, route: export}, expect: {allowed: false, retry_after_ms: 172800000}}
