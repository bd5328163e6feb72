limits:
  - {name: per-key, key: [api_key], rate: 100/h}
  - {name: words, key: [api_key], when: {path: /summaries}, rate: 1000/d}
  - {name: streams, key: [api_key], when: {path: "/live/*"}, slots: 1}
  - name: login
    key: [ip]
    when: {method: POST, path: /login}
    rate: 20/h
    penalty:
      within: 10m
      on_status: [401]
      steps: [{after: 3, do: block, for: 15m}]
