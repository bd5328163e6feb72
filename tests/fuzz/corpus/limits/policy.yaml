attributes:
  ip:      {type: ip, v6_prefix: 64}
  email:   {fold_case: true, trim: true}

lists:
  partners: {values: [k7, k9]}
  tor:      [10.0.0.0/8, "2001:db8::1"]

signals:
  payments: {when: {route: "payments.*"}, errors: [5xx, timeout], above: 50%, min_requests: 20, window: 10s, cool_down: 30s}
  cpu:      {gauge: true, ttl: 30s}

rules:
  - {name: partners,  when: {api_key: {in: partners}}, action: allow}
  - {name: no-tor,    when: {ip: {in: tor}}, action: deny}
  - {name: read-only, when: {signal.payments: open, method: [POST, PUT]}, action: deny}
  - {name: critical,  when: {route: "payments.*"}, action: require_limit}

limits:
  - name: requests
    key: [api_key]
    rate: 10/s
    cost:
      - {when: {route: "reports.*"}, cost: 10}
      - {when: {route: batch}, cost: {from: items, max: 8}}
      - {when: {route: graphql}, cost: {from: [fields, depth], default: 1}}
    overrides:
      - {when: {signal.cpu: {above: 80}}, scale: 50%}
      - {when: {plan: pro}, rate: 100/s, burst: 200}
    warn_at: 80%
    jitter: 20%
    canary: 10%
    penalty:
      within: 10m
      on_status: [401, 403]
      steps:
        - {after: 5,  do: reduce, to: 50%, for: 5m}
        - {after: 10, do: challenge, for: 10m}
        - {after: 20, do: block, for: 1h}
  - {name: tokens,  key: [org], algorithm: quota, quota: 1M/month, cost: {from: tokens}, anchor_day: {from: billing_day}}
  - {name: sockets, key: [user], algorithm: concurrency, slots: 5, ttl: 30s, cost: 1, max_hold: 2h}
  - {name: retries, key: [service], algorithm: retry_budget, retry_when: {retry: "1"}, ratio: 10%, min_retries: 3, window: 10s}
  - {name: strict-count, key: [ip], algorithm: fixed_window, rate: 100/h, count_denied: true}
