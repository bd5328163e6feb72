# Count by outcome. The check charges, and the report of one of these statuses gives the cost back.
limits:
  - name: monthly
    description: Customers do not pay for our errors.
    key: org
    quota: 1000/month
    scope: global
    cap: loose
    on_partition: observed
    keep_previous: true
    refund_on: [5xx, timeout]

  - name: guesses
    description: Only failed logins count.
    key: user
    when: {path: /login}
    rate: 5 per 15m
    algorithm: sliding_log
    refund_on: 2xx
    penalty:
      on_status: 401
      steps:
        - {after: 20, do: challenge, for: 1h}
