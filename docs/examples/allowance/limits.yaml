# 1,000 a month, and then credits. ledger.py sets each buyer's amount to the allowance plus the credits.
rules:
  - {name: needs-org, action: require_limit}  # or a request without an org would pass uncounted
limits:
  - name: paid
    key: [org]
    quota: 1000/month
    keep_previous: true
    warn_left: [100, 0]
    scope: global
    cap: loose
    on_partition: observed
