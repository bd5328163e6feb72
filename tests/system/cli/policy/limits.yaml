attributes:
  ip: {type: ip, v6_prefix: 64}
lists:
  partners: {values: [k7]}
signals:
  payments: {when: {route: "payments.*"}, errors: [5xx, timeout], above: 50%, min_requests: 20, window: 10s, cool_down: 30s}
  cpu: {gauge: true, ttl: 30s}
rules:
  - {name: partners, when: {api_key: {in: partners}}, action: allow}
  - {name: read-only, when: {signal.payments: open, method: [POST, PUT]}, action: deny}
  - {name: critical, when: {route: "payments.*"}, action: require_limit}
limits:
  - {name: llm-requests, key: llm, rate: 60/m, cost: 1}
  - {name: llm-tokens, key: llm, rate: 10k/m, cost: {from: tokens}}
  - {name: llm-slots, key: llm, slots: 2, ttl: 30s, cost: 1}
  - name: weighted
    key: api_key
    rate: 100/s
    cost:
      - {when: {route: "reports.*"}, cost: 10}
      - {when: {route: batch}, cost: {from: items, max: 8}}
      - {when: {route: graphql}, cost: {from: [fields, depth], default: 1}}
    overrides:
      - {when: {signal.cpu: {above: 80}}, scale: 50%}
  - {name: daily, key: team, quota: 1000/day}
  - {name: window, key: user, algorithm: fixed_window, rate: 3/m}
  - {name: shared, when: {user: "*"}, quota: 100/day}
  - {name: per-ip, key: ip, quota: 2/day}
  - {name: office, when: {ip: {cidr: 192.0.2.0/24}}, quota: 100/day}
  - name: monthly
    key: org
    quota: 100/month
    anchor_day: {from: billing_day}
    overrides: [{when: {plan: pro}, quota: 1000/month}]
  - name: ladder
    key: client
    quota: 10/day
    warn_at: 80%
    penalty:
      within: 10m
      on_status: [401, 403]
      steps:
        - {after: 5, do: reduce, to: 50%, for: 5m}
        - {after: 10, do: challenge, for: 10m}
        - {after: 20, do: block, for: 1h}
  - {name: retries, key: service, algorithm: retry_budget, retry_when: {retry: "1"}, ratio: 10%, min_retries: 3, window: 10s}
  - {name: sockets, key: socket, slots: 5, ttl: 1h, max_hold: 2h}
  - {name: nobody, key: trial, quota: 1/day, canary: 0%}
  - {name: strict-count, key: knocker, algorithm: sliding_log, rate: 2/m, count_denied: true}
  - {name: typed, key: userId, rate: 100 per minute}
