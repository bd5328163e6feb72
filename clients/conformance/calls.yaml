# For calls.json. Each limit is keyed by the attribute of its own name.
limits:
  - {name: many, key: many, rate: 1/d, burst: 10000}
  - {name: ten, key: ten, rate: 1/d, burst: 10}
  - {name: large, key: large, algorithm: sliding_window, rate: 10000000001/d}
  - {name: outcome, key: outcome, algorithm: sliding_log, rate: 20/h, refund_on: [5xx]}
  - {name: quick, key: quick, rate: 5/s, burst: 1}
  - {name: job, key: job, slots: 1, ttl: 1h}
  - {name: short, key: short, slots: 1, ttl: 5s}
  - {name: thousand, key: thousand, rate: 1/d, burst: 1000}
  - {name: turn, key: turn, rate: 1/d, burst: 1}
  - {name: priced, key: priced, rate: 1/d, burst: 100000, cost: {sum: {input: 3, output: 15}}}
  - {name: dearer, key: dearer, rate: 1/d, burst: 1M, cost: [{when: {input: {above: 200k}}, cost: {sum: {input: 2}}}, {cost: {from: input}}]}
  - {name: cheaper, key: cheaper, rate: 1/d, burst: 1M, cost: [{when: {input: {above: 200k}}, cost: {from: input}}, {cost: {sum: {input: 2}}}]}
  - {name: lender, key: lender, rate: 1/d, burst: 400}
  - {name: tenant, key: [lender, tenant], rate: 1/d, burst: 100, borrow_from: lender}
  - {name: spent, key: spent, rate: 1/d, burst: 100000, cost: {from: tokens}, refund_on: [5xx]}
