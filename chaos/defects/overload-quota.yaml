# A quota by itself. Beside a tighter rate, as in overload.yaml, customers never spend it.
limits:
  - {name: yearly, key: [user], quota: 10/year}
