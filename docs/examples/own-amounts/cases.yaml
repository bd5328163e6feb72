limits: limits.yaml
tests:
  - name: the number comes with the request, and the burst follows it
    steps:
      - {attributes: {api_key: a}, times: 2000, expect: {allowed: 10}}
      - {attributes: {api_key: b, rpm: 600}, times: 2000, expect: {allowed: 100}}
      - {at: 1s, attributes: {api_key: b, rpm: 600}, times: 2000, expect: {allowed: 10}}

  - name: max bounds it, and 0 denies everything
    steps:
      - {attributes: {api_key: a, rpm: 1M}, times: 2000, expect: {allowed: 1667}}
      - {attributes: {api_key: b, rpm: 0}, expect: {allowed: false, retry_after_ms: -1}}

  - name: what was spent stays spent when the number changes
    steps:
      - {attributes: {api_key: a, route: reports}, expect: {allowed: false, decided_by: monthly}}
      - {attributes: {api_key: a, route: reports, reports: 3}, times: 5, expect: {allowed: 3}}
      - {attributes: {api_key: a, route: reports, reports: 5}, times: 5, expect: {allowed: 2}}
      - {attributes: {api_key: a, route: reports, reports: 4}, expect: {allowed: false, decided_by: monthly}}
