# `headroom test` decides as one region, which has the whole of every global limit.
limits: limits.yaml
tests:
  - name: a customer may use the whole limit at once
    steps:
      - {attributes: {customer: ann}, times: 101, expect: {allowed: 100, denied: 1}}
      - {attributes: {customer: bob}, expect: {allowed: true, limits: {monthly: {remaining: 999}}}}

  - name: all customers share the cap on payments
    steps:
      - {attributes: {customer: ann, route: pay}, cost: 30, expect: {allowed: true}}
      - {attributes: {customer: bob, route: pay}, expect: {allowed: false, decided_by: payments}}
