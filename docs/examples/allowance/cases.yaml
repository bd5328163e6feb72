limits: limits.yaml
tests:
  - name: a request may span the allowance and the credits, and a top-up ends the warning
    steps:
      - {op: overrides.set, limit: paid, attributes: {org: acme}, amount: 1500}
      - {attributes: {org: acme}, cost: 900, expect: {warning: false}}
      - {attributes: {org: acme}, cost: 499, expect: {allowed: true, warning: false}}
      - {attributes: {org: acme}, expect: {warning: true, warning_percent: 93, limits: {paid: {remaining: 100}}}}
      - {attributes: {org: acme}, cost: 100, expect: {allowed: true, warning_percent: 100}}
      - {attributes: {org: acme}, expect: {allowed: false, decided_by: paid}}
      - {op: overrides.set, limit: paid, attributes: {org: acme}, amount: 1700}
      - {attributes: {org: acme}, expect: {allowed: true, warning: false, limits: {paid: {remaining: 199}}}}

  - name: until the month is closed, its spent credits can be spent again
    steps:
      - {at: "2024-01-20T09:00:00Z", op: overrides.set, limit: paid, attributes: {org: acme}, amount: 1500}
      - {attributes: {org: acme}, cost: 1300}
      - {at: "2024-02-01T00:00:00Z", attributes: {org: acme}, cost: 1400, expect: {allowed: true}}
      - {op: overrides.set, limit: paid, attributes: {org: acme}, amount: 1200}
      - {op: usage, attributes: {org: acme}, expect: {limits: {paid: {used: 1400, limit: 1200, previous: 1300}}}}
      - {attributes: {org: acme}, expect: {allowed: false}}

  - name: a request without an org is refused
    steps:
      - {attributes: {api_key: unknown}, expect: {allowed: false, decided_by: needs-org}}
      - {attributes: {org: ""}, expect: {allowed: false}}
