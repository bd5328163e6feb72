# 1,000 a month, and then credits. ledger.py sets each buyer's amount to the allowance plus the credits.
rules:  # without them, a request that has no org would pass uncounted
  - {name: needs-org, when: {org: {not: "*"}}, action: deny}
  - {name: empty-org, when: {org: ""}, action: deny}
limits:
  - name: paid
    key: [org]
    quota: 1000/month
    keep_previous: true
    warn_left: [100, 0]
    scope: global
    cap: loose
    on_partition: observed
