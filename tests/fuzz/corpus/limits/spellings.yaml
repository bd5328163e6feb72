limits:
  - {name: per_user, description: typed, key: userId, algorithm: Token-Bucket, rate: 5 per 15 minutes}
  - {name: none, rate: 0/s, overrides: [{when: {n: {at_least: 1k, below: 2000.5}}, rate: 0.5/s}]}
  - {name: q, quota: 1/month, anchor_day: {from: day, default: 31}, overrides: [{when: {p: [a, "b*"]}, scale: 0%}]}
