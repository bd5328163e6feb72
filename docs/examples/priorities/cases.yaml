limits: limits.yaml
tests:
  - name: a flood of a lower class leaves room for the higher ones
    steps:
      - {attributes: {priority: batch}, times: 1000, expect: {allowed: 50}}
      - {attributes: {priority: normal}, times: 1000, expect: {allowed: 30}}
      - {attributes: {priority: critical}, times: 1000, expect: {allowed: 20}}

  - name: critical requests may use everything
    steps:
      - {attributes: {priority: critical}, times: 1000, expect: {allowed: 100}}
      - {attributes: {priority: batch}, expect: {allowed: false, decided_by: backend}}

  - name: a request without a priority is not critical
    steps:
      - {attributes: {route: search}, times: 1000, expect: {allowed: 80}}
