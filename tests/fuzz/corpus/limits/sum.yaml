limits:
  - {name: budget, key: org, quota: 1M/day, cost: {sum: {input: 3, output: 15}, default: 1, max: 9000}}
