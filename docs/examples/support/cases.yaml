limits: limits.yaml
tests:
  - name: a raised quota keeps what was spent, and ends with its ttl
    steps:
      - {attributes: {customer: acme}, times: 4, expect: {allowed: 3, denied: 1}}
      - {op: overrides.set, limit: monthly, attributes: {customer: acme}, amount: 5k, ttl: 7d}
      - {attributes: {customer: acme}, expect: {allowed: true, limits: {monthly: {limit: 5000, remaining: 4996}}}}
      - {attributes: {customer: other}, expect: {limits: {monthly: {limit: 3}}}}
      - {at: 167h, attributes: {customer: acme}, expect: {allowed: true}}
      - {at: 168h, attributes: {customer: acme}, expect: {allowed: false, limits: {monthly: {limit: 3, remaining: 0}}}}

  - name: an override goes before the plan until it is deleted
    steps:
      - {op: overrides.set, limit: monthly, attributes: {customer: acme}, amount: 200}
      - {attributes: {customer: acme, plan: pro}, expect: {limits: {monthly: {limit: 200, remaining: 199}}}}
      - {op: overrides.delete, limit: monthly, attributes: {customer: acme}, expect: {deleted: true}}
      - {attributes: {customer: acme, plan: pro}, expect: {limits: {monthly: {limit: 1000, remaining: 998}}}}
      - {op: overrides.delete, limit: monthly, attributes: {customer: acme}, expect: {deleted: false}}

  - name: a burst keeps its proportion to the rate
    steps:
      - {op: overrides.set, limit: per-second, attributes: {customer: acme}, amount: 30}
      - {attributes: {customer: acme, plan: pro}, times: 70, expect: {allowed: 60, denied: 10}}
      - {at: 1s, attributes: {customer: acme, plan: pro}, times: 70, expect: {allowed: 30, denied: 40}}

  - name: an amount of 0 denies everything
    steps:
      - {op: overrides.set, limit: per-second, attributes: {customer: acme}, amount: 0}
      - {attributes: {customer: acme}, expect: {allowed: false, decided_by: per-second}}
