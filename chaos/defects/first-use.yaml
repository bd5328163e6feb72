# Windows from first use: some end many times in a run, and one outlasts it. `chat` asks two limits at once.
limits:
  - {name: short, key: user, when: {route: [search, chat]}, algorithm: fixed_window, starts: first_use, rate: 10 per 7s}
  - {name: tenant, key: tenant, when: {route: chat}, algorithm: fixed_window, starts: first_use, rate: 40 per 23s}
  - {name: session, key: user, when: {route: complete}, algorithm: fixed_window, starts: first_use, rate: 60 per 5h}
  - {name: stored, key: user, when: {route: export}, algorithm: fixed_window, starts: first_use, rate: 30 per 41s,
     durability: reserved}
