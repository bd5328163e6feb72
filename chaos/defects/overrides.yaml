# The simulator sets and deletes run-time overrides of the limit chaos-override (chaos/sim/judges/sim_overrides.c).
limits:
  - {name: chaos-override, key: chaos_key, quota: 1000/month, scope: global, cap: loose}
  - {name: key-rps, key: api_key, rate: 5/s, burst: 20}
