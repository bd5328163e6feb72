limits:
- &a {name: a, key: &k [u], algorithm: gcra, rate: 1/s}
- {<<: [*a], name: b, key: *k}
