# 20 million tokens in five hours, counted from a user's first request.
limits:
  - name: session
    key: [user]
    algorithm: fixed_window
    rate: 20M per 5h
    starts: first_use
    cost: {from: tokens}
