limits: limits.yaml
tests:
  - name: a decision has the highest level that is reached
    steps:
      - {attributes: {org: acme}, cost: 799, expect: {allowed: true, warning: false}}
      - {attributes: {org: acme}, expect: {warning: true, warning_percent: 80}}
      - {attributes: {org: acme}, cost: 200, expect: {allowed: true, warning_percent: 100}}
      - {attributes: {org: acme}, expect: {allowed: false, warning: false}}
  - name: the next decision sees what a charge has added
    steps:
      - {op: charge, attributes: {org: acme}, cost: 900}
      - {attributes: {org: acme}, expect: {warning_percent: 80}}
