attributes:
  order: {of: path, match: "/*/orders/{}.*/*", fold_case: true}
limits:
  - {name: a, key: [order], when: {order: "007"}, rate: 1/s}
