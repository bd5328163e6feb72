# Each order may be changed three times a minute, whoever asks. Its id comes from the path, with or without a suffix such
# as .json. The application would read 7abc as 7, so the type makes such a request a 400.
attributes:
  order: {of: path, match: "/orders/{}.*/*", type: integer}

limits:
  - {name: per-order, key: [order], when: {method: [POST, PUT]}, rate: 3/m}
