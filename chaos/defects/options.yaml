# First-use windows, lifetimes and anchored weeks, each with a less common option.
limits:
  - {name: a, key: user, when: {route: [a, ab]}, algorithm: fixed_window, starts: first_use, rate: 10 per 9s,
     count_denied: true}
  - {name: b, key: org, when: {route: [b, ab]}, algorithm: fixed_window, starts: first_use, rate: 15 per 13s,
     durability: memory, jitter: 20%}
  - {name: c, key: user, when: {route: c}, algorithm: fixed_window, starts: first_use, rate: 3 per 1s,
     amount: {from: n}}
  - {name: d, key: user, when: {route: [d, c]}, quota: 50/lifetime, jitter: 20%}
  - {name: e, key: user, when: {route: e}, quota: 30/week, anchor_day: thursday, time_zone: America/New_York}
  - {name: f, key: user, when: {route: f}, quota: 30/week, anchor_day: {from: day}}
  - {name: g, key: user, when: {route: g}, quota: 30/week, anchor_day: thursday, scope: global, cap: loose}
