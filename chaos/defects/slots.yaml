# So few slots that the lightest load takes them all. The built-in limits need about 1,000 requests a second for that.
limits:
  - {name: jobs, key: [tenant], slots: 3, ttl: 10s}
