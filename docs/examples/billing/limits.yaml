limits:
  # The tokens that a plan includes. In shadow it denies nobody, and what exceeds it goes on the bill.
  - name: tokens
    key: [customer]
    quota: 1000/month
    time_zone: Europe/Berlin
    mode: shadow
    keep_previous: true
    scope: global
    cap: loose
    overrides:
      - {when: {plan: pro}, quota: 5000/month}

  # A hard limit, in each customer's own billing month, over all regions.
  - name: exports
    key: [customer]
    when: {route: export}
    quota: 10/month
    anchor_day: {from: billing_day}
    cost: 1
    keep_previous: true
    scope: global
    cap: loose
