# Small limits on the default on_unavailable, with a short and a long period.
limits:
  - {name: hourly, key: [user], rate: 5/h}
  - {name: yearly, key: [user], quota: 10/year}
