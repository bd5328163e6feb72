# To try these over three regions: headroom local --regions eu,us,ap --wan-delay 40ms --limits limits.yaml
limits:
  # A customer has all 100 in any region; what is spent in one is soon gone in the others.
  # In a network split, each side keeps the fraction that the customer was using there.
  - name: per-customer
    key: [customer]
    algorithm: token_bucket
    rate: 100/m
    scope: global
    cap: loose
    on_partition: observed

  # A paid quota: in a network split, rather admit too much than deny what was paid for.
  - name: monthly
    key: [customer]
    algorithm: quota
    quota: 1000/month
    scope: global
    cap: loose
    on_partition: whole

  # The payment provider allows 30 calls a second from all regions together, and never more.
  - name: payments
    when: {route: pay}
    algorithm: token_bucket
    rate: 30/s
    scope: global
    cap: strict
