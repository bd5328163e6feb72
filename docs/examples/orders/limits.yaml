# Each order may be changed three times a minute, whoever asks. Its id comes from the path, with or without a suffix such
# as .json. The application reads 7abc as 7, so a rule denies ids that are not numbers.
attributes:
  order: {of: path, match: "/orders/{}.*/*"}

rules:
  # Neither a number nor absent.
  - {name: numeric-ids, when: {order: {not: [{at_least: 0}, {not: "*"}]}}, action: deny}

limits:
  - {name: per-order, key: [order], when: {method: [POST, PUT]}, rate: 3/m}
