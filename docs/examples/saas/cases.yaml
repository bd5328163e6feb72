limits: limits.yaml
tests:
  - name: each plan has its own burst
    steps:
      - {attributes: {org: small, plan: free}, times: 30, expect: {allowed: 20, denied: 10}}
      - {attributes: {org: acme, plan: pro}, times: 300, expect: {allowed: 200, denied: 100}}
      - {attributes: {org: bigco, plan: pro}, times: 300, expect: {allowed: 300}}

  - name: reports and batches weigh more, but count as one call of the month
    steps:
      - attributes: {org: small, route: reports.sales}
        expect: {limits: {requests: {remaining: 10}, monthly: {remaining: 999}}}
      - attributes: {org: small, route: batch, items: 7}
        expect: {limits: {requests: {remaining: 3}, monthly: {remaining: 998}}}

  - name: an upgrade in mid-month keeps what was spent
    start: 2024-01-20T09:00:00Z
    steps:
      - {op: charge, attributes: &free {org: acme, plan: free, billing_day: 15}, cost: 799, limits: [monthly]}
      - {attributes: *free, expect: {allowed: true, warning: true}}
      - {op: charge, attributes: *free, cost: 200, limits: [monthly]}
      - {attributes: *free, expect: {decided_by: monthly}}
      - attributes: {org: acme, plan: pro, billing_day: 15}
        expect: {allowed: true, warning: false, limits: {monthly: {limit: 100000, remaining: 98999}}}

  - name: the quota is new on the billing day
    start: 2024-01-20T09:00:00Z
    steps:
      - {op: charge, attributes: &org {org: acme, billing_day: 15}, cost: 1000, limits: [monthly]}
      - {at: 2024-02-14T23:59:59Z, attributes: *org, expect: {allowed: false, retry_after_ms: 1000}}
      - {at: 2024-02-15T00:00:00Z, attributes: *org, expect: {allowed: true}}

  - name: under load free customers get half, until the gauge is stale
    steps:
      - {op: signals.set, name: cpu, value: 92.5}
      - {attributes: {org: small, plan: free}, times: 30, expect: {allowed: 10}}
      - {attributes: {org: acme, plan: pro}, times: 200, expect: {allowed: 200}}
      - {at: 31s, attributes: {org: small, plan: free}, times: 30, expect: {allowed: 20}}

  - name: lists decide before any limit
    steps:
      - {attributes: {org: status-page}, times: 5000, expect: {denied: 0}}
      - {op: lists.add, name: suspended, values: [acme]}
      - {attributes: {org: acme}, expect: {allowed: false, decided_by: suspended, reason: rule}}
      - {op: lists.remove, name: suspended, values: [acme]}
      - {attributes: {org: acme}, expect: {allowed: true, limits: {monthly: {remaining: 999}}}}
