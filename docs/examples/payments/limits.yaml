# A payments API. Report the status of each call to the bank; when it fails, the API is read-only.
signals:
  bank:
    when: {route: "payments.*", method: POST}
    errors: [5xx, timeout]
    above: 50%
    min_requests: 20
    window: 10s
    cool_down: 30s

rules:
  - {name: read-only, when: {signal.bank: open, method: POST}, action: deny}
  - {name: keyed-only, when: {route: "payments.*"}, action: require_limit}

limits:
  - name: per-key
    key: api_key
    rate: 100/s
    jitter: 25%
    overrides:
      - {when: {signal.bank: half_open, method: POST}, scale: 5%}

  - name: retries
    description: Retries may add a tenth to a merchant's traffic.
    key: api_key
    algorithm: retry_budget
    retry_when: {attempt: {above: 1}}
    ratio: 10%
    min_retries: 3
    window: 10s
