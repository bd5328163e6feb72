# Limits with long periods, for the fallback's bound. A request touches one of them, so a degraded answer is known to
# be the fallback's. The small ones are soon spent; the large ones never are, so every unit can be accounted for.
# Weeks, because a run begins at the turn of a year, where a day or month may be spent twice.
limits:
  - {name: small, when: {route: small}, algorithm: quota, quota: 300/week, durability: reserved}
  - {name: daily, when: {route: daily}, algorithm: token_bucket, rate: 600/d}
  - {name: large, when: {route: large}, algorithm: quota, quota: 1M/week, durability: reserved}
  - {name: tenant, key: [tenant], when: {route: tenant}, algorithm: quota, quota: 100k/week}
