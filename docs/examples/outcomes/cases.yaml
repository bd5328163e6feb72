limits: limits.yaml
tests:
  - name: an error is free, and a success or the customer's own mistake is not
    steps:
      - {attributes: &acme {org: acme}, cost: 10, times: 4, expect: {allowed: 4}}
      - {op: report, attributes: *acme, cost: 10, status: 200}
      - {op: report, attributes: *acme, cost: 10, status: 404}
      - {op: report, attributes: *acme, cost: 10, status: 503}
      - {op: report, attributes: *acme, cost: 10, status: timeout}
      - {op: usage, attributes: *acme, expect: {limits: {monthly: {used: 20}}}}

  - name: a report that is repeated refunds once
    steps:
      - {attributes: *acme, cost: 10, times: 3, expect: {allowed: 3}}
      - {op: report, attributes: *acme, cost: 10, status: 500, id: request-1, times: 3}
      - {op: usage, attributes: *acme, expect: {limits: {monthly: {used: 20}}}}

  - name: a report after the month's end corrects that month, and not the new one
    start: 2024-01-31T23:59:58Z
    steps:
      - {attributes: *acme, cost: 10, times: 3, expect: {allowed: 3}}
      - {at: 3s, attributes: *acme, cost: 10, expect: {allowed: true}}
      - {at: 5s, op: report, attributes: *acme, cost: 10, status: 504, age_ms: 5000}
      - {op: usage, attributes: *acme, expect: {limits: {monthly: {used: 10, previous: 20}}}}

  - name: logins that succeed never run out, and five that fail do
    steps:
      - {attributes: &ann {path: /login, user: ann}, times: 5, expect: {allowed: 5}}
      - {op: report, attributes: *ann, status: 200, times: 5}
      - {attributes: *ann, times: 5, expect: {allowed: 5}}
      - {op: report, attributes: *ann, status: 401, times: 5}
      - {attributes: *ann, expect: {allowed: false, decided_by: guesses}}

  - name: parallel guesses cannot overrun, and hanging up does not free them
    steps:
      - {attributes: *ann, times: 9, expect: {allowed: 5, denied: 4}}
      - {op: report, attributes: *ann, status: 499, times: 5}
      - {attributes: *ann, expect: {allowed: false}}
