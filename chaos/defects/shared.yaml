# The usual plans: quotas of organizations, which keys share. The largest use theirs up.
limits:
  - {name: key, key: [api_key], algorithm: token_bucket, rate: 300/s, burst: 600}
  - name: plan
    key: [org]
    when: {route: [a, b]}
    quota: 8k/day
    cost: [{when: {route: a}, cost: 2}]
    overrides: [{when: {org: ["k1*", "k3*"]}, quota: 16k/day}]
  - {name: billed, key: [org], when: {org: "k2*", route: b}, quota: 1M/month, anchor_day: 15}
  - {name: plain, key: [tenant], quota: 10k/day}
  - {name: kept, key: [org], when: {route: a}, quota: 1M/day, keep_previous: true}
