# SaaS plans. The application sends the customer's plan and billing day with each check.
lists:
  internal: {values: [status-page]}
  suspended: {values: []}                 # headroom lists add suspended ORG

signals:
  cpu: {gauge: true, ttl: 30s}            # headroom signals set cpu 85

rules:
  - {name: internal, when: {org: {in: internal}}, action: allow}
  - {name: suspended, when: {org: {in: suspended}}, action: deny}

limits:
  - name: requests
    description: Bursts per customer. Free customers give way when the service is busy.
    key: org
    rate: 10/s
    burst: 20
    cost:
      - {when: {route: "reports.*"}, cost: 10}
      - {when: {route: batch}, cost: {from: items, max: 20}}
    overrides:
      - {when: {org: bigco}, rate: 1000/s, burst: 2000}
      - {when: {plan: pro}, rate: 100/s, burst: 200}
      - {when: {signal.cpu: {above: 80}}, scale: 50%}

  - name: monthly
    description: Calls per billing month. A change of plan keeps what was spent.
    key: org
    quota: 1000/month
    scope: global
    cap: loose
    on_partition: observed
    anchor_day: {from: billing_day}
    warn_at: 80%
    overrides:
      - {when: {org: bigco}, quota: 10M/month}
      - {when: {plan: pro}, quota: 100k/month}
