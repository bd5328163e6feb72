attributes:
  order: {of: path, match: "/orders/{}/*", type: integer}
  email: {type: integer}
lists: {closed: [7, "007"]}
rules: [{name: closed, when: {order: [{in: closed}, "+042", "9*"]}, action: deny}]
limits: [{name: per-order, key: [order], rate: 1/s}]
