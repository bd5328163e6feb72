# Windows that are hot, and exhausted in every period.
limits:
  - {name: fixed, when: {route: a}, algorithm: fixed_window, rate: 2000 per 5s}
  - {name: sliding, when: {route: b}, algorithm: sliding_window, rate: 2000 per 5s}
