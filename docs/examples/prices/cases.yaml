limits: limits.yaml
tests:
  - name: each limit is settled by its own difference
    steps:
      - attributes: &call {org: acme, path: /api/chat, input: 100, output: 1000}
        expect: {limits: {budget: {remaining: 984700}, input: {remaining: 99900}}}
      - {op: charge, attributes: *call, actual: &actual {input: 120, output: 700}, expect: {charged: true}}
      - {op: refund, attributes: *call, actual: *actual, expect: {refunded: true}}
      - {op: usage, attributes: *call, expect: {limits: {budget: {used: 10860}, input: {used: 120}}}}

  - name: the budget also applies where the application is mounted at /api
    steps:
      - attributes: &mounted {org: acme, path: /chat, input: 100, output: 1000}
        full_path: /api/chat
        expect: {limits: {budget: {remaining: 984700}}}
      - {op: refund, attributes: *mounted, full_path: /api/chat, actual: {output: 0}, expect: {refunded: true}}
      - {op: usage, attributes: *mounted, full_path: /api/chat, expect: {limits: {budget: {used: 300}}}}
