limits: limits.yaml
tests:
  - name: all spellings of an order share its limit
    steps:
      - {attributes: {method: PUT, path: /orders/7}, expect: {limits: {per-order: {remaining: 2}}}}
      - {attributes: {method: PUT, path: /orders/007.json}, expect: {limits: {per-order: {remaining: 1}}}}
      - {attributes: {method: POST, path: /Orders/7/items/}, expect: {limits: {per-order: {remaining: 0}}}}
      - {attributes: {method: PUT, path: /orders/7, order: 8}, expect: {allowed: false, decided_by: per-order}}
      - {attributes: {method: PUT, path: /orders/8}, expect: {limits: {per-order: {remaining: 2}}}}

  - name: a path without an order is not counted
    steps:
      - {attributes: {method: POST, path: /orders, order: 7}, expect: {allowed: true, limits: {per-order: untouched}}}
      - {attributes: {method: POST, path: /orders/search}, expect: {allowed: true, limits: {per-order: untouched}}}

  - name: support reads and resets an order by its id
    steps:
      - {attributes: {method: PUT, path: /orders/7}, times: 4, expect: {allowed: 3, denied: 1}}
      - {op: usage, attributes: {order: 7}, limits: [per-order], expect: {limits: {per-order: {used: 3}}}}
      - {op: reset, attributes: {order: 7}, limits: [per-order]}
      - {attributes: {method: PUT, path: /orders/7}, expect: {allowed: true}}
