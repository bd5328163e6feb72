limits:
  - {name: per-key, key: [api_key], shard_by: org, rate: 5/s, burst: 20}
  - {name: per-org, key: [org], shard_by: org, quota: 2k/hour}
  - {name: per-route, key: [org, route], shard_by: {attribute: org, with: jobs}, algorithm: fixed_window, rate: 90/m}
  - {name: jobs, key: [org], shard_by: {attribute: org, with: jobs}, when: {route: jobs.run}, slots: 20, ttl: 10s}
