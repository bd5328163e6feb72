# A daily budget in millionths of a dollar: an input token costs 3, and an output token 15.
# The check carries estimates. Settle with the actual amounts when the answer is complete.
limits:
  - name: budget
    key: org
    when: {path: /api/chat}
    quota: 1M/day
    scope: global
    cap: loose
    on_partition: observed
    cost: {sum: {input: 3, output: 15}}

  - {name: input, key: org, rate: 100k/minute, cost: {from: input}}
